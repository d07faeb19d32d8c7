/* SPDX-License-Identifier: Apache-2.0 */
/* The conversion between JSON and protobuf. */
#include "tests/unit/check.h"

#include "common/limits.h"
#include "proto/proto_json.h"
#include "proto/rpc.pb-c.h"

#define PUT (&etcdserverpb__put_request__descriptor)
#define MEMBER (&etcdserverpb__member__descriptor)
#define COMPARE (&etcdserverpb__compare__descriptor)
#define RANGE (&etcdserverpb__range_request__descriptor)

/* Returns the JSON of the decoded message, or the error. */
static const char *convert(const ProtobufCMessageDescriptor *type, const char *text, struct buf *out)
{
    struct proto_json_encoder encoder = {0};
    struct buf message = {0};
    struct error error;

    buf_clear(out);
    if (proto_json_decode(type, slice_of_text(text), &message, &error) == ST_OK) {
        struct slice rest = buf_slice(&message);
        assert_true(proto_json_encode(&encoder, type, &rest, HTTP_STEP_BYTES, out));
    } else {
        buf_append_text(out, error.text);
    }
    proto_json_encoder_fini(&encoder);
    buf_fini(&message);
    return buf_text(out);
}

static void every_accepted_spelling_has_one_result(void **state)
{
    static const struct {
        const ProtobufCMessageDescriptor *type;
        const char *text, *result;
    } rows[] = {
        {PUT, " \n", "{}"},
        {PUT, "{\"key\":\"-_8\",\"value\":\"YQ\\n==\",\"lease\":null,\"x\":{}}\n", "{\"key\":\"+/8=\",\"value\":\"YQ==\"}"},
        {PUT, "{\"lease\":\"-9223372036854775808\",\"prevKv\":true}", "{\"lease\":\"-9223372036854775808\",\"prev_kv\":true}"},
        {PUT, "{\"lease\":3e1,\"prev_kv\":false,\"key\":\"\"}", "{\"lease\":\"30\"}"},
        {MEMBER, "{\"ID\":18446744073709551614}", "{\"ID\":\"18446744073709551614\"}"},
        {MEMBER, "{\"peerURLs\":[\"\",\"\\\"\\n\\u00e9\"]}", "{\"peerURLs\":[\"\",\"\\\"\\u000a\xc3\xa9\"]}"},
        {COMPARE, "{\"target\":1,\"result\":9,\"create_revision\":0}", "{\"result\":9,\"target\":\"CREATE\",\"create_revision\":\"0\"}"},
        {MEMBER, "{\"peerURLs\":[\"Jos\xc3\xa9,]\"],\"\xc3\xa9\":99999999999999999999}", "{\"peerURLs\":[\"Jos\xc3\xa9,]\"]}"},
        {RANGE, "{\"authors\":true}", "{}"},
    };
    struct buf out = {0};

    (void)state;
    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++)
        assert_string_equal(convert(rows[i].type, rows[i].text, &out), rows[i].result);
    buf_fini(&out);
}

static void invalid_texts_are_rejected_with_the_reason(void **state)
{
    static const struct {
        const ProtobufCMessageDescriptor *type;
        const char *text, *reason;
    } rows[] = {
        {PUT, "[]", "expected an object"},
        {PUT, "{} {}", "invalid JSON"},
        {PUT, "{\"x\":1, }", "at byte 6"},
        {PUT, "{\"x\":[1,]}", "at byte 7"},
        {PUT, "{\"x\":tRUE}", "at byte 5"},
        {PUT, "{\"x\":infinity}", "at byte 5"},
        {PUT, "{/**/}", "at byte 1"},
        {PUT, "{'key':1}", "at byte 1"},
        {PUT, "{\"key\\u0000\":1}", "escape"},
        {PUT, "{\"key\":\"YQ=\"}", "base64"},
        {PUT, "{\"key\":1}", "base64"},
        {PUT, "{\"lease\":1.5}", "integer"},
        {PUT, "{\"lease\":\"\"}", "integer"},
        {PUT, "{\"lease\":-9223372036854775809}", "integer"},
        {PUT, "{\"prev_kv\":\"true\"}", "true or false"},
        {PUT, "{\"prev_kv\":true,\"prevKv\":true}", "camelCase"},
        {MEMBER, "{\"ID\":18446744073709551616}", "unsigned"},
        {MEMBER, "{\"ID\":-1}", "unsigned"},
        {MEMBER, "{\"peerURLs\":\"a\"}", "an array"},
        {MEMBER, "{\"peerURLs\":[null]}", "a string"},
        {COMPARE, "{\"target\":\"create\"}", "enum"},
        {COMPARE, "{\"version\":1,\"lease\":1}", "exclude each other"},
    };
    struct buf out = {0};

    (void)state;
    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++)
        if (!strstr(convert(rows[i].type, rows[i].text, &out), rows[i].reason))
            fail_msg("%s: %s", rows[i].text, buf_text(&out));
    buf_fini(&out);
}

static void the_number_of_values_is_limited(void **state)
{
    struct buf text = {0}, out = {0};

    (void)state;
    buf_append_text(&text, "{\"x\":[0");
    for (unsigned i = 0; i < JSON_VALUES_MAX; i++)
        buf_append_text(&text, ",0");
    buf_append_text(&text, "]}");
    assert_non_null(strstr(convert(PUT, buf_text(&text), &out), "too many values"));
    buf_fini(&text);
    buf_fini(&out);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(every_accepted_spelling_has_one_result),
        cmocka_unit_test(invalid_texts_are_rejected_with_the_reason),
        cmocka_unit_test(the_number_of_values_is_limited),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
