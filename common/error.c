/* SPDX-License-Identifier: Apache-2.0 */
/* A status with words. */
#include "common/error.h"

#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/escape.h"
#include "common/mem.h"

#define BEGIN_LINE "-----BEGIN "
#define BEGIN_LINE_IN_BASE64 "LS0tLS1CRUdJTi"
#define WORD_END_BYTES 100u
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

/* Cuts the middle out of each long word, in place. */
static void shorten_words(char *text)
{
    char *out = text;

    while (*text) {
        size_t len = 1 + strcspn(text + 1, " ");
        if (len > 3 * WORD_END_BYTES) {
            memmove(out, text, WORD_END_BYTES);
            out = stpcpy(out + WORD_END_BYTES, "...");
            text += len - WORD_END_BYTES;
            len = WORD_END_BYTES;
        }
        memmove(out, text, len);
        out += len;
        text += len;
    }
    *out = 0;
}

enum status error_set(struct error *ret_error, enum status st, const char *format, ...)
{
    char text[sizeof ret_error->text];
    va_list args;
    int len;

    if (!ret_error)
        return st;
    ret_error->status = st;
    va_start(args, format);
    len = vsnprintf(text, sizeof text, format, args);
    va_end(args);
    if (len >= (int)sizeof text) { /* a long name or path must not push the reason out of the message */
        size_t size = (size_t)len + sizeof HIDDEN;
        char *whole = mem_alloc(size);

        va_start(args, format);
        vsnprintf(whole, size, format, args);
        va_end(args);
        hide_secret(whole, size);
        shorten_words(whole);
        text[0] = 0;
        strncat(text, whole, sizeof text - 1);
        free(whole);
    }
    hide_secret(text, sizeof text);
    escape_message(text, ret_error->text, sizeof ret_error->text);
    return st;
}
