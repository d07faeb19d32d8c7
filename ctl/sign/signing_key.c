/* SPDX-License-Identifier: Apache-2.0 */
#include "ctl/sign/signing_key.h"

#include <errno.h>
#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/armor.h"
#include "common/cleanup.h"
#include "common/file.h"
#include "common/text_file.h"

#define LABEL "OPENSSH PRIVATE KEY"
#define LINE_COLUMNS 70
#define KEY_BYTES_MAX (1u << 20)
#define PATH_BYTES_MAX 300 /* the text of the smallest private key is longer */

#define PRIVATE_ADVICE "check its passphrase, or store the key again if it was damaged"
#define PEM_ADVICE "a key in PEM format needs its .pub file beside it; convert it with ssh-keygen -p -f FILE"
#define PUBLIC_ADVICE                                                                                                                      \
    "its private key must be in ssh-agent, or beside it with mode 0600, LF line ends and a final newline; ssh-keygen -y -f FILE tests "    \
    "that"

struct source {
    const char *path;
    struct stat stat;
    struct buf bytes;
    bool has_public_file;
};

static void source_fini(struct source *s)
{
    buf_fini(&s->bytes);
}

static enum status fail(const struct source *s, const char *problem, struct error *ret_error)
{
    return error_set(ret_error, ST_BAD_ARGUMENT, "--sign: %s %s", s->path, problem);
}

/* The check of the mode is that of ssh-keygen, which a copy would otherwise escape. */
static enum status take_private(struct signing_key *f, const struct source *s, struct slice key, struct error *ret_error)
{
    bool is_own = S_ISREG(s->stat.st_mode) && s->stat.st_uid == getuid();

    if (is_own && (s->stat.st_mode & (S_IRWXG | S_IRWXO)))
        return fail(s, "is a private key that other users may access; run chmod 600 on it", ret_error);
    f->advice = PRIVATE_ADVICE;
    armor_encode(LABEL, key, LINE_COLUMNS, &f->copy);
    if (is_own && s->has_public_file && slice_equal(buf_slice(&f->copy), buf_slice(&s->bytes)))
        buf_clear(&f->copy);
    return ST_OK;
}

static enum status take_other(struct signing_key *f, struct source *s, struct error *ret_error)
{
    CLEANUP(buf_fini) struct buf text = {0};
    bool is_pem;

    RETURN_IF_ERROR(text_decode(s->path, buf_slice(&s->bytes), &text, ret_error));
    is_pem = strstr(buf_text(&text), "PRIVATE KEY-----") && !strstr(buf_text(&text), LABEL);
    f->advice = is_pem ? PEM_ADVICE : PUBLIC_ADVICE;
    if (!slice_trim(buf_slice(&text)).len)
        return fail(s, "is empty; check that this job may read the secret", ret_error);
    if (!is_pem && !strstr(buf_text(&text), " AAAA"))
        return fail(s, "has no key in the format of OpenSSH; store all that ssh-keygen wrote, with its BEGIN and END lines", ret_error);
    if (!S_ISREG(s->stat.st_mode) || buf_len(&text) != buf_len(&s->bytes))
        buf_append_slice(&f->copy, buf_slice(&text));
    return ST_OK;
}

static enum status take(struct signing_key *f, struct source *s, struct error *ret_error)
{
    CLEANUP(buf_fini) struct buf key = {0};
    enum armor_result result = armor_decode(LABEL, buf_slice(&s->bytes), &key);

    if (result == ARMOR_OK)
        return take_private(f, s, buf_slice(&key), ret_error);
    if (result == ARMOR_ABSENT)
        return take_other(f, s, ret_error);
    if (result == ARMOR_CUT_SHORT)
        return fail(s, "is cut short; store the whole key, up to its END line", ret_error);
    return fail(s, "has lost or gained characters; store the key again, for example in base64", ret_error);
}

void signing_key_fini(struct signing_key *f)
{
    buf_fini(&f->copy);
}

enum status signing_key_read(struct signing_key *f, const char *path, struct error *ret_error)
{
    CLEANUP(source_fini) struct source s = {.path = path};
    CLEANUP(buf_fini) struct buf public_path = {0};
    CLEANUP(close_cleanup) int fd = -1;

    *f = (struct signing_key){.advice = PUBLIC_ADVICE};
    buf_printf(&public_path, "%s.pub", path);
    s.has_public_file = access(buf_text(&public_path), F_OK) == 0;
    fd = open(path, O_RDONLY | O_CLOEXEC);
    if (fd >= 0 && fstat(fd, &s.stat) == 0 && file_read_all(fd, KEY_BYTES_MAX, &s.bytes))
        return take(f, &s, ret_error);
    if (strlen(path) > PATH_BYTES_MAX || strstr(path, "PRIVATE KEY"))
        return error_set(ret_error, ST_BAD_ARGUMENT, "--sign needs the name of a file, and not the key; in bash, write <(printenv NAME)");
    if (fd < 0 && s.has_public_file) /* with only the public file, ssh-keygen uses the agent */
        return ST_OK;
    return error_set(ret_error, ST_IO, "--sign: cannot read %s: %s", path, strerror(errno));
}
