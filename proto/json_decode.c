/* SPDX-License-Identifier: Apache-2.0 */
/* JSON to protobuf. */
#include <json.h>
#include <string.h>

#include "common/base64.h"
#include "common/cleanup.h"
#include "common/decimal.h"
#include "common/strict_json.h"
#include "proto/nesting.h"
#include "proto/proto_json.h"
#include "proto/wire.h"

#define DEPTH_MAX (2 * NESTING_MAX) /* each message may be an element of an array */
#define EXPONENT_MAX 1000

struct integer {
    uint64_t magnitude;
    bool is_negative;
};

static enum status decode_message(const ProtobufCMessageDescriptor *type, struct json_object *object, uint32_t id_end, struct buf *out,
                                  struct error *ret_error);

static struct slice string_of(struct json_object *value)
{
    return slice_of(json_object_get_string(value), (size_t)json_object_get_string_len(value));
}

/* ---- numbers ---- */

/* Parses the end of a number: nothing, or an exponent such as e-3. */
static bool parse_exponent(struct slice text, int64_t *ret_exponent)
{
    bool has_e = slice_strip_prefix(&text, slice_of_text("e")) || slice_strip_prefix(&text, slice_of_text("E"));
    bool is_negative = has_e && !slice_strip_prefix(&text, slice_of_text("+")) && slice_strip_prefix(&text, slice_of_text("-"));
    struct slice digits = decimal_cut_digits(&text);
    uint64_t exponent = 0;

    if (text.len || has_e != (digits.len > 0))
        return false;
    if (has_e && !decimal_parse(digits, EXPONENT_MAX, &exponent))
        return false;
    *ret_exponent = is_negative ? -(int64_t)exponent : (int64_t)exponent;
    return true;
}

/* Parses a whole number in any notation, such as 100, 100.0 or 1e2. A double would lose the last digits of an ID. */
static bool parse_decimal(struct slice text, struct integer *n)
{
    struct slice whole, fraction;
    int64_t exponent, places;
    bool has_point;

    n->is_negative = slice_strip_prefix(&text, slice_of_text("-"));
    whole = decimal_cut_digits(&text);
    has_point = slice_strip_prefix(&text, slice_of_text("."));
    fraction = decimal_cut_digits(&text);
    if (!whole.len || (has_point && !fraction.len) || !parse_exponent(text, &exponent))
        return false;
    places = (int64_t)whole.len + exponent; /* the digits that remain before the decimal point */
    for (size_t i = 0; i < whole.len + fraction.len; i++, places--) {
        uint8_t digit = i < whole.len ? whole.data[i] : fraction.data[i - whole.len];
        if (places > 0 ? !decimal_append_digit(&n->magnitude, digit) : digit != '0')
            return false;
    }
    for (; places > 0 && n->magnitude; places--)
        if (!decimal_append_digit(&n->magnitude, '0'))
            return false;
    return true;
}

static bool parse_integer(struct json_object *value, struct integer *n)
{
    switch (json_object_get_type(value)) {
    case json_type_string:
        return parse_decimal(string_of(value), n);
    case json_type_int: /* json-c clamps larger numbers to the two limits, so those are accepted only as strings */
        n->is_negative = json_object_get_int64(value) < 0;
        n->magnitude = n->is_negative ? -(uint64_t)json_object_get_int64(value) : json_object_get_uint64(value);
        return json_object_get_int64(value) != INT64_MIN && n->magnitude != UINT64_MAX;
    case json_type_double: /* json-c keeps the text that it has parsed */
        return parse_decimal(slice_of_text(json_object_get_string(value)), n);
    default:
        return false;
    }
}

/* The decoders of scalars return NULL, or a description of the value that they expect. */
static const char *decode_integer(ProtobufCType type, struct json_object *value, uint64_t *ret_bits)
{
    bool is_signed = type != PROTOBUF_C_TYPE_UINT64 && type != PROTOBUF_C_TYPE_UINT32;
    bool is_wide = type == PROTOBUF_C_TYPE_UINT64 || type == PROTOBUF_C_TYPE_INT64;
    uint64_t max = (is_wide ? UINT64_MAX : UINT32_MAX) >> is_signed;
    uint64_t negative_max = is_signed ? max + 1 : 0;
    const char *wide_name = is_signed ? "a 64-bit integer in decimal" : "an unsigned 64-bit integer in decimal";
    struct integer n = {0};

    if (!parse_integer(value, &n) || n.magnitude > (n.is_negative ? negative_max : max))
        return is_wide ? wide_name : "a 32-bit integer";
    *ret_bits = n.is_negative ? -n.magnitude : n.magnitude;
    return NULL;
}

static const char *decode_varint(const ProtobufCFieldDescriptor *field, struct json_object *value, uint64_t *ret_bits)
{
    const ProtobufCEnumValue *named;

    if (field->type == PROTOBUF_C_TYPE_BOOL) {
        *ret_bits = (uint64_t)json_object_get_boolean(value);
        return json_object_is_type(value, json_type_boolean) ? NULL : "true or false";
    }
    if (field->type != PROTOBUF_C_TYPE_ENUM || !json_object_is_type(value, json_type_string))
        return decode_integer(field->type, value, ret_bits);
    named = protobuf_c_enum_descriptor_get_value_by_name(field->descriptor, json_object_get_string(value));
    *ret_bits = named ? (uint64_t)(int64_t)named->value : 0;
    return named ? NULL : "the upper-case name or the number of an enum value";
}

/* ---- fields ---- */

/* Like wire_close, but a short field gets a length of one byte: requests are stored in the log and count against size limits. */
static void close_field(struct buf *out, size_t opened)
{
    size_t len = buf_len(out) - opened;
    uint8_t *length = out->data + out->start + opened - WIRE_LEN_BYTES;

    if (len > 127) {
        wire_close(out, opened);
        return;
    }
    *length = (uint8_t)len;
    memmove(length + 1, length + WIRE_LEN_BYTES, len);
    out->end -= WIRE_LEN_BYTES - 1;
    memset(out->data + out->end, 0, WIRE_LEN_BYTES - 1); /* the end of a password must not stay behind the message */
}

static const char *decode_string(const ProtobufCFieldDescriptor *field, struct json_object *value, struct buf *out)
{
    struct slice text = string_of(value);
    bool is_string = json_object_is_type(value, json_type_string);

    if (field->type == PROTOBUF_C_TYPE_BYTES)
        return is_string && base64_decode(text, out) ? NULL : "a base64 string";
    if (!is_string)
        return "a string";
    buf_append_slice(out, text);
    explicit_bzero((void *)(uintptr_t)text.data, text.len); /* it may be a password */
    return NULL;
}

static enum status reject(const ProtobufCFieldDescriptor *field, const char *expected, struct error *ret_error)
{
    return error_set(ret_error, ST_BAD_ARGUMENT, "invalid value for field \"%s\": expected %s", field->name, expected);
}

static enum status decode_value(const ProtobufCFieldDescriptor *field, struct json_object *value, uint32_t id_end, struct buf *out,
                                struct error *ret_error)
{
    bool keeps_zero = field->label == PROTOBUF_C_LABEL_REPEATED || field->flags & PROTOBUF_C_FIELD_FLAG_ONEOF;
    const char *expected = NULL;
    enum status st = ST_OK;
    uint64_t bits = 0;
    size_t opened;

    if (field->type == PROTOBUF_C_TYPE_MESSAGE || field->type == PROTOBUF_C_TYPE_BYTES || field->type == PROTOBUF_C_TYPE_STRING) {
        opened = wire_open(out, field->id);
        if (field->type != PROTOBUF_C_TYPE_MESSAGE)
            expected = decode_string(field, value, out);
        else if (json_object_is_type(value, json_type_object))
            st = decode_message(field->descriptor, value, id_end, out, ret_error);
        else
            expected = "an object";
        close_field(out, opened);
    } else {
        expected = decode_varint(field, value, &bits);
        if (!expected && (bits || keeps_zero)) {
            wire_tag(out, field->id, WIRE_VARINT);
            wire_raw_varint(out, bits);
        }
    }
    return expected ? reject(field, expected, ret_error) : st;
}

static enum status decode_field(const ProtobufCFieldDescriptor *field, struct json_object *value, uint32_t id_end, struct buf *out,
                                struct error *ret_error)
{
    if (field->label != PROTOBUF_C_LABEL_REPEATED)
        return decode_value(field, value, id_end, out, ret_error);
    if (!json_object_is_type(value, json_type_array))
        return reject(field, "an array", ret_error);
    for (size_t i = 0; i < json_object_array_length(value); i++)
        RETURN_IF_ERROR(decode_value(field, json_object_array_get_idx(value, i), id_end, out, ret_error));
    return ST_OK;
}

/* ---- messages ---- */

/* Returns NULL if the field is absent or null. */
static struct json_object *find_member(struct json_object *object, const char *name, bool *ret_is_duplicate)
{
    struct json_object *value = json_object_object_get(object, name), *other = NULL;
    char camel[64];
    size_t len = 0;

    if (strchr(name, '_')) {
        for (; *name && len < sizeof camel - 1; name++)
            camel[len++] = *name == '_' && name[1] >= 'a' ? (char)(*++name - 'a' + 'A') : *name;
        camel[len] = 0;
        other = json_object_object_get(object, camel);
    }
    *ret_is_duplicate = value && other;
    return value ? value : other;
}

static enum status decode_message(const ProtobufCMessageDescriptor *type, struct json_object *object, uint32_t id_end, struct buf *out,
                                  struct error *ret_error)
{
    const ProtobufCFieldDescriptor *chosen = NULL; /* the field of a oneof that is set */
    int members_left = json_object_object_length(object);

    for (unsigned i = 0; i < type->n_fields && type->fields[i].id < id_end && members_left; i++) {
        const ProtobufCFieldDescriptor *field = &type->fields[i];
        bool is_duplicate;
        struct json_object *value = find_member(object, field->name, &is_duplicate);
        if (!value)
            continue;
        if (is_duplicate)
            return error_set(ret_error, ST_BAD_ARGUMENT, "field \"%s\" is also given in camelCase; remove one", field->name);
        if (field->flags & PROTOBUF_C_FIELD_FLAG_ONEOF) {
            if (chosen && chosen->quantifier_offset == field->quantifier_offset)
                return error_set(ret_error, ST_BAD_ARGUMENT, "fields \"%s\" and \"%s\" exclude each other", chosen->name, field->name);
            chosen = field;
        }
        members_left--;
        RETURN_IF_ERROR(decode_field(field, value, id_end, out, ret_error));
    }
    return ST_OK;
}

/* Fields with numbers from id_end on count as unknown. */
static enum status decode_text(const ProtobufCMessageDescriptor *type, struct slice text, uint32_t id_end, struct buf *out,
                               struct error *ret_error)
{
    struct json_object *object;
    enum status st;

    if (!slice_trim(text).len)
        return ST_OK;
    object = strict_json_parse(text, DEPTH_MAX, ret_error);
    if (!object)
        return ST_BAD_ARGUMENT;
    st = decode_message(type, object, id_end, out, ret_error);
    json_object_put(object);
    return st;
}

enum status proto_json_decode(const ProtobufCMessageDescriptor *type, struct slice text, struct buf *out, struct error *ret_error)
{
    return decode_text(type, text, PROTO_JSON_EXTENSIONS_FROM, out, ret_error);
}

enum status proto_json_decode_extended(const ProtobufCMessageDescriptor *type, struct slice text, struct buf *out, struct error *ret_error)
{
    return decode_text(type, text, UINT32_MAX, out, ret_error);
}
