/* SPDX-License-Identifier: Apache-2.0 */
/* The dialer. A listener with a full backlog drops SYNs, and so simulates a network partition. */
#include "tests/unit/check.h"

#include <fcntl.h>
#include <netinet/in.h>
#include <stdio.h>
#include <string.h>
#include <sys/select.h>
#include <unistd.h>

#include "net/socket/dialer.h"
#include "net/socket/socket.h"

#define FILLERS 3
#define BACKLOG 8
#define SILENT_NS (1100 * NS_PER_MS) /* longer than the kernel's first SYN retransmission */
#define SOON_NS (1500 * NS_PER_MS)

enum behavior { ACCEPTS, REFUSES, IS_SILENT };

struct server {
    int fd;
    struct url url;
    int fillers[FILLERS];
};

struct finder {
    struct loop *loop;
    struct dialer *dialer;
    unsigned count, endpoint;
    int fd;
};

static void server_open(struct server *p, enum behavior behavior)
{
    struct sockaddr_in address = {.sin_family = AF_INET, .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
    socklen_t len = sizeof address;
    struct error error;
    char text[40];

    p->fd = socket(AF_INET, SOCK_STREAM, 0);
    assert_int_equal(bind(p->fd, (struct sockaddr *)&address, sizeof address), 0);
    if (behavior != REFUSES) /* a refusing socket is bound too, to reserve its port */
        assert_int_equal(listen(p->fd, behavior == IS_SILENT ? 0 : BACKLOG), 0);
    assert_int_equal(getsockname(p->fd, (struct sockaddr *)&address, &len), 0);
    for (int i = 0; i < FILLERS; i++) {
        p->fillers[i] = -1;
        if (behavior == IS_SILENT)
            assert_int_equal(socket_connect_start((struct sockaddr_storage *)&address, len, &p->fillers[i], &error), ST_OK);
    }
    snprintf(text, sizeof text, "127.0.0.1:%u", ntohs(address.sin_port));
    assert_int_equal(url_parse(text, &p->url, &error), ST_OK);
}

static void server_close(struct server *p)
{
    for (int i = 0; i < FILLERS; i++)
        if (p->fillers[i] >= 0)
            close(p->fillers[i]);
    if (p->fd >= 0)
        close(p->fd);
    p->fd = -1;
}

static void on_found(void *arg, int fd, unsigned endpoint)
{
    struct finder *f = arg;

    f->count++;
    f->fd = fd;
    f->endpoint = endpoint;
}

/* Runs the loop until a connection is found, for at least that long. Counting iterations keeps a stall from using up the time. */
static void find(struct finder *f, int64_t ns)
{
    int64_t until = loop_now_ns(f->loop) + ns, iterations = ns / (10 * NS_PER_MS);

    for (unsigned before = f->count; f->count == before && (iterations-- > 0 || loop_now_ns(f->loop) < until);)
        loop_run_once(f->loop, 10);
}

static void begin(struct finder *f, const struct url *endpoints, unsigned count)
{
    *f = (struct finder){.loop = loop_new(), .fd = -1};
    f->dialer = dialer_new(f->loop, endpoints, count, on_found, f);
}

static void end(struct finder *f)
{
    dialer_free(f->dialer);
    loop_free(f->loop);
    if (f->fd >= 0)
        close(f->fd);
}

static int open_files(void)
{
    int count = 0;

    for (int fd = 0; fd < FD_SETSIZE; fd++)
        count += fcntl(fd, F_GETFD) >= 0;
    return count;
}

static void refusing_and_silent_endpoints_are_skipped(void **state)
{
    struct server refuses, is_silent, accepts;
    struct finder f;

    (void)state;
    server_open(&refuses, REFUSES);
    server_open(&is_silent, IS_SILENT);
    server_open(&accepts, ACCEPTS);
    begin(&f, (struct url[]){refuses.url, is_silent.url, accepts.url}, 3);
    find(&f, 10 * NS_PER_S);
    assert_true(dialer_has_failure(f.dialer, DIAL_REFUSED));
    assert_int_equal(f.count, 1);
    assert_int_equal(f.endpoint, 2);
    end(&f);
    server_close(&refuses);
    server_close(&is_silent);
    server_close(&accepts);
}

static void a_silent_endpoint_connects_soon_after_it_recovers(void **state)
{
    struct server p;
    struct finder f;
    int files;

    (void)state;
    server_open(&p, IS_SILENT);
    begin(&f, &p.url, 1);
    files = open_files();
    find(&f, SILENT_NS);
    for (unsigned iterations = 0; open_files() < files + 2; iterations++) { /* the dialer itself starts new attempts */
        assert_true(iterations < 40);
        find(&f, DIALER_INTERVAL_NS);
    }
    assert_int_equal(f.count, 0);
    assert_int_equal(listen(p.fd, BACKLOG), 0);
    find(&f, SOON_NS);
    assert_int_equal(f.count, 1);
    end(&f);
    server_close(&p);
}

static void redial_connects_again_and_records_the_reason(void **state)
{
    struct buf failures = {0};
    struct server p;
    struct finder f;

    (void)state;
    server_open(&p, ACCEPTS);
    begin(&f, &p.url, 1);
    for (unsigned count = 1; count < 4; count++) {
        find(&f, 10 * NS_PER_S);
        assert_int_equal(f.count, count);
        close(f.fd);
        dialer_redial(f.dialer, DIAL_REVOKED, "it says nothing");
    }
    f.fd = -1;
    assert_true(dialer_has_failure(f.dialer, DIAL_REVOKED));
    assert_int_equal(dialer_main_failure(f.dialer), DIAL_REVOKED);
    assert_false(dialer_has_failure(f.dialer, DIAL_REFUSED));
    dialer_list_failures(f.dialer, &failures);
    assert_non_null(strstr(buf_text(&failures), "it says nothing"));
    buf_fini(&failures);
    end(&f);
    server_close(&p);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(refusing_and_silent_endpoints_are_skipped),
        cmocka_unit_test(a_silent_endpoint_connects_soon_after_it_recovers),
        cmocka_unit_test(redial_connects_again_and_records_the_reason),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
