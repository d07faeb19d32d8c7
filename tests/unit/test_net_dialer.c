/* SPDX-License-Identifier: Apache-2.0 */
/* Whom a client connects to. A listener whose queue is full is silent, as a host behind a cable that was cut: questions to it are lost. */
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
#define SILENT_NS (1100 * NS_PER_MS) /* until the kernel has repeated its first question in vain */
#define SOON_NS (1500 * NS_PER_MS)

enum conduct { ANSWERS, REFUSES, IS_SILENT };

struct place {
    int fd;
    struct url url;
    int fillers[FILLERS];
};

struct finder {
    struct loop *loop;
    struct dialer *dialler;
    unsigned count, endpoint;
    int fd;
};

static void place_open(struct place *p, enum conduct conduct)
{
    struct sockaddr_in address = {.sin_family = AF_INET, .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
    socklen_t len = sizeof address;
    struct error error;
    char text[40];

    p->fd = socket(AF_INET, SOCK_STREAM, 0);
    assert_int_equal(bind(p->fd, (struct sockaddr *)&address, sizeof address), 0);
    if (conduct != REFUSES) /* bound all the same, so that nobody else gets the port */
        assert_int_equal(listen(p->fd, conduct == IS_SILENT ? 0 : BACKLOG), 0);
    assert_int_equal(getsockname(p->fd, (struct sockaddr *)&address, &len), 0);
    for (int i = 0; i < FILLERS; i++) {
        p->fillers[i] = -1;
        if (conduct == IS_SILENT)
            assert_int_equal(socket_connect_start((struct sockaddr_storage *)&address, len, &p->fillers[i], &error), ST_OK);
    }
    snprintf(text, sizeof text, "127.0.0.1:%u", ntohs(address.sin_port));
    assert_int_equal(url_parse(text, &p->url, &error), ST_OK);
}

static void place_close(struct place *p)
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
    int64_t until = loop_now_ns(f->loop) + ns, turns = ns / (10 * NS_PER_MS);

    for (unsigned before = f->count; f->count == before && (turns-- > 0 || loop_now_ns(f->loop) < until);)
        loop_run_once(f->loop, 10);
}

static void begin(struct finder *f, const struct url *endpoints, unsigned count)
{
    *f = (struct finder){.loop = loop_new(), .fd = -1};
    f->dialler = dialer_new(f->loop, endpoints, count, on_found, f);
}

static void end(struct finder *f)
{
    dialer_free(f->dialler);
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

static void who_refuses_or_is_silent_is_passed_by(void **state)
{
    struct place refuses, is_silent, answers;
    struct finder f;

    (void)state;
    place_open(&refuses, REFUSES);
    place_open(&is_silent, IS_SILENT);
    place_open(&answers, ANSWERS);
    begin(&f, (struct url[]){refuses.url, is_silent.url, answers.url}, 3);
    find(&f, 10 * NS_PER_S);
    assert_int_equal(f.count, 1);
    assert_int_equal(f.endpoint, 2);
    end(&f);
    place_close(&refuses);
    place_close(&is_silent);
    place_close(&answers);
}

static void who_was_silent_is_found_as_soon_as_he_answers(void **state)
{
    struct place p;
    struct finder f;
    int files;

    (void)state;
    place_open(&p, IS_SILENT);
    begin(&f, &p.url, 1);
    files = open_files();
    find(&f, SILENT_NS);
    for (unsigned turns = 0; open_files() < files + 2; turns++) { /* it asks anew, and does not leave that to the kernel */
        assert_true(turns < 40);
        find(&f, DIALER_INTERVAL_NS);
    }
    assert_int_equal(f.count, 0);
    assert_int_equal(listen(p.fd, BACKLOG), 0);
    find(&f, SOON_NS);
    assert_int_equal(f.count, 1);
    end(&f);
    place_close(&p);
}

static void one_that_led_nowhere_is_asked_again(void **state)
{
    struct buf failures = {0};
    struct place p;
    struct finder f;

    (void)state;
    place_open(&p, ANSWERS);
    begin(&f, &p.url, 1);
    for (unsigned count = 1; count < 4; count++) {
        find(&f, 10 * NS_PER_S);
        assert_int_equal(f.count, count);
        close(f.fd);
        dialer_redial(f.dialler, "it says nothing");
    }
    f.fd = -1;
    dialer_list_failures(f.dialler, &failures);
    assert_non_null(strstr(buf_text(&failures), "it says nothing"));
    buf_fini(&failures);
    end(&f);
    place_close(&p);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(who_refuses_or_is_silent_is_passed_by),
        cmocka_unit_test(who_was_silent_is_found_as_soon_as_he_answers),
        cmocka_unit_test(one_that_led_nowhere_is_asked_again),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
