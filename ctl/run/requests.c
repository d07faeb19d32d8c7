/* SPDX-License-Identifier: Apache-2.0 */
#include "ctl/run/requests.h"

#include <unistd.h>

#include "common/array.h"
#include "common/cleanup.h"
#include "ctl/setup/machine/manager.h"
#include "net/socket/unix_packet.h"

#define PACKET_BYTES_MAX (2 * UNIT_NAME_BYTES)

static const struct verb {
    const char *name;
    bool stops, starts, persists;
} verbs[] = {
    {"start", .starts = true},
    {"stop", .stops = true},
    {"restart", .stops = true, .starts = true},
    {"enable", .starts = true, .persists = true},
    {"disable", .stops = true, .persists = true},
};

static void close_request(struct request *r)
{
    close(r->fd);
    *r = (struct request){.fd = -1};
}

static void respond(struct request *r, enum manager_result result, const char *text)
{
    struct buf response = {0};

    buf_printf(&response, "%c%s", result, text);
    unix_packet_send(r->fd, buf_slice(&response));
    buf_fini(&response);
    close_request(r);
}

static enum status change_service(struct request *r, const char *verb, struct service *s, struct error *ret_error)
{
    for (const struct verb *v = verbs; v < verbs + COUNT_OF(verbs); v++) {
        if (strcmp(verb, v->name) != 0)
            continue;
        if (v->persists)
            RETURN_IF_ERROR(service_set_enabled(s, v->starts, ret_error));
        if (v->stops)
            lifecycle_stop(&s->life);
        if (v->starts)
            lifecycle_start(&s->life);
        r->awaited = s;
        r->is_start = v->starts;
        return ST_OK;
    }
    if (strcmp(verb, "reload") != 0)
        return error_set(ret_error, ST_BAD_ARGUMENT,
                         "unknown verb \"%s\"; use status, check, start, stop, restart, reload, enable or disable", verb);
    if (!service_reload(s))
        return error_set(ret_error, ST_BAD_ARGUMENT, "%s %s; use restart", s->name, s->unit->reloads ? "is not running" : "has no reload");
    return ST_OK;
}

/* Describes the services that should be active and are not. */
static void check_services(const struct services *all, const struct service *named, struct buf *output, enum manager_result *ret_result)
{
    for (const struct service *s = all->list; s < all->list + all->count; s++)
        if ((!named || s == named) && service_is_enabled(s) && !s->is_skipped && s->life.phase != PHASE_RUNNING) {
            service_describe(s, output);
            *ret_result = MANAGER_INACTIVE;
        }
}

static enum status perform(struct request *r, struct services *all, const char *verb, const char *name, struct buf *output,
                           enum manager_result *ret_result, struct error *ret_error)
{
    struct service *named = NULL;

    if (*name)
        RETURN_IF_ERROR(services_get(all, name, &named, ret_error));
    if (strcmp(verb, "daemon-reload") == 0) /* each start reads the files */
        return ST_OK;
    if (strcmp(verb, "status") == 0) {
        for (const struct service *s = all->list; s < all->list + all->count; s++)
            if (!named || s == named)
                service_describe(s, output);
        if (named && named->life.phase != PHASE_RUNNING)
            *ret_result = MANAGER_INACTIVE;
        return ST_OK;
    }
    if (strcmp(verb, "check") == 0) {
        check_services(all, named, output, ret_result);
        return ST_OK;
    }
    if (!named)
        return error_set(ret_error, ST_BAD_ARGUMENT, "give a verb and the name of a service, as in: raftctl service restart raftd");
    if (all->is_shutting_down)
        return error_set(ret_error, ST_BUSY, "raftctl run is stopping; start it again, then run the same command again");
    return change_service(r, verb, named, ret_error);
}

void request_receive(struct request *r, struct services *all)
{
    char text[PACKET_BYTES_MAX + 1] = "", *name = text;
    enum manager_result result = MANAGER_DONE;
    CLEANUP(buf_fini) struct buf output = {0};
    struct error error;
    const char *verb;

    if (r->awaited || unix_packet_receive(r->fd, false, text, sizeof text - 1) <= 0) {
        close_request(r);
        return;
    }
    verb = strsep(&name, " ");
    if (perform(r, all, verb, name ? name : "", &output, &result, &error) != ST_OK)
        respond(r, MANAGER_FAILED, error.text);
    else if (!r->awaited)
        respond(r, result, buf_text(&output));
}

void request_settle(struct request *r)
{
    const struct service *s = r->awaited;
    enum lifecycle_outcome outcome = s ? lifecycle_get_outcome(&s->life, r->is_start) : LIFECYCLE_PENDING;
    CLEANUP(buf_fini) struct buf text = {0};

    if (outcome == LIFECYCLE_PENDING)
        return;
    if (outcome == LIFECYCLE_DONE) {
        respond(r, MANAGER_DONE, "");
        return;
    }
    buf_printf(&text, "cannot %s %s: %s", r->is_start ? "start" : "stop", s->name,
               lifecycle_has_process(&s->life) ? "a later request has canceled this one" : s->text);
    if (!lifecycle_has_process(&s->life) && !s->is_skipped)
        buf_append_text(&text, "; see the output of raftctl run, fix the cause, then run the same command again");
    respond(r, s->is_skipped ? MANAGER_SKIPPED : MANAGER_FAILED, buf_text(&text));
}
