/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The small texts of gRPC over HTTP/2 (https://github.com/grpc/grpc/blob/master/doc/PROTOCOL-HTTP2.md): timeouts, status
 * messages, message frames. Pure.
 */
#ifndef NET_GRPC_GRPC_TEXT_H
#define NET_GRPC_GRPC_TEXT_H

#include "common/buf.h"
#include "common/status.h"

#define GRPC_FRAME_BYTES 5 /* 1 format, 4 length big-endian */
enum { GRPC_PLAIN = 0, GRPC_PACKED = 1 }; /* formats; packed: as the header grpc-encoding says */

/* The payload of a PING by which raftd reports that a call waits for a transfer that makes progress. Other clients just acknowledge it. */
#define GRPC_PROGRESS_PING "progress"

/* "100m" -> nanoseconds; -1 if it is no timeout. */
int64_t grpc_timeout_parse(struct slice text);
/* What is wrong with one that is none, as gRPC's own servers say it. */
void grpc_timeout_fault(struct slice text, char *ret_text, size_t size);
/* The beginning of what somebody sent, between quotation marks, for such texts. */
#define GRPC_QUOTED_BYTES 256
void grpc_quote(struct slice text, char ret_text[GRPC_QUOTED_BYTES]);
/* For an interval > 0; at most 8 digits and a unit. */
void grpc_timeout_format(int64_t ns, char ret_text[16]);

/* Percent-encoding of grpc-message: everything but printable ASCII, and '%'. */
void grpc_message_encode(struct buf *out, const char *text);
void grpc_message_decode(struct buf *out, struct slice text);

/*
 * The first message frame in the bytes. ST_OK: *ret_message (inside bytes), the frame's length is GRPC_FRAME_BYTES more. ST_NOT_FOUND:
 * more bytes are needed. ST_MESSAGE_TOO_LARGE, *ret_len tells how large; ST_UNKNOWN_METHOD: compressed, which nobody offered.
 */
enum status grpc_frame_next(struct slice bytes, size_t max, struct slice *ret_message, uint32_t *ret_len) MUST_CHECK;
/* The same of any format, for those who have offered one. */
enum status grpc_frame_split(struct slice bytes, size_t max, uint8_t *ret_format, struct slice *ret_message, uint32_t *ret_len) MUST_CHECK;

#endif
