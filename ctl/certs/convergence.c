/* SPDX-License-Identifier: Apache-2.0 */
#include "ctl/certs/convergence.h"

#include <stdio.h>

#include "common/cleanup.h"
#include "common/crc32c.h"
#include "net/tls/deny_list.h"
#include "proto/certificates.h"

#define PEM_BEGIN "-----BEGIN"

/* Takes over `text`. */
static bool replace_text(struct buf *bundle, struct buf *text)
{
    bool differs = !slice_equal(buf_slice(bundle), buf_slice(text));

    buf_fini(bundle);
    *bundle = *text;
    return differs;
}

/* ---- the CAs ---- */

struct lineage lineage_of(struct slice ca)
{
    struct lineage l = {0};
    char id[TLS_KEY_ID_BYTES];
    CLEANUP(buf_fini) struct buf hosts = {0};

    tls_list_hosts(ca, &hosts);
    l.is_stated = strstr(buf_text(&hosts), LINEAGE_SUFFIX) != NULL;
    if (l.is_stated || tls_get_key_id(ca, id))
        snprintf(l.name, sizeof l.name, "%.*s" LINEAGE_SUFFIX, (int)TLS_KEY_ID_DIGITS, l.is_stated ? buf_text(&hosts) : id);
    return l;
}

static bool is_from_raftctl(struct slice ca)
{
    struct tls_description d;

    return tls_describe(ca, &d) && slice_has_prefix(slice_of_text(d.common_name), slice_of_text(CERT_CA_NAME_BEGIN));
}

/* Releases up to 0.6.0 stated no lineage, but appended each new CA. So the CAs that they have replaced precede the current one. */
static bool is_related(struct slice ca, struct slice current)
{
    struct lineage l = lineage_of(ca);

    return strcmp(l.name, lineage_of(current).name) == 0 || (!l.is_stated && ca.data < current.data && is_from_raftctl(ca));
}

void convergence_select_cas(struct slice bundle, struct slice current, struct buf *out)
{
    struct slice listed = bundle_find_for_key(bundle, current);
    struct bundle_entry ca;

    while (listed.len && bundle_next(&bundle, &ca))
        if (ca.certificate.data == listed.data || is_related(ca.certificate, listed))
            bundle_add(out, ca.certificate);
}

static bool is_in_rotation(const Raftfs__Rotation *r, const char *id)
{
    return r && (strcmp(r->id, id) == 0 || field_has_text(r->retired_ids, r->n_retired_ids, id));
}

/* The new CA directly follows the old one, so that is_related never takes a CA that the operator has appended for a replaced one. */
static bool insert_next_ca(struct buf *bundle, const Raftfs__Rotation *rotation)
{
    struct slice all = buf_slice(bundle), rest = all;
    struct bundle_entry ca;
    struct buf text = {0};

    if (bundle_find(all, rotation->id).len)
        return false;
    while (bundle_next(&rest, &ca))
        if (is_in_rotation(rotation, ca.id)) {
            buf_append(&text, all.data, all.len - rest.len);
            bundle_add(&text, slice_of_field(rotation->certificate));
            buf_append_slice(&text, rest);
            return replace_text(bundle, &text);
        }
    return bundle_add(bundle, slice_of_field(rotation->certificate));
}

bool convergence_set_cas(struct buf *bundle, const Raftfs__SignerResponse *response)
{
    const Raftfs__Rotation *rotation = response->rotation;
    struct slice current = slice_of_field(response->current_ca);
    bool differs = rotation && insert_next_ca(bundle, rotation);
    CLEANUP(buf_fini) struct buf related = {0};
    struct bundle_entry ca;

    differs |= bundle_add(bundle, current);
    convergence_select_cas(buf_slice(bundle), current, &related);
    for (struct slice rest = buf_slice(&related); bundle_next(&rest, &ca);)
        if (!bundle_find(current, ca.id).len && !is_in_rotation(rotation, ca.id))
            differs |= bundle_remove(bundle, ca.id);
    for (size_t i = 0; rotation && rotation->phase == RAFTFS__ROTATION__PHASE__RETIRE && i < rotation->n_retired_ids; i++)
        differs |= bundle_remove(bundle, rotation->retired_ids[i]);
    return differs;
}

bool convergence_has_replaced_ca(const Raftfs__SignerRequest *request, const Raftfs__SignerResponse *response)
{
    char id[TLS_KEY_ID_BYTES];

    if (response->rotation || !tls_get_key_id(slice_of_field(response->current_ca), id))
        return false;
    return request->n_cluster_ids > 1 || (request->n_cluster_ids && strcmp(request->cluster_ids[0], id) != 0);
}

/* ---- the removed keys ---- */

/* The IDs come from raftd, which must not be able to write anything else into a CA file. */
static void append_removed_keys(struct slice ids, struct buf *out)
{
    for (; ids.len >= TLS_KEY_ID_DIGITS; ids = slice_behind(ids, TLS_KEY_ID_DIGITS)) {
        char id[TLS_KEY_ID_BYTES] = "";
        memcpy(id, ids.data, TLS_KEY_ID_DIGITS);
        if (strspn(id, "0123456789abcdef") == TLS_KEY_ID_DIGITS)
            buf_printf(out, TLS_REMOVED_KEY_BEGIN "%s\n", id);
    }
}

/* The lines precede the first PEM block. Anywhere else, they could hide a revocation list in DER. */
bool convergence_set_removed_keys(struct buf *bundle, const Raftfs__SignerResponse *response)
{
    struct slice rest = buf_slice(bundle), ids = slice_of_field(response->removed_keys);
    struct buf text = {0};

    if (!response->has_removed_keys)
        return false;
    while (rest.len) {
        struct slice before = rest, line = slice_cut_at(&rest, '\n');
        if (tls_removed_key_of(line).len)
            continue;
        if (memmem(line.data, line.len, PEM_BEGIN, strlen(PEM_BEGIN))) {
            append_removed_keys(ids, &text);
            ids.len = 0;
        }
        buf_append(&text, before.data, before.len - rest.len);
    }
    return replace_text(bundle, &text);
}

uint32_t convergence_digest_removed_keys(struct slice bundle)
{
    CLEANUP(buf_fini) struct buf ids = {0};

    tls_removed_keys_parse(bundle, &ids);
    return crc32c(0, buf_text(&ids), buf_len(&ids));
}

static void copy_removed_keys(struct slice bundle, struct buf *out)
{
    while (bundle.len)
        append_removed_keys(tls_removed_key_of(slice_cut_at(&bundle, '\n')), out);
}

/* ---- programs ---- */

/* The file does not say which CAs an earlier renewal has copied, so keeping any would keep one that the voters have withdrawn. */
bool convergence_update_program(struct buf *bundle, const Raftfs__SignerResponse *response)
{
    struct buf text = {0};

    if (!response->ca_bundle.len)
        return false;
    copy_removed_keys(buf_slice(bundle), &text);
    buf_append_slice(&text, slice_of_field(response->ca_bundle));
    convergence_set_cas(&text, response); /* the signer's own file may be behind */
    convergence_set_removed_keys(&text, response);
    return replace_text(bundle, &text);
}
