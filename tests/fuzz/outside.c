/* SPDX-License-Identifier: Apache-2.0 */
#include "tests/fuzz/outside.h"

#include "common/clock.h"
#include "net/socket/socket.h"

struct outside outside;

int64_t __wrap_clock_monotonic_ns(void);
int64_t __wrap_clock_monotonic_ns(void)
{
    return outside.now_ns += 1000;
}

int64_t __wrap_clock_wall_ns(void);
int64_t __wrap_clock_wall_ns(void)
{
    return outside.now_ns;
}

enum status __wrap_socket_connect_start(const struct sockaddr_storage *address, socklen_t len, int *ret_fd, struct error *ret_error);
enum status __wrap_socket_connect_start(const struct sockaddr_storage *address, socklen_t len, int *ret_fd, struct error *ret_error)
{
    (void)address;
    (void)len;
    if (draw_u8(&outside.in) >= 250)
        return error_set(ret_error, ST_UNREACHABLE, "drawn");
    *ret_fd = fuzz_store_connect(outside.store);
    return ST_OK;
}
