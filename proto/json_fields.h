/* SPDX-License-Identifier: Apache-2.0 */
/* Writes and reads the flat JSON objects of reports and plans. A member of the wrong type reads as 0 or as empty. Pure. */
#ifndef PROTO_JSON_FIELDS_H
#define PROTO_JSON_FIELDS_H

#include "common/buf.h"
#include "proto/arena.h"

#define FIELDS_TEXT_BYTES_MAX 8192 /* a longer text is cut when it is read */

struct json_object;

struct json_object *fields_new(void);
/* A text must be valid UTF-8. */
void fields_add_text(struct json_object *object, const char *name, struct slice text);
void fields_add_number(struct json_object *object, const char *name, int64_t number);
void fields_add_id(struct json_object *object, const char *name, uint64_t id);
/* Appends the object, and frees it. */
void fields_finish(struct json_object *object, struct buf *out);

/* Returns NULL unless the value is an object. Free the result with fields_free, which accepts NULL. */
struct json_object *fields_parse(struct slice value);
void fields_free(struct json_object *object);
uint64_t fields_id(const struct json_object *object, const char *name);
int64_t fields_number(const struct json_object *object, const char *name);
/* The result is safe to print, and is not escaped again: see escape_message. */
struct slice fields_text(const struct json_object *object, const char *name, struct arena *arena);

#endif
