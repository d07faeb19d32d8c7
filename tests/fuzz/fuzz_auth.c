/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Decodes users and permissions as they may come from another member or a corrupt disk. An accepted input must encode to the same
 * bytes and must support permission checks.
 */
#include "auth/auth.h"
#include "tests/fuzz/fuzz.h"

static void check_permissions(const struct auth *a, struct slice key, struct slice range_end)
{
    struct mvcc_span span = mvcc_span_of(key, range_end);

    for (size_t i = 0; i < a->user_count; i++) {
        struct principal who = {.user = slice_of_text(a->users[i]->name), .auth_revision = auth_revision(a)};
        struct slice end;
        enum status may = auth_authorize(a, &who, AUTH_READ, &span), all = auth_authorize_admin(a, &who);
        INVARIANT(may == ST_OK || may == ST_PERMISSION_DENIED);
        INVARIANT(all != ST_OK || may == ST_OK);
        INVARIANT(!span.point || auth_authorize_from(a, &who, AUTH_READ, key, UINT8_MAX, &end) == may);
    }
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct reader in = reader_of(slice_of(data, size));
    struct slice key = draw_bytes(&in, draw_below(&in, 8)), range_end = draw_bytes(&in, draw_below(&in, 8));
    struct auth a = {0}, b = {0};
    struct buf bytes = {0}, again = {0};

    if (auth_decode(&a, draw_bytes(&in, reader_left(&in))) == ST_OK) {
        auth_encode(&a, &bytes);
        INVARIANT(auth_decode(&b, buf_slice(&bytes)) == ST_OK);
        auth_encode(&b, &again);
        INVARIANT(slice_equal(buf_slice(&bytes), buf_slice(&again)) && a.bytes == b.bytes);
        check_permissions(&b, key, range_end);
    }
    auth_fini(&a);
    auth_fini(&b);
    buf_fini(&bytes);
    buf_fini(&again);
    return 0;
}
