/* SPDX-License-Identifier: Apache-2.0 */
/* Protobuf to JSON. json-c is not used here: its tree of a 1 GiB response would take several times that memory, all in one step. */
#include <stdlib.h>

#include "common/base64.h"
#include "common/escape.h"
#include "common/mem.h"
#include "proto/proto_json.h"
#include "proto/wire_read.h"

struct proto_json_level {
    const ProtobufCMessageDescriptor *type;
    const ProtobufCFieldDescriptor *last; /* the field that was written last, or NULL */
    size_t end;                           /* the length of the remaining input at which this message ends */
};

void proto_json_quote(struct slice text, struct buf *out)
{
    size_t len;

    buf_append_byte(out, '"');
    for (; text.len; text = slice_behind(text, len)) {
        uint8_t c = text.data[0];
        (void)escape_classify(text, &len);
        if (c < 0x20)
            buf_printf(out, "\\u%04x", c);
        else if (c == '"' || c == '\\')
            buf_printf(out, "\\%c", c);
        else if (c >= 0x80 && !slice_is_utf8(slice_of(text.data, len)))
            buf_append_text(out, "\\ufffd");
        else
            buf_append(out, text.data, len);
    }
    buf_append_byte(out, '"');
}

/* A response has several numbers for each key, and printf would take most of the time. */
static void append_integer(uint64_t value, bool is_signed, bool is_quoted, struct buf *out)
{
    bool is_negative = is_signed && (int64_t)value < 0;
    char text[24], *end = text + sizeof text, *p = end;

    if (is_negative)
        value = -value;
    if (is_quoted)
        *--p = '"';
    do
        *--p = (char)('0' + value % 10);
    while (value /= 10);
    if (is_negative)
        *--p = '-';
    if (is_quoted)
        *--p = '"';
    buf_append(out, p, (size_t)(end - p));
}

static void append_scalar(const ProtobufCFieldDescriptor *field, const struct wire_field *f, struct buf *out)
{
    const ProtobufCEnumValue *named = NULL;

    if (field->type == PROTOBUF_C_TYPE_ENUM)
        named = protobuf_c_enum_descriptor_get_value(field->descriptor, (int)f->value);
    if (named)
        proto_json_quote(slice_of_text(named->name), out);
    else if (field->type == PROTOBUF_C_TYPE_STRING)
        proto_json_quote(f->bytes, out);
    else if (field->type == PROTOBUF_C_TYPE_BOOL)
        buf_append_text(out, f->value ? "true" : "false");
    else
        append_integer(f->value, field->type != PROTOBUF_C_TYPE_UINT64,
                       field->type == PROTOBUF_C_TYPE_INT64 || field->type == PROTOBUF_C_TYPE_UINT64, out);
}

static bool is_repeated(const ProtobufCFieldDescriptor *field)
{
    return field && field->label == PROTOBUF_C_LABEL_REPEATED;
}

/* Appends what precedes a value: the end of the previous member, and the name unless the value continues an array. */
static void begin_value(struct proto_json_level *level, const ProtobufCFieldDescriptor *field, struct buf *out)
{
    if (level->last == field && is_repeated(field)) {
        buf_append_byte(out, ',');
        return;
    }
    if (level->last)
        buf_append_text(out, is_repeated(level->last) ? "]," : ",");
    buf_append_byte(out, '"');
    buf_append_text(out, field->name);
    buf_append_text(out, is_repeated(field) ? "\":[" : "\":");
    level->last = field;
}

static void open_message(struct proto_json_encoder *e, const ProtobufCMessageDescriptor *type, size_t end, struct buf *out)
{
    e->levels = mem_grow(e->levels, &e->cap, e->depth + 1, sizeof *e->levels);
    e->levels[e->depth++] = (struct proto_json_level){.type = type, .end = end};
    buf_append_byte(out, '{');
}

static bool is_omitted(const struct proto_json_encoder *e, const ProtobufCFieldDescriptor *field, const struct wire_field *f)
{
    if (!field || (field->id >= PROTO_JSON_EXTENSIONS_FROM && !e->has_extensions))
        return true;
    return !f->value && !f->bytes.len && field->type != PROTOBUF_C_TYPE_MESSAGE && !is_repeated(field) &&
           !(field->flags & PROTOBUF_C_FIELD_FLAG_ONEOF);
}

/* Converts the next field. Of a message or a bytes field, it removes only the tag and the length. */
static void encode_field(struct proto_json_encoder *e, struct slice *message, struct buf *out)
{
    struct proto_json_level *level = &e->levels[e->depth - 1];
    struct wire_field f = wire_next(message);
    const ProtobufCFieldDescriptor *field = protobuf_c_message_descriptor_get_field(level->type, f.number);

    INVARIANT(message->len >= level->end);
    if (is_omitted(e, field, &f))
        return;
    begin_value(level, field, out);
    if (field->type == PROTOBUF_C_TYPE_MESSAGE) {
        open_message(e, field->descriptor, message->len, out);
    } else if (field->type == PROTOBUF_C_TYPE_BYTES) {
        buf_append_text(out, f.bytes.len ? "\"" : "\"\"");
        e->bytes_left = f.bytes.len;
    } else {
        append_scalar(field, &f, out);
        return;
    }
    *message = slice_of(f.bytes.data, f.bytes.len + message->len);
}

static void encode_bytes(struct proto_json_encoder *e, struct slice *message, size_t step_bytes, struct buf *out)
{
    size_t groups = (step_bytes / 3 + 1) * 3, len = e->bytes_left < groups ? e->bytes_left : groups; /* no padding before the end */

    base64_encode(slice_of(message->data, len), out);
    *message = slice_behind(*message, len);
    e->bytes_left -= len;
    if (!e->bytes_left)
        buf_append_byte(out, '"');
}

bool proto_json_encode(struct proto_json_encoder *e, const ProtobufCMessageDescriptor *type, struct slice *message, size_t step_bytes,
                       struct buf *out)
{
    size_t start = message->len;

    if (!e->depth)
        open_message(e, type, 0, out);
    while (e->depth) {
        if (!e->bytes_left && message->len == e->levels[e->depth - 1].end)
            buf_append_text(out, is_repeated(e->levels[--e->depth].last) ? "]}" : "}");
        else if (start - message->len >= step_bytes)
            return false;
        else if (e->bytes_left)
            encode_bytes(e, message, step_bytes, out);
        else
            encode_field(e, message, out);
    }
    return true;
}

void proto_json_encoder_fini(struct proto_json_encoder *e)
{
    free(e->levels);
    *e = (struct proto_json_encoder){0};
}
