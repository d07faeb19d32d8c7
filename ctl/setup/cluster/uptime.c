/* SPDX-License-Identifier: Apache-2.0 */
#include "ctl/setup/cluster/uptime.h"

#include "common/cleanup.h"
#include "common/clock.h"
#include "ctl/certs/identity.h"

#define STEP_MIN_S (REPORT_INTERVAL_S / 2)     /* saves writes */
#define STEP_MAX_S (REPORT_INTERVAL_S * 3 / 2) /* the rest of a longer gap between reports is an outage */

enum status uptime_read(struct registry *r, int64_t *ret_uptime_s, struct error *ret_error)
{
    const Raftfs__FleetUptime *record = NULL;

    RETURN_IF_ERROR(registry_get(r, REGISTRY_UPTIME, "", &record, ret_error));
    *ret_uptime_s = record && record->seconds > 0 && record->seconds < INT64_MAX - STEP_MAX_S ? record->seconds : 1;
    return ST_OK;
}

enum status uptime_note_report(struct uptime_meter *m, struct client *c, struct error *ret_error)
{
    int64_t now_ns = clock_monotonic_ns(), elapsed_s = (now_ns - m->since_ns) / NS_PER_S;
    Raftfs__FleetUptime record;
    CLEANUP(registry_fini) struct registry r = {0};

    raftfs__fleet_uptime__init(&record);
    registry_init(&r, c);
    RETURN_IF_ERROR(uptime_read(&r, &record.seconds, ret_error));
    if (record.seconds == m->uptime_s && elapsed_s >= STEP_MIN_S) {
        enum status st;
        record.seconds += elapsed_s < STEP_MAX_S ? elapsed_s : STEP_MAX_S;
        registry_update(&r, REGISTRY_UPTIME, "", NULL, &record);
        st = registry_commit(&r, ret_error);
        if (r.has_conflict) /* another signer has counted this time */
            return ST_OK;
        RETURN_IF_ERROR(st);
    }
    if (record.seconds != m->uptime_s)
        *m = (struct uptime_meter){record.seconds, now_ns};
    return ST_OK;
}
