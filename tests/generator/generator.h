/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Generates requests for every row of the command table and of the method table (doc/testing.md). A row without a generator fails the
 * build: see rows.c.
 *
 * Names come from a small set, so that they collide, and sizes lie at and around the limits. The generator keeps no state. It looks at the
 * current keys, so that a request can refer to what earlier ones wrote. Requests are stored in the arena.
 */
#ifndef TESTS_GENERATOR_GENERATOR_H
#define TESTS_GENERATOR_GENERATOR_H

#include "raftd/state/commands/command.h"
#include "tests/generator/choices.h"
#include "tests/generator/records.h"

#define CONFINED_MARK "/gen/"
#define CONFINED_TTL_MAX_S 3 /* of leases, and of pending rollbacks */

struct state;

struct generator {
    struct choices *choices;
    struct arena *arena;
    const struct state *state; /* for revisions, indexes and limits */
    struct records keys;
    size_t record_bytes_max, request_bytes_max;
    unsigned txn_ops_max;
    /*
     * The cluster has other clients. Each generated key then contains CONFINED_MARK. No request changes their leases or users, the members,
     * the alarms or the cluster version. Compactions, and turning authentication on or off, still affect them.
     */
    bool is_confined;
    struct slice focus; /* if not empty, most keys are drawn below this directory */
};

struct request {
    const char *path;       /* of a method; NULL for a command */
    enum command_kind kind; /* of a command, or of the one that a method proposes unchanged; otherwise 0 */
    const char *user;       /* empty: an anonymous client; NULL: a member */
    struct slice payload;
};

struct request generate_command(struct generator *g);
struct request generate_call(struct generator *g);
/* Returns a transaction that changes some keys and stores their rollback. */
struct request generate_publication(struct generator *g, const char *user);
/* Returns the number of methods that generate_call knows. */
size_t generator_method_count(void);
/* Returns the payload with a few bytes changed, cut off or repeated. */
struct slice generate_damage(struct generator *g, struct slice payload);
/* Generates the commands that create the users, roles and leases which other requests name. Returns false after the last one. */
bool generate_setup(struct generator *g, unsigned number, struct request *ret_request);

#endif
