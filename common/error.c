/* SPDX-License-Identifier: Apache-2.0 */
/* A status with words. */
#include "common/error.h"

#include <stdarg.h>
#include <stdio.h>
#include <string.h>

#include "common/escape.h"

#define BEGIN_LINE "-----BEGIN "
#define BEGIN_LINE_IN_BASE64 "LS0tLS1CRUdJTi"
#define HIDDEN "(a key or an invitation, which is not shown); give the name of its file, or in bash <(printenv NAME)"

/* Scripts pass the text of a secret by mistake where its file is expected. The log of a CI job would not mask the escaped copy. */
static void hide_secret(char *text, size_t size)
{
    char *begin = strstr(text, BEGIN_LINE);

    if (!begin || (!strstr(begin, "PRIVATE KEY-----") && !strstr(begin, "INVITATION-----")))
        begin = strstr(text, BEGIN_LINE_IN_BASE64);
    if (begin)
        snprintf(begin, size - (size_t)(begin - text), HIDDEN);
}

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
    hide_secret(text, sizeof text);
    escape_message(text, ret_error->text, sizeof ret_error->text);
    return st;
}
