/* SPDX-License-Identifier: Apache-2.0 */
#include "ctl/sign/verification.h"

#include "common/base64.h"
#include "common/cleanup.h"
#include "common/clock.h"
#include "common/escape.h"
#include "common/units.h"
#include "ctl/sign/allowed_signers.h"
#include "ctl/sign/ssh_keygen.h"
#include "proto/fields.h"

#define ATTEMPTS_MAX 16     /* lines with the same key; each costs a process */
#define KEY_TAIL_LETTERS 24 /* of a key's base64, by which a damaged line is recognized */

struct search {
    const char *path;
    struct buf text; /* of that file */
    struct signature signature;
    struct sshsig claims;
    int64_t verified_s; /* 0: the host has not run this version */
    unsigned attempt_count;
    struct buf refusal; /* by the line that came closest */
    struct verification result;
};

static void search_fini(struct search *s)
{
    sshsig_fini(&s->claims);
    buf_fini(&s->text);
    buf_fini(&s->refusal);
}

static const char *namespace_of(const struct search *s)
{
    return s->claims.is_check ? NAMESPACE_CHECK : NAMESPACE_TREE;
}

/* ---- explaining ---- */

static void explain_refusal(struct search *s, const struct signer_line *l, unsigned number, const char *complaint)
{
    int64_t now_s = clock_wall_ns() / NS_PER_S;
    struct buf *out = &s->refusal;

    buf_clear(out);
    buf_append_text(out, "the certificate that signed it ");
    if (l->is_ca && sshsig_is_out_of_date(&s->claims, now_s, out)) {
        buf_append_text(out, "; publish again with a valid certificate, or correct this machine's clock");
        return;
    }
    buf_clear(out);
    buf_printf(out, "%s:%u: ", s->path, number);
    if (now_s > l->valid_before_s)
        buf_printf(out, "key has expired at %s; publish again with another key, or change valid-before",
                   units_format_utc(l->valid_before_s).text);
    else if (now_s < l->valid_after_s)
        buf_printf(out, "key is not valid until %s; sign with another key, or change valid-after", units_format_utc(l->valid_after_s).text);
    else if (!l->has_unknown_option && strstr(complaint, "bad options") && (l->valid_after_s || l->valid_before_s != INT64_MAX))
        buf_printf(out, "valid-after and valid-before need OpenSSH 8.7, and 9.1 for times with Z; upgrade it (ssh-keygen: %s)", complaint);
    else
        buf_printf(out, "the line has the key that signed it, but ssh-keygen refuses it (%s); correct the line", complaint);
}

/* Returns the number of a line that has the end of the key although it does not allow that key, or else of a malformed one, or 0. */
static unsigned find_damaged_line(struct search *s)
{
    struct text_lines lines = {.rest = buf_slice(&s->text)};
    struct slice key = s->claims.ca_key.len ? s->claims.ca_key : s->claims.key, tail;
    unsigned number = 0;
    CLEANUP(buf_fini) struct buf letters = {0};
    struct signer_line l;

    base64_encode(key, &letters);
    tail = slice_behind(buf_slice(&letters), buf_len(&letters) > KEY_TAIL_LETTERS ? buf_len(&letters) - KEY_TAIL_LETTERS : 0);
    while (!number && signer_line_next(&lines, &l))
        if (l.is_malformed || memmem(l.text.data, l.text.len, tail.data, tail.len))
            number = lines.number;
    return number;
}

static void explain_absence(struct search *s, const char *key)
{
    unsigned damaged = find_damaged_line(s);

    buf_printf(&s->refusal, "%s does not allow the %s that signed it; ", s->path, key);
    if (damaged)
        buf_printf(&s->refusal, "correct %s:%u: each key needs a line of its own, with the fields PRINCIPALS %s TYPE KEY", s->path, damaged,
                   s->claims.ca_key.len ? "cert-authority" : "[OPTIONS]");
    else if (!slice_trim(buf_slice(&s->text)).len)
        buf_append_text(&s->refusal, "that file is empty, so install it again");
    else
        buf_append_text(&s->refusal, "sign with another key, or add this one if you know its owner");
}

static enum status explain(struct search *s, bool accepts_checks, struct error *ret_error)
{
    struct keygen_answer a;

    RETURN_IF_ERROR(ssh_keygen_check(&s->signature, namespace_of(s), &a, ret_error));
    if (!a.is_good)
        return ST_OK;
    if (s->claims.is_check && !accepts_checks)
        buf_append_text(&s->refusal, "its signature is valid only for --check-only; publish it with --sign");
    else if (!buf_len(&s->refusal))
        explain_absence(s, a.text);
    s->result.result = SIGNATURE_UNTRUSTED;
    error_set(&s->result.refusal, ST_BAD_ARGUMENT, "%s", buf_text(&s->refusal));
    return ST_OK;
}

/* ---- deciding ---- */

/* A line that allows publications must allow checks too, so ssh-keygen gets it with the namespace of the check. */
static enum status ask_keygen(struct search *s, const struct signer_line *l, const char *principal, struct keygen_answer *ret_answer,
                              struct error *ret_error)
{
    struct slice rest = l->text;
    CLEANUP(buf_fini) struct buf line = {0};

    if (s->claims.is_check && l->namespaces.data) {
        size_t len = (size_t)(l->namespaces.data - rest.data);
        buf_append(&line, rest.data, len);
        buf_append_text(&line, NAMESPACE_CHECK);
        rest = slice_behind(rest, len + l->namespaces.len);
    }
    buf_append_slice(&line, rest);
    buf_append_byte(&line, '\n');
    return ssh_keygen_verify(&s->signature, namespace_of(s), buf_slice(&line), principal, ret_answer, ret_error);
}

static enum status try_line(struct search *s, const struct signer_line *l, unsigned number, struct error *ret_error)
{
    struct keygen_answer a = {.is_good = s->verified_s && s->verified_s <= l->valid_before_s && !l->has_unknown_option};
    CLEANUP(buf_fini) struct buf principal = {0};
    struct slice name;
    const char *problem = NULL;

    if (!signer_line_allows(l, s->claims.is_check))
        problem = signer_line_allows(l, true) ? "the key that signed it may sign only for --check-only; publish with another key"
                                              : "the key that signed it lacks the namespace " NAMESPACE_TREE "; add that to the line";
    else if (!signer_line_find_principal(l, &s->claims, &name))
        problem = "the key that signed it has none of the line's principals; sign with another certificate, or add its principal";
    if (problem && !buf_len(&s->refusal))
        buf_printf(&s->refusal, "%s:%u: %s", s->path, number, problem);
    if (problem)
        return ST_OK;
    buf_append_slice(&principal, name);
    if (!a.is_good && s->attempt_count < ATTEMPTS_MAX) {
        s->attempt_count++;
        RETURN_IF_ERROR(ask_keygen(s, l, buf_text(&principal), &a, ret_error));
        if (!a.is_good)
            explain_refusal(s, l, number, a.text);
    }
    if (a.is_good) {
        s->result.result = SIGNATURE_TRUSTED;
        escape_message(buf_text(&principal), s->result.signer, sizeof s->result.signer);
    }
    return ST_OK;
}

static enum status decide(struct search *s, bool accepts_checks, struct error *ret_error)
{
    struct text_lines lines = {.rest = buf_slice(&s->text)};
    struct signer_line l;

    while ((accepts_checks || !s->claims.is_check) && signer_line_next(&lines, &l)) {
        if (signer_line_has_key(&l, &s->claims))
            RETURN_IF_ERROR(try_line(s, &l, lines.number, ret_error));
        if (s->result.result == SIGNATURE_TRUSTED)
            return ST_OK;
    }
    return explain(s, accepts_checks, ret_error);
}

enum status verification_run(const struct signer_policy *p, struct slice file, struct verification *ret_verification,
                             struct error *ret_error)
{
    CLEANUP(search_fini) struct search s = {.path = p->allowed_signers, .result.result = SIGNATURE_CORRUPT};

    RETURN_IF_ERROR(allowed_signers_read(p->allowed_signers, &s.text, ret_error));
    for (size_t i = 0; p->ran && i < p->ran->n_list; i++)
        if (slice_equal(slice_of_field(p->ran->list[i]->file), file))
            s.verified_s = p->ran->list[i]->verified;
    if (signature_parse(file, &s.signature) && sshsig_parse(&s.claims, s.signature.armor))
        RETURN_IF_ERROR(decide(&s, p->accepts_checks, ret_error));
    *ret_verification = s.result;
    return ST_OK;
}
