/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Requests to this machine's service manager: raftctl run if it listens on MANAGER_SOCKET, and otherwise the systemctl in PATH.
 *
 * A connection to raftctl run carries one packet in each direction. The request is "VERB NAME". The response comes when the job has ended,
 * and is a byte of enum manager_result and a text.
 */
#ifndef CTL_SETUP_MACHINE_MANAGER_H
#define CTL_SETUP_MACHINE_MANAGER_H

#include "common/subprocess.h"

#define MANAGER_DIR "/run/raftctl"
#define MANAGER_SOCKET MANAGER_DIR "/control"
#define MANAGER_RESPONSE_BYTES_MAX (128u << 10)

enum manager_result {
    MANAGER_DONE = '0',
    MANAGER_FAILED,
    MANAGER_SKIPPED,  /* a file that the service needs does not exist */
    MANAGER_INACTIVE, /* as MANAGER_DONE, if "status NAME" or "check" finds a service that is not active */
};

bool manager_has_systemd(void); /* whether systemd has booted this machine */
/* Fails unless a service manager runs with this process's root directory, and knows the unit. Call it before the first change. */
enum status manager_check(const char *unit, struct error *ret_error) MUST_CHECK;
/* Returns "systemctl" or "raftctl service", for advice that continues with a verb and a name. */
const char *manager_get_command(void);
/* Returns the command that disables and stops a unit, for advice that continues with its name. */
const char *manager_get_disable_command(void);
/* Returns where raftd's log is, for advice that starts with "see". */
const char *manager_get_raftd_log(void);

/*
 * Runs VERB [UNIT], and waits: for systemctl, at most SUBPROCESS_LONG_S. "enable" also starts the unit, and "disable" stops it. Fails with
 * ST_NOT_FOUND if raftctl run has skipped it.
 */
enum status manager_do(const char *verb, const char *unit, struct error *ret_error) MUST_CHECK;
/* Fails, with advice, unless the service is running. One that waits for its restart is not. */
enum status manager_check_active(const char *unit, struct error *ret_error) MUST_CHECK;
/* Sends the request only to raftctl run, waits, and appends the response's text to `output`. */
enum status manager_call(const char *verb, const char *unit, struct buf *output, bool *ret_is_inactive, struct error *ret_error) MUST_CHECK;

/* A zeroed job has ended. */
struct manager_job {
    const char *verb, *unit;
    bool is_pending;
    int fd; /* the connection to raftctl run; -1: the job uses systemctl */
    struct subprocess systemctl;
    enum manager_result result; /* of raftctl run */
};
/* Starts manager_do in the background. Call manager_job_stop even after a failure. */
enum status manager_job_start(struct manager_job *job, const char *verb, const char *unit, struct error *ret_error) MUST_CHECK;
/* Clears job->is_pending if the job has ended, and fails if it has failed. */
enum status manager_job_poll(struct manager_job *job, bool may_block, struct error *ret_error) MUST_CHECK;
/* Stops waiting. The service manager continues the job. */
void manager_job_stop(struct manager_job *job);

#endif
