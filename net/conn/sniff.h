/* SPDX-License-Identifier: Apache-2.0 */
/* Recognizes a protocol by the first bytes of a connection, so that a wrong port or URL scheme can be reported as such. Pure. */
#ifndef NET_CONN_SNIFF_H
#define NET_CONN_SNIFF_H

#include "common/slice.h"

enum sniffed_protocol {
    SNIFFED_UNKNOWN, /* also if there are too few bytes */
    SNIFFED_TLS,
    SNIFFED_HTTP_REQUEST, /* HTTP/1 or the preface of HTTP/2 */
    SNIFFED_HTTP_RESPONSE,
    SNIFFED_PEER, /* the handshake of a raftd member (raftd/peer/frame.h) */
};

enum sniffed_protocol sniff_protocol(struct slice first_bytes);

#endif
