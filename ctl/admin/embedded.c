/* SPDX-License-Identifier: Apache-2.0 */
#include "ctl/admin/embedded.h"

#include <errno.h>
#include <signal.h>
#include <string.h>

#include "common/clock.h"
#include "ctl/client/retry.h"

#define STOP_WAIT_S 300 /* a store that is still loading can be signaled only once it listens */
#define POLL_NS (20 * NS_PER_MS)

enum status embedded_stop(const struct private_store *s, struct error *ret_error)
{
    struct retry retry = retry_begin(NULL, POLL_NS, STOP_WAIT_S * NS_PER_S);
    pid_t pid = 0;

    while (private_store_is_locked(s)) {
        if (!pid && private_store_is_listening(s, &pid)) {
            if (pid <= 0)
                return error_set(ret_error, ST_BUSY, "%s: the private store runs in another PID namespace; stop it there", s->home);
            if (kill(pid, SIGTERM) < 0 && errno != ESRCH)
                return error_set(ret_error, ST_IO, "cannot stop the private store, process %d: %s", (int)pid, strerror(errno));
        }
        if (!retry_wait(&retry))
            return error_set(ret_error, ST_TIMEOUT, "the private store has not stopped after %d s; see %s", STOP_WAIT_S, s->log);
    }
    return ST_OK;
}
