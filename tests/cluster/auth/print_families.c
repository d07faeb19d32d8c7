/* SPDX-License-Identifier: Apache-2.0 */
/* Prints the table of reserved key families as JSON, with bytes in hexadecimal. test_reserved_keys.py generates its cases from it. */
#include <inttypes.h>
#include <stdio.h>

#include "proto/reserved.h"

static void print_bytes(const char *name, struct slice bytes)
{
    printf("\"%s\": \"", name);
    for (size_t i = 0; i < bytes.len; i++)
        printf("%02x", bytes.data[i]);
    printf("\", ");
}

int main(void)
{
    static const char *const accesses[] = {[ACCESS_OWN_KEY] = "own key",
                                           [ACCESS_FILE] = "file",
                                           [ACCESS_DIRECTORY] = "directory",
                                           [ACCESS_CLAIM] = "claim",
                                           [ACCESS_ADMIN] = "admin"};
    static const char *const leases[] = {[LEASE_OPTIONAL] = "optional", [LEASE_REQUIRED] = "required", [LEASE_FORBIDDEN] = "forbidden"};

    for (const struct key_family *f = key_families; f < key_families + FAMILY_COUNT; f++) {
        printf("{\"name\": \"%s\", \"access\": \"%s\", \"lease\": \"%s\", ", f->name, accesses[f->access], leases[f->lease]);
        print_bytes("prefix", f->prefix);
        print_bytes("example", f->example);
        printf("\"is_owned\": %d, \"is_in_tree\": %d, \"holds_rollback\": %d, ", f->is_owned, f->is_in_tree, f->holds_rollback);
        printf("\"value_bytes_max\": %" PRIu32 ", \"user_keys_max\": %" PRIu32 ", \"user_bytes_max\": %" PRIu64
               ", \"over_limit\": \"%s\"}\n",
               f->value_bytes_max, f->user_keys_max, f->user_bytes_max, status_text(f->over_limit));
    }
    return 0;
}
