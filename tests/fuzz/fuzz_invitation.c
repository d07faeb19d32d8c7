/* SPDX-License-Identifier: Apache-2.0 */
/* Fuzzes invitations: the input is used as the text of one, and as the fields of one with a correct checksum and valid keys. */
#include "common/armor.h"
#include "ctl/setup/issuing/invitation.h"
#include "net/tls/issue.h"
#include "tests/fuzz/fuzz.h"

static void try_text(struct slice text, struct arena *arena)
{
    Raftfs__Invitation *v = NULL;
    struct error error;
    struct host host;

    if (invitation_decode(text, arena, &v, &host, &error) != ST_OK)
        return;
    INVARIANT(invitation_is_complete(text));
    /* These texts become parts of configuration files. */
    INVARIANT(!strpbrk(host.name, "\r\n ,=%") && !strpbrk(host.peer_url, "\r\n ,=%"));
    INVARIANT(!strpbrk(v->prefix, "\r\n ,%") && !strpbrk(v->endpoints, "\r\n %"));
}

static void try_armor(struct slice bytes)
{
    struct buf text = {0}, decoded = {0};

    armor_encode("A LONG LABEL", bytes, 70, &text);
    INVARIANT(armor_decode("A LONG LABEL", buf_slice(&text), &decoded) != ARMOR_ABSENT);
    INVARIANT(slice_has_prefix(bytes, buf_slice(&decoded))); /* shorter if the base64 spells the END line */
    buf_fini(&text);
    buf_fini(&decoded);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    static struct buf key;
    struct buf text = {0};
    struct arena arena;
    Raftfs__Invitation *v;

    if (!buf_len(&key))
        tls_make_key(&key);
    arena_init(&arena);
    try_text(slice_of(data, size), &arena);
    try_armor(slice_of(data, size));
    v = raftfs__invitation__unpack(&arena.allocator, size, data);
    if (v) {
        v->ca_certificate = v->certificate = v->key = (char *)(uintptr_t)buf_text(&key);
        invitation_encode(v, &text);
        try_text(buf_slice(&text), &arena);
    }
    buf_fini(&text);
    arena_fini(&arena);
    return 0;
}
