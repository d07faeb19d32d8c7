/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Parses command lines and environments of raftd and raftfs, one argument per input line. Each must be accepted, or rejected with an
 * error message.
 */
#include <stdlib.h>

#include "common/escape.h"
#include "common/mem.h"
#include "fsd/mount.h"
#include "raftd/config/conf.h"
#include "tests/fuzz/fuzz.h"

#define WORDS_MAX 64

struct words {
    char *list[WORDS_MAX + 2];
    int count;
};

static void words_add(struct words *w, char *word)
{
    if (w->count <= WORDS_MAX)
        w->list[w->count++] = word;
    else
        free(word);
}

/* Splits the input. Lines that start with ETCD_ go to the environment. The arguments are copies, because the programs modify them. */
static void split(char *text, struct words *arguments, struct words *environment)
{
    char *rest = text, *word;

    words_add(arguments, mem_text("program"));
    while ((word = strsep(&rest, "\n")))
        words_add(strncmp(word, "ETCD_", 5) == 0 ? environment : arguments, mem_text(word));
}

static void words_fini(struct words *w)
{
    for (int i = 0; i < w->count; i++)
        free(w->list[i]);
}

static void try_raftd(char *text)
{
    struct words arguments = {0}, environment = {0};
    struct error error = {0};
    struct conf c = {0};

    split(text, &arguments, &environment);
    INVARIANT(conf_parse(&c, arguments.count, arguments.list, environment.list, &error) == ST_OK || error.text[0]);
    conf_fini(&c);
    words_fini(&arguments);
    words_fini(&environment);
}

static void try_raftfs(char *text)
{
    struct words arguments = {0}, environment = {0}, owned;
    struct error error = {0};
    struct mount_conf c = {0};

    split(text, &arguments, &environment);
    owned = arguments; /* parsing reorders the list */
    INVARIANT(mount_parse(&c, arguments.count, arguments.list, &error) == ST_OK || error.text[0]);
    INVARIANT(c.endpoint_count <= ENDPOINTS_MAX);
    words_fini(&owned);
    words_fini(&environment);
}

static bool is_printable(struct slice text)
{
    for (size_t len; text.len; text = slice_behind(text, len))
        if (escape_classify(text, &len) != CHAR_PRINTABLE)
            return false;
    return true;
}

/* Error messages quote the arguments. */
static void try_escaping(struct slice input, const char *text)
{
    struct buf out = {0};
    char once[64] = "", twice[sizeof once];

    escape_name(input, &out);
    escape_shell_word(input, &out);
    INVARIANT(is_printable(buf_slice(&out)) && slice_is_utf8(buf_slice(&out)));
    INVARIANT(is_printable(slice_of(once, escape_message(text, once, sizeof once))));
    escape_message(once, twice, sizeof twice);
    INVARIANT(strcmp(once, twice) == 0);
    buf_fini(&out);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    char *text = mem_alloc(size + 1), *copy;

    if (size)
        memcpy(text, data, size);
    text[size] = 0;
    try_escaping(slice_of(data, size), text);
    copy = mem_text(text);
    try_raftd(copy);
    free(copy);
    try_raftfs(text);
    free(text);
    return 0;
}
