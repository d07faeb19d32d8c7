/* SPDX-License-Identifier: Apache-2.0 */
#include "proto/report.h"

#include "common/escape.h"
#include "common/units.h"

#define FIELD_BYTES_MAX 4096u
#define DAY_S 86400LL

bool report_has_text(char *const *list, size_t count, const char *text)
{
    for (size_t i = 0; i < count; i++)
        if (report_is(list[i], text))
            return true;
    return false;
}

bool report_check_client_certificate(int64_t expiry_s, int64_t now_s, struct buf *out)
{
    if (!expiry_s || expiry_s - now_s >= REPORT_CERTIFICATE_DAYS_MIN * DAY_S)
        return false;
    if (expiry_s <= now_s)
        buf_append_text(out, "this client's certificate has expired, so its next connection will fail");
    else
        buf_printf(out, "this client's certificate expires in %s", units_format_seconds(expiry_s - now_s).text);
    return true;
}

void report_append_escaped(const char *text, struct buf *out)
{
    buf_commit(out, escape_message(text, (char *)buf_reserve(out, FIELD_BYTES_MAX), FIELD_BYTES_MAX));
}

void report_format_problem(const Raftfs__Problem *p, const char *separator, struct buf *out)
{
    report_append_escaped(p->severity, out);
    buf_append_byte(out, ' ');
    report_append_escaped(p->code, out);
    buf_append_text(out, ": ");
    report_append_escaped(p->message, out);
    buf_append_text(out, separator);
    report_append_escaped(p->remedy, out);
}
