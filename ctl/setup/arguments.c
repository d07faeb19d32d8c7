/* SPDX-License-Identifier: Apache-2.0 */
#include "ctl/setup/arguments.h"

enum status setup_get_sans(const struct command_call *call, const char **ret_sans, struct error *ret_error)
{
    static struct buf sans;
    struct option_scanner s;
    struct option_argument a;

    buf_clear(&sans);
    option_scanner_init(&s, call->table, call->argc, call->argv);
    while (option_scanner_next(&s, &a))
        if (a.value && *a.value && slice_is(a.name, "san"))
            buf_printf(&sans, "%s%s", buf_len(&sans) ? "," : "", a.value);
    if (!identity_are_valid_sans(buf_text(&sans)))
        return error_set(ret_error, ST_NOT_UNDERSTOOD,
                         "--san %.300s: give host names or IP addresses, without a scheme or a port, and at most %d bytes in all",
                         buf_text(&sans), SANS_BYTES_MAX);
    *ret_sans = command_has_option(call, "san") ? buf_text(&sans) : NULL;
    return ST_OK;
}
