/* SPDX-License-Identifier: Apache-2.0 */
#include "ctl/setup/cluster/uptime.h"

#include "common/clock.h"
#include "ctl/certs/identity.h"

#define STEP_MIN_S (REPORT_INTERVAL_S / 2)     /* saves writes */
#define STEP_MAX_S (REPORT_INTERVAL_S * 3 / 2) /* the rest of a longer gap between reports is an outage */

enum status uptime_read(struct registry *r, int64_t *ret_uptime_s, struct error *ret_error)
{
    const Raftfs__FleetUptime *record = NULL;
    enum status st = registry_get(r, REGISTRY_UPTIME, "", &record, ret_error);

    if (st == ST_OK)
        *ret_uptime_s = record && record->seconds > 0 && record->seconds < INT64_MAX - STEP_MAX_S ? record->seconds : 1;
    return st;
}

enum status uptime_note_report(struct uptime_meter *m, struct client *c, struct error *ret_error)
{
    int64_t now_ns = clock_monotonic_ns(), elapsed_s = (now_ns - m->since_ns) / NS_PER_S;
    Raftfs__FleetUptime record;
    struct registry r;
    enum status st;

    raftfs__fleet_uptime__init(&record);
    registry_init(&r, c);
    st = uptime_read(&r, &record.seconds, ret_error);
    if (st == ST_OK && record.seconds == m->uptime_s && elapsed_s >= STEP_MIN_S) {
        record.seconds += elapsed_s < STEP_MAX_S ? elapsed_s : STEP_MAX_S;
        registry_update(&r, REGISTRY_UPTIME, "", NULL, &record);
        st = registry_commit(&r, ret_error);
    }
    if (st == ST_OK && record.seconds != m->uptime_s)
        *m = (struct uptime_meter){record.seconds, now_ns};
    if (r.has_conflict) /* another signer has counted this time */
        st = ST_OK;
    registry_fini(&r);
    return st;
}
