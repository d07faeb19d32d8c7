/* SPDX-License-Identifier: Apache-2.0 */
/* A status with words. */
#include "common/error.h"

#include <stdarg.h>
#include <stdio.h>

#include "common/escape.h"

enum status error_set(struct error *ret_error, enum status st, const char *format, ...)
{
    char text[sizeof ret_error->text];
    va_list args;

    if (!ret_error)
        return st;
    ret_error->status = st;
    va_start(args, format);
    vsnprintf(text, sizeof text, format, args);
    va_end(args);
    escape_message(text, ret_error->text, sizeof ret_error->text);
    return st;
}
