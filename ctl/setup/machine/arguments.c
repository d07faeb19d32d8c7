/* SPDX-License-Identifier: Apache-2.0 */
#include "ctl/setup/machine/arguments.h"

enum status setup_check_sans(const struct setup_arguments *a, struct error *ret_error)
{
    if (!a->san || identity_are_valid_sans(a->san))
        return ST_OK;
    return error_set(ret_error, ST_NOT_UNDERSTOOD,
                     "--san %.300s: give host names or IP addresses, without a scheme or a port, and at most %d bytes in all", a->san,
                     SANS_BYTES_MAX);
}
