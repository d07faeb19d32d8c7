/* SPDX-License-Identifier: Apache-2.0 */
#include "net/conn/sniff.h"

#include <string.h>

#include "common/array.h"

#define PEER_MAGIC_OFFSET 12 /* after the frame's header and kind */

static bool has_at(struct slice bytes, size_t offset, const char *text)
{
    return bytes.len >= offset + strlen(text) && memcmp(bytes.data + offset, text, strlen(text)) == 0;
}

enum sniffed_protocol sniff_protocol(struct slice first_bytes)
{
    static const struct {
        size_t offset;
        const char *text;
        enum sniffed_protocol protocol;
    } signatures[] = {
        {0, "PRI ", SNIFFED_HTTP_REQUEST},
        {0, "GET ", SNIFFED_HTTP_REQUEST},
        {0, "HEAD ", SNIFFED_HTTP_REQUEST},
        {0, "POST ", SNIFFED_HTTP_REQUEST},
        {0, "HTTP/", SNIFFED_HTTP_RESPONSE},
        {PEER_MAGIC_OFFSET, "RFTP", SNIFFED_PEER}, /* before TLS: a frame's length may look like a record's header */
        {0, "\x16\x03", SNIFFED_TLS},              /* a handshake record */
        {0, "\x15\x03", SNIFFED_TLS},              /* an alert */
    };

    for (size_t i = 0; i < COUNT_OF(signatures); i++)
        if (has_at(first_bytes, signatures[i].offset, signatures[i].text))
            return signatures[i].protocol;
    return SNIFFED_UNKNOWN;
}
