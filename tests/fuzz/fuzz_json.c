/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The gateway's JSON. The first byte selects a message type, and the rest is the text. A text that is accepted must yield a valid
 * protobuf message, which survives the conversion to JSON and back, in steps of any size.
 */
#include "common/strict_json.h"
#include "proto/proto_json.h"
#include "raftd/api/http/gateway.h"
#include "tests/fuzz/fuzz.h"

static void encode(const ProtobufCMessageDescriptor *type, struct slice message, size_t step_bytes, struct buf *out)
{
    struct proto_json_encoder encoder = {0};

    while (!proto_json_encode(&encoder, type, &message, step_bytes, out))
        INVARIANT(message.len);
    proto_json_encoder_fini(&encoder);
}

static void check_round_trip(const ProtobufCMessageDescriptor *type, struct slice message)
{
    ProtobufCMessage *unpacked = protobuf_c_message_unpack(type, NULL, message.len, message.data);
    struct buf whole = {0}, stepped = {0}, again = {0};
    struct error error;

    INVARIANT(unpacked);
    protobuf_c_message_free_unpacked(unpacked, NULL);
    encode(type, message, SIZE_MAX / 2, &whole);
    encode(type, message, 1, &stepped);
    INVARIANT(slice_equal(buf_slice(&whole), buf_slice(&stepped)));
    INVARIANT(proto_json_decode(type, buf_slice(&whole), &again, &error) == ST_OK);
    buf_clear(&stepped);
    encode(type, buf_slice(&again), 7, &stepped);
    INVARIANT(slice_equal(buf_slice(&whole), buf_slice(&stepped)));
    buf_fini(&whole);
    buf_fini(&stepped);
    buf_fini(&again);
}

/* The end of the first object does not depend on how the text arrives. */
static void check_splitting(struct slice text)
{
    struct strict_json_splitter at_once = {0}, bytewise = {0};
    size_t len = 0;

    for (size_t arrived = 1; arrived <= text.len && !len && text.data[0] == '{'; arrived++)
        len = strict_json_split(&bytewise, slice_of(text.data, arrived));
    INVARIANT(strict_json_split(&at_once, text) == (text.len && text.data[0] == '{' ? len : text.len));
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct reader input = reader_of(slice_of(data, size));
    size_t choice = draw_below(&input, 2 * gateway_route_count);
    const ProtobufCMessageDescriptor *type = choice % 2 ? gateway_routes[choice / 2].response : gateway_routes[choice / 2].request;
    struct slice text = draw_bytes(&input, size);
    struct buf message = {0};
    struct error error;

    check_splitting(text);
    if (proto_json_decode(type, text, &message, &error) == ST_OK)
        check_round_trip(type, buf_slice(&message));
    buf_fini(&message);
    return 0;
}
