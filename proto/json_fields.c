/* SPDX-License-Identifier: Apache-2.0 */
#include "proto/json_fields.h"

#include <json.h>

#include "common/escape.h"
#include "common/strict_json.h"

#define DEPTH_MAX 8 /* leaves room for the fields of later versions */

struct json_object *fields_new(void)
{
    struct json_object *object = json_object_new_object();

    INVARIANT(object);
    return object;
}

void fields_add_text(struct json_object *object, const char *name, struct slice text)
{
    json_object_object_add(object, name, json_object_new_string_len(text.len ? (const char *)text.data : "", (int)text.len));
}

void fields_add_number(struct json_object *object, const char *name, int64_t number)
{
    json_object_object_add(object, name, json_object_new_int64(number));
}

void fields_add_id(struct json_object *object, const char *name, uint64_t id)
{
    json_object_object_add(object, name, json_object_new_uint64(id));
}

void fields_finish(struct json_object *object, struct buf *out)
{
    buf_append_text(out, json_object_to_json_string_ext(object, JSON_C_TO_STRING_PLAIN | JSON_C_TO_STRING_NOSLASHESCAPE));
    json_object_put(object);
}

struct json_object *fields_parse(struct slice value)
{
    struct error ignored = {0};

    return strict_json_parse(value, DEPTH_MAX, &ignored);
}

void fields_free(struct json_object *object)
{
    json_object_put(object);
}

uint64_t fields_id(const struct json_object *object, const char *name)
{
    return json_object_get_uint64(json_object_object_get(object, name));
}

int64_t fields_number(const struct json_object *object, const char *name)
{
    const struct json_object *member = json_object_object_get(object, name);

    return json_object_is_type(member, json_type_int) ? json_object_get_int64(member) : 0;
}

struct slice fields_text(const struct json_object *object, const char *name, struct arena *arena)
{
    struct json_object *member = json_object_object_get(object, name);
    char text[FIELDS_TEXT_BYTES_MAX];

    if (!json_object_is_type(member, json_type_string))
        return slice_of(NULL, 0);
    return arena_copy(arena, slice_of(text, escape_message(json_object_get_string(member), text, sizeof text)));
}
