/* SPDX-License-Identifier: Apache-2.0 */
/*
 * An Ethernet switch with a fixed delay: delay_hub MICROSECONDS TAP...
 *
 * It creates the tap devices, prints a line, and then passes frames between them until it is killed. It needs no kernel module, and is
 * precise enough for delays below a millisecond, which tests/peers/delay_line.py is not.
 */
#include <err.h>
#include <fcntl.h>
#include <linux/if_ether.h>
#include <linux/if_tun.h>
#include <net/if.h>
#include <poll.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/param.h>
#include <sys/prctl.h>
#include <unistd.h>

#include "common/clock.h"

#define PORTS_MAX 8u
#define QUEUE_FRAMES 16384u /* further frames wait in their tap device */

struct delayed_frame {
    int64_t due_ns;
    unsigned port; /* on which it arrived */
    size_t len;
    unsigned char data[ETH_FRAME_LEN];
};

struct hub {
    int64_t delay_ns;
    unsigned port_count;
    struct pollfd ports[PORTS_MAX];
    unsigned char addresses[PORTS_MAX][ETH_ALEN]; /* of the last sender on each port */
    uint64_t received, sent;
    struct delayed_frame queue[QUEUE_FRAMES];
};

static void hub_add_port(struct hub *h, const char *name)
{
    struct ifreq request = {.ifr_flags = IFF_TAP | IFF_NO_PI};
    int fd = open("/dev/net/tun", O_RDWR | O_NONBLOCK | O_CLOEXEC);

    snprintf(request.ifr_name, sizeof request.ifr_name, "%s", name);
    if (fd < 0 || ioctl(fd, TUNSETIFF, &request) < 0)
        err(1, "cannot create %s", name);
    h->ports[h->port_count++] = (struct pollfd){.fd = fd, .events = POLLIN};
}

static void hub_wait(struct hub *h)
{
    int64_t wait_ns = NS_PER_S;

    if (h->sent < h->received)
        wait_ns = h->queue[h->sent % QUEUE_FRAMES].due_ns - clock_monotonic_ns();
    wait_ns = MAX(wait_ns, 0);
    if (ppoll(h->ports, h->port_count, &(struct timespec){wait_ns / NS_PER_S, wait_ns % NS_PER_S}, NULL) < 0)
        err(1, "ppoll");
}

static void hub_receive(struct hub *h, unsigned port)
{
    while (h->received - h->sent < QUEUE_FRAMES) {
        struct delayed_frame *f = &h->queue[h->received % QUEUE_FRAMES];
        ssize_t len = read(h->ports[port].fd, f->data, sizeof f->data);
        if (len < ETH_HLEN)
            return;
        f->due_ns = clock_monotonic_ns() + h->delay_ns;
        f->port = port;
        f->len = (size_t)len;
        memcpy(h->addresses[port], f->data + ETH_ALEN, ETH_ALEN);
        h->received++;
    }
}

static bool is_for_port(const struct hub *h, const struct delayed_frame *f, unsigned port)
{
    bool is_multicast = f->data[0] & 1;

    return port != f->port && (is_multicast || memcmp(f->data, h->addresses[port], ETH_ALEN) == 0);
}

/* A write fails while its device is down, and the frame is then lost as on a real network. */
static void hub_send_due(struct hub *h)
{
    for (; h->sent < h->received; h->sent++) {
        const struct delayed_frame *f = &h->queue[h->sent % QUEUE_FRAMES];
        if (f->due_ns > clock_monotonic_ns())
            return;
        for (unsigned port = 0; port < h->port_count; port++)
            if (is_for_port(h, f, port))
                (void)!write(h->ports[port].fd, f->data, f->len);
    }
}

int main(int argc, char **argv)
{
    static struct hub hub;

    if (argc < 4 || argc > 2 + (int)PORTS_MAX)
        errx(2, "usage: delay_hub MICROSECONDS TAP TAP... (at most %u)", PORTS_MAX);
    hub.delay_ns = strtol(argv[1], NULL, 10) * (NS_PER_MS / 1000);
    for (int i = 2; i < argc; i++)
        hub_add_port(&hub, argv[i]);
    prctl(PR_SET_TIMERSLACK, 1); /* the default adds up to 50 microseconds to each delay */
    puts("ready");
    fflush(stdout);
    for (;;) {
        hub_wait(&hub);
        for (unsigned port = 0; port < hub.port_count; port++)
            if (hub.ports[port].revents)
                hub_receive(&hub, port);
        hub_send_due(&hub);
    }
}
