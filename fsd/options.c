/* SPDX-License-Identifier: Apache-2.0 */
/* The command line: one table of options. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/array.h"
#include "common/clock.h"
#include "common/log.h"
#include "common/mem.h"
#include "common/suggest.h"
#include "common/units.h"
#include "fsd/mount.h"

#define TIMEOUT_DEFAULT_NS (5 * NS_PER_S)
#define TIMEOUT_SECONDS_MAX 3600
#define STALENESS_SECONDS_MAX 1000000
#define WAIT_SECONDS_MAX 1000000
#define UMASK_DEFAULT 022
#define EXTRA_VARIABLE "RAFTFS_EXTRA_OPTIONS"

typedef enum status (*option_set_fn)(struct mount_conf *c, const char *value, struct error *ret_error);

static enum status set_prefix(struct mount_conf *c, const char *value, struct error *ret_error)
{
    (void)ret_error;
    c->fs.prefix = value;
    return ST_OK;
}

static enum status parse_seconds(const char *name, const char *value, int max, int64_t *ret_ns, struct error *ret_error)
{
    char *end = NULL;
    double seconds = strtod(value, &end);
    int64_t ns;

    if (*end && units_parse_duration(value, &ns))
        seconds = (double)ns / NS_PER_S;
    else if (end == value || *end)
        return error_set(ret_error, ST_BAD_ARGUMENT, "-o %s=%s: expected seconds, or a duration such as 500ms, 5m or 7d", name, value);
    if (!(seconds > 0) || seconds > max)
        return error_set(ret_error, ST_BAD_ARGUMENT, "-o %s=%s: must be more than 0 and at most %d seconds", name, value, max);
    *ret_ns = (int64_t)(seconds * NS_PER_S);
    return ST_OK;
}

static enum status set_timeout(struct mount_conf *c, const char *value, struct error *ret_error)
{
    c->fs.idle_timeout_ns = 0;
    return parse_seconds("timeout", value, TIMEOUT_SECONDS_MAX, &c->fs.timeout_ns, ret_error);
}

static enum status set_max_staleness(struct mount_conf *c, const char *value, struct error *ret_error)
{
    return parse_seconds("max_staleness", value, STALENESS_SECONDS_MAX, &c->fs.max_staleness_ns, ret_error);
}

static enum status set_commit(struct mount_conf *c, const char *value, struct error *ret_error)
{
    static const char *const names[] = {[COMMIT_AUTO] = "auto", [COMMIT_WRITE] = "write", [COMMIT_CLOSE] = "close"};

    for (unsigned i = 0; i < sizeof names / sizeof *names; i++)
        if (strcmp(value, names[i]) == 0) {
            c->fs.commit = (enum commit_mode)i;
            return ST_OK;
        }
    return error_set(ret_error, ST_BAD_ARGUMENT, "-o commit=%s: expected auto, write or close", value);
}

static enum status set_cacert(struct mount_conf *c, const char *value, struct error *ret_error)
{
    (void)ret_error;
    c->ca_file = value;
    return ST_OK;
}

static enum status set_cert(struct mount_conf *c, const char *value, struct error *ret_error)
{
    (void)ret_error;
    c->cert_file = value;
    return ST_OK;
}

static enum status set_key(struct mount_conf *c, const char *value, struct error *ret_error)
{
    (void)ret_error;
    c->key_file = value;
    return ST_OK;
}

static enum status set_skip_tls_verify(struct mount_conf *c, const char *value, struct error *ret_error)
{
    (void)value;
    (void)ret_error;
    c->skips_tls_verify = true;
    return ST_OK;
}

static enum status set_follow_members(struct mount_conf *c, const char *value, struct error *ret_error)
{
    (void)value;
    (void)ret_error;
    c->follows_members = true;
    return ST_OK;
}

static enum status set_user(struct mount_conf *c, const char *value, struct error *ret_error)
{
    (void)ret_error;
    c->identity.user = value;
    return ST_OK;
}

static enum status set_credentials(struct mount_conf *c, const char *value, struct error *ret_error)
{
    (void)ret_error;
    c->identity.credentials = value;
    return ST_OK;
}

static enum status set_keep(struct mount_conf *c, const char *value, struct error *ret_error)
{
    (void)ret_error;
    c->keep = value;
    return ST_OK;
}

static enum status set_wait(struct mount_conf *c, const char *value, struct error *ret_error)
{
    return parse_seconds("wait", value, WAIT_SECONDS_MAX, &c->wait_ns, ret_error);
}

static enum status parse_number(const char *name, const char *value, int base, unsigned long max, unsigned long *ret_number,
                                struct error *ret_error)
{
    char *end = NULL;
    unsigned long n = strtoul(value, &end, base);

    if (*value < '0' || *value > '9' || *end || n > max)
        return error_set(ret_error, ST_BAD_ARGUMENT,
                         base == 8 ? "-o %s=%s: expected an octal number up to %lo" : "-o %s=%s: expected a number up to %lu",
                         name, value, max);
    *ret_number = n;
    return ST_OK;
}

static enum status set_uid(struct mount_conf *c, const char *value, struct error *ret_error)
{
    unsigned long n = 0;
    enum status st = parse_number("uid", value, 10, UINT32_MAX - 1, &n, ret_error);

    c->fs.uid = (uid_t)n;
    c->fs.one_uid = true;
    return st;
}

static enum status set_gid(struct mount_conf *c, const char *value, struct error *ret_error)
{
    unsigned long n = 0;
    enum status st = parse_number("gid", value, 10, UINT32_MAX - 1, &n, ret_error);

    c->fs.gid = (gid_t)n;
    c->fs.one_gid = true;
    return st;
}

static enum status set_umask(struct mount_conf *c, const char *value, struct error *ret_error)
{
    unsigned long n = 0;
    enum status st = parse_number("umask", value, 8, 0777, &n, ret_error);

    c->fs.umask = c->fs.never |= (mode_t)n;
    return st;
}

static enum status set_inotify(struct mount_conf *c, const char *value, struct error *ret_error)
{
    (void)value;
    (void)ret_error;
    c->fs.inotify = true;
    return ST_OK;
}

static enum status set_views(struct mount_conf *c, const char *value, struct error *ret_error)
{
    (void)value;
    (void)ret_error;
    c->fs.views = true;
    return ST_OK;
}

static enum status set_batch_copies(struct mount_conf *c, const char *value, struct error *ret_error)
{
    (void)value;
    (void)ret_error;
    c->fs.batch_copies = true;
    return ST_OK;
}

static enum status set_private_views(struct mount_conf *c, const char *value, struct error *ret_error)
{
    (void)value;
    (void)ret_error;
    c->fs.private_views = true;
    return ST_OK;
}

enum option_kind {
    OPTION_VALUE,  /* NAME=VALUE, ours */
    OPTION_GUARD,  /* as OPTION_VALUE, but it protects, so repeated values add up */
    OPTION_FLAG,   /* NAME, ours */
    OPTION_KERNEL, /* a word for the kernel */
    OPTION_LABEL,  /* NAME=CONTEXT, for SELinux */
    OPTION_MOUNT,  /* a word of mount(8) and fstab(5) that the kernel does not get as it is */
};

static const struct option {
    const char *name;
    const char *value; /* what stands for it in the help */
    enum option_kind kind;
    option_set_fn set;
    const char *help; /* NULL: not listed. A new group starts with its title and a newline */
} options[] = {
    {"prefix", "PREFIX", OPTION_VALUE, set_prefix, "Contents\nMount the keys with this prefix. Default: /"},
    {"ro", NULL, OPTION_MOUNT, NULL, "Mount read-only."},
    {"remount", NULL, OPTION_MOUNT, NULL, "Change ro, noexec or noatime of a running mount."},
    {"commit", "MODE", OPTION_VALUE, set_commit, "When to commit written data: auto, write or close. Default: auto"},
    {"batch_copies", NULL, OPTION_FLAG, set_batch_copies, "Fewer commits for cp -a; some errors are delayed until close."},
    {"inotify", NULL, OPTION_FLAG, set_inotify, "Generate inotify events for changes by other clients too."},
    {"views", NULL, OPTION_FLAG, set_views, "List .status, .watch and the other views in the root directory."},
    {"timeout", "TIME", OPTION_VALUE, set_timeout, "Timeouts and outages\nDeadline for each call. Without it, a call fails after 5s without progress"},
    {"wait", "TIME", OPTION_VALUE, set_wait, "How long mounting waits for the store. Default: the timeout, or 5s"},
    {"follow_members", NULL, OPTION_FLAG, set_follow_members, "Use and follow the endpoints of this machine's cluster."},
    {"max_staleness", "TIME", OPTION_VALUE, set_max_staleness, "Fail plain reads that may be staler than this. Default: no limit"},
    {"keep", "DIR", OPTION_VALUE, set_keep, "Keep an offline cache in DIR, and serve it during outages"},
    {"cacert", "FILE", OPTION_VALUE, set_cacert, "TLS\nCA certificates to verify the store with. Default: the system's"},
    {"cert", "FILE", OPTION_VALUE, set_cert, "Client certificate"},
    {"key", "FILE", OPTION_VALUE, set_key, "Private key of the client certificate"},
    {"insecure_skip_tls_verify", NULL, OPTION_FLAG, set_skip_tls_verify, "Do not verify the store's certificate."},
    {"user", "NAME", OPTION_VALUE, set_user, "Authentication\nStore user. Default: the common name of the client certificate"},
    {"credentials", "FILE", OPTION_VALUE, set_credentials, "File with the password or a token, mode 0600"},
    {"allow_other", NULL, OPTION_KERNEL, NULL, "Local access\nAllow other local users. Implies default_permissions."},
    {"default_permissions", NULL, OPTION_KERNEL, NULL, "Enforce file modes."},
    {"private_views", NULL, OPTION_FLAG, set_private_views, "Restrict .leases, .revisions, .status and .watch to you and root."},
    {"uid", "N", OPTION_VALUE, set_uid, "Owner of all files. Default: the stored owner, or else you"},
    {"gid", "N", OPTION_VALUE, set_gid, "Group of all files. Default: the stored group, or else yours"},
    {"umask", "OCTAL", OPTION_GUARD, set_umask, "Mode bits to clear on all files. Default: 022, only where no mode is stored"},
    {"context", "CONTEXT", OPTION_LABEL, NULL, "SELinux\nLabel of all files, in double quotes if it has a comma. Default: the policy's"},
    {"fscontext", "CONTEXT", OPTION_LABEL, NULL, "Label of the file system itself. Default: the policy's"},
    {"defcontext", "CONTEXT", OPTION_LABEL, NULL, "Label of files that have none. Default: the policy's"},
    {"rootcontext", "CONTEXT", OPTION_LABEL, NULL, "Label of the root directory. Default: the policy's"},
    {"nodev", NULL, OPTION_KERNEL, NULL, NULL},
    {"nosuid", NULL, OPTION_KERNEL, NULL, NULL},
    {"noexec", NULL, OPTION_KERNEL, NULL, NULL},
    {"noatime", NULL, OPTION_KERNEL, NULL, NULL},
    {"rw", NULL, OPTION_MOUNT, NULL, NULL},
    {"dev", NULL, OPTION_MOUNT, NULL, NULL},
    {"suid", NULL, OPTION_MOUNT, NULL, NULL},
    {"exec", NULL, OPTION_MOUNT, NULL, NULL},
    {"atime", NULL, OPTION_MOUNT, NULL, NULL},
    {"relatime", NULL, OPTION_MOUNT, NULL, NULL},
    {"norelatime", NULL, OPTION_MOUNT, NULL, NULL},
    {"strictatime", NULL, OPTION_MOUNT, NULL, NULL},
    {"nostrictatime", NULL, OPTION_MOUNT, NULL, NULL},
    {"diratime", NULL, OPTION_MOUNT, NULL, NULL},
    {"nodiratime", NULL, OPTION_MOUNT, NULL, NULL},
    {"lazytime", NULL, OPTION_MOUNT, NULL, NULL},
    {"nolazytime", NULL, OPTION_MOUNT, NULL, NULL},
    {"async", NULL, OPTION_MOUNT, NULL, NULL},
    {"nouser", NULL, OPTION_MOUNT, NULL, NULL},
    {"users", NULL, OPTION_MOUNT, NULL, NULL},
    {"owner", NULL, OPTION_MOUNT, NULL, NULL},
    {"group", NULL, OPTION_MOUNT, NULL, NULL},
    {"defaults", NULL, OPTION_MOUNT, NULL, NULL},
    {"auto", NULL, OPTION_MOUNT, NULL, NULL},
    {"noauto", NULL, OPTION_MOUNT, NULL, NULL},
    {"nofail", NULL, OPTION_MOUNT, NULL, NULL},
    {"_netdev", NULL, OPTION_MOUNT, NULL, NULL},
};
#define OPTION_COUNT (sizeof options / sizeof *options)
_Static_assert(OPTION_COUNT <= MOUNT_OPTIONS_MAX, "struct mount_conf has a value for each option");

static enum status add_kernel_option(struct mount_conf *c, const char *name, struct error *ret_error)
{
    size_t len = strlen(c->kernel_options);
    /* Others are let in only past mode bits: nobody else checks them. */
    const char *more = strcmp(name, "allow_other") == 0 ? ",default_permissions" : "";
    int n = snprintf(c->kernel_options + len, sizeof c->kernel_options - len, ",%s%s", name, more);

    if (n < 0 || (size_t)n >= sizeof c->kernel_options - len)
        return error_set(ret_error, ST_BAD_ARGUMENT, "too many mount options; remove the repeated ones");
    c->fs.kernel_checks = c->fs.kernel_checks || *more || strcmp(name, "default_permissions") == 0;
    return ST_OK;
}

void mount_escape_option(struct slice value, struct buf *out)
{
    for (size_t i = 0; i < value.len; i++) {
        if (value.data[i] == ',' || value.data[i] == '\\')
            buf_append_byte(out, '\\');
        buf_append_byte(out, value.data[i]);
    }
}

/* libfuse splits at every comma that has no backslash before it, and the kernel at every comma outside of quotes. */
static enum status add_label(struct mount_conf *c, const char *name, const char *value, struct error *ret_error)
{
    size_t used = strlen(c->kernel_options), len = strlen(value);
    bool is_quoted = len >= 2 && value[0] == '"' && value[len - 1] == '"';
    struct slice label = is_quoted ? slice_of(value + 1, len - 2) : slice_of(value, len);
    struct buf option = {0};
    enum status st = ST_OK;

    if (!label.len || memchr(label.data, '"', label.len) || memchr(label.data, '\\', label.len))
        return error_set(ret_error, ST_BAD_ARGUMENT, "-o %s=%s: expected a context such as \"system_u:object_r:etc_t:s0\"", name, value);
    buf_printf(&option, ",%s=\"", name);
    mount_escape_option(label, &option);
    buf_append_byte(&option, '"');
    if (buf_len(&option) >= sizeof c->kernel_options - used)
        st = error_set(ret_error, ST_BAD_ARGUMENT, "-o %s: the options for the kernel exceed %zu bytes; write categories as ranges", name,
                       sizeof c->kernel_options - 1);
    else
        memcpy(c->kernel_options + used, buf_text(&option), buf_len(&option) + 1);
    c->has_labels = true;
    buf_fini(&option);
    return st;
}

static const struct option *find_option(struct slice name)
{
    for (size_t i = 0; i < OPTION_COUNT; i++)
        if (slice_is(name, options[i].name))
            return &options[i];
    return NULL;
}

static void note_value(struct mount_conf *c, size_t row, const char *value)
{
    c->is_overridden[row] |= options[row].kind == OPTION_VALUE && c->values[row] && strcmp(c->values[row], value) != 0;
    c->values[row] = value;
}

bool mount_has_option(const struct mount_conf *c, const char *name)
{
    return c->values[find_option(slice_of_text(name)) - options];
}

void mount_list_fixed_options(const struct mount_conf *c, struct buf *out)
{
    for (const struct option *o = options; o < options + OPTION_COUNT; o++) {
        const char *value = c->values[o - options];
        if (value && o->kind == OPTION_LABEL && *value != '"')
            buf_printf(out, "%s=\"%s\"%c", o->name, value, 0);
        else if (value && o->value)
            buf_printf(out, "%s=%s%c", o->name, value, 0);
        else if (value && (o->kind == OPTION_FLAG || strcmp(o->name, "allow_other") == 0))
            buf_printf(out, "%s%c", o->name, 0);
    }
    if (c->fs.kernel_checks)
        buf_printf(out, "default_permissions%c", 0);
}

void mount_warn_of_repeats(const struct mount_conf *c)
{
    for (size_t i = 0; i < OPTION_COUNT; i++)
        if (c->is_overridden[i])
            log_warning("mount.repeated_option", "-o %s is given more than once, and only its last value is used; remove the others",
                        options[i].name);
}

static enum status set_option(struct mount_conf *c, char *word, struct error *ret_error)
{
    char *value = strchr(word, '=');
    struct suggestion s = {.typed = slice_of(word, strcspn(word, "="))};
    const struct option *o = find_option(s.typed);

    if (value)
        *value++ = 0;
    if (strncmp(word, "x-", 2) == 0 || strncmp(word, "X-", 2) == 0 || strcmp(word, "comment") == 0)
        return ST_OK; /* fstab(5): for others */
    if (strcmp(word, "user_id") == 0 || strcmp(word, "group_id") == 0 || strcmp(word, "seclabel") == 0) {
        c->listed_option = word;
        return ST_OK;
    }
    if (o) {
        if ((o->kind == OPTION_VALUE || o->kind == OPTION_GUARD || o->kind == OPTION_LABEL) != (value != NULL))
            return error_set(ret_error, ST_BAD_ARGUMENT, value ? "-o %s takes no value" : "-o %s needs a value", word);
        note_value(c, (size_t)(o - options), value ? value : "");
        if (o->kind == OPTION_KERNEL)
            return add_kernel_option(c, word, ret_error);
        if (o->kind == OPTION_LABEL)
            return add_label(c, word, value, ret_error);
        return o->set ? o->set(c, value, ret_error) : ST_OK;
    }
    if (c->has_labels && word[0] == 'c' && word[1] >= '0' && word[1] <= '9') /* a category, whose quotes the shell has removed */
        return error_set(ret_error, ST_BAD_ARGUMENT, "unknown option -o %s; quote a context that has commas: -o 'context=\"...\"'", word);
    for (size_t i = 0; i < OPTION_COUNT; i++)
        suggestion_consider(&s, options[i].name);
    if (s.name)
        return error_set(ret_error, ST_BAD_ARGUMENT, "unknown option -o %s; did you mean -o %s? (--help lists the options)", word, s.name);
    return error_set(ret_error, ST_BAD_ARGUMENT, "unknown option -o %s (--help lists the options)", word);
}

/* Returns the length of the first option. Quotes protect commas only in a context; in a prefix or a path they are ordinary characters. */
static size_t measure_option(const char *list)
{
    size_t len = strcspn(list, "=,");
    const struct option *o = find_option(slice_of(list, len));

    if (o && o->kind == OPTION_LABEL && list[len] == '=' && list[len + 1] == '"')
        len += 2 + strcspn(list + len + 2, "\"");
    return len + strcspn(list + len, ",");
}

static enum status set_options(struct mount_conf *c, char *list, struct error *ret_error)
{
    enum status st = ST_OK;

    while (st == ST_OK && *list) {
        char *word = list;
        list += measure_option(list);
        if (*list)
            *list++ = 0;
        if (*word)
            st = set_option(c, word, ret_error);
    }
    return st;
}

/* Adds the options of the environment: a drop-in of a mount unit can replace Options=, but not add to it. */
static enum status finish_options(struct mount_conf *c, struct error *ret_error)
{
    const char *extra = getenv(EXTRA_VARIABLE);
    struct error why;

    c->extra_options = extra ? mem_text(extra) : NULL;
    if (extra && set_options(c, c->extra_options, &why) != ST_OK)
        return error_set(ret_error, ST_BAD_ARGUMENT, EXTRA_VARIABLE ": %s", why.text);
    if (c->listed_option && !mount_has_option(c, "remount"))
        return error_set(ret_error, ST_BAD_ARGUMENT, "unknown option -o %s (--help lists the options)", c->listed_option);
    c->fs.read_only = mount_has_option(c, "ro");
    return ST_OK;
}

static enum status take_word(struct mount_conf *c, const char *word, struct error *ret_error)
{
    if (c->source)
        return error_set(ret_error, ST_BAD_ARGUMENT,
                         "unexpected argument \"%s\": give one SOURCE and one DIR, with commas between endpoints", word);
    c->source = c->dir;
    c->dir = word;
    return ST_OK;
}

/* As in etcdctl, a TLS option turns TLS on for endpoints without a scheme. */
static enum status parse_endpoints(struct mount_conf *c, struct error *ret_error)
{
    bool implies_tls = !strstr(c->source, "://") && (c->ca_file || c->cert_file || c->key_file || c->skips_tls_verify);
    enum status st = url_parse_list(c->source, c->endpoints, ENDPOINTS_MAX, &c->endpoint_count, ret_error);

    for (unsigned i = 0; st == ST_OK && implies_tls && i < c->endpoint_count; i++)
        c->endpoints[i].tls = true;
    return st;
}

static bool names_endpoints(const char *source)
{
    struct url urls[ENDPOINTS_MAX];
    unsigned count;
    struct error ignored;

    return url_parse_list(source, urls, ENDPOINTS_MAX, &count, &ignored) == ST_OK;
}

/* An endpoint that has a slash has a colon before it, after its scheme. A file in the working directory must not replace a cluster. */
static bool names_backup(const char *source)
{
    struct stat s;

    if (source[strcspn(source, "/:")] == '/')
        return true;
    return !names_endpoints(source) && stat(source, &s) == 0 && S_ISREG(s.st_mode);
}

/* The backup's users do not apply, so nothing would keep other local users from its secrets. */
static enum status take_backup(struct mount_conf *c, struct error *ret_error)
{
    static const char *const refused[] = {"allow_other", "keep", "inotify", "follow_members"};

    for (size_t i = 0; i < COUNT_OF(refused); i++)
        if (mount_has_option(c, refused[i]))
            return error_set(ret_error, ST_BAD_ARGUMENT, "%s: the mount of a backup is private and never changes; remove -o %s", c->source,
                             refused[i]);
    c->is_backup = true;
    c->fs.read_only |= !mount_has_option(c, "remount"); /* the running mount refuses rw */
    return ST_OK;
}

enum status mount_parse(struct mount_conf *c, int argc, char **argv, struct error *ret_error)
{
    enum status st = ST_OK;
    bool options_ended = false;

    *c = (struct mount_conf){.fs = {.prefix = "/",
                                    .timeout_ns = TIMEOUT_DEFAULT_NS,
                                    .idle_timeout_ns = TIMEOUT_DEFAULT_NS,
                                    .uid = getuid(),
                                    .gid = getgid(),
                                    .umask = UMASK_DEFAULT}};
    for (int i = 1; st == ST_OK && i < argc; i++) {
        if (options_ended || argv[i][0] != '-' || !argv[i][1])
            st = take_word(c, argv[i], ret_error);
        else if (strcmp(argv[i], "--") == 0)
            options_ended = true;
        else if (strcmp(argv[i], "-f") == 0)
            c->foreground = true;
        else if (strcmp(argv[i], "-h") == 0 || strcmp(argv[i], "--help") == 0)
            c->help = true;
        else if (strcmp(argv[i], "-V") == 0 || strcmp(argv[i], "--version") == 0)
            c->version = true;
        else if (strcmp(argv[i], "--unprotect") == 0)
            c->unprotect = true;
        else if (strcmp(argv[i], "-o") == 0 && i + 1 < argc)
            st = set_options(c, argv[++i], ret_error);
        else if (strncmp(argv[i], "-o", 2) == 0 && argv[i][2])
            st = set_options(c, argv[i] + 2, ret_error);
        else if (strcmp(argv[i], "-o") == 0)
            st = error_set(ret_error, ST_BAD_ARGUMENT, "-o needs a list of options");
        else
            st = error_set(ret_error, ST_BAD_ARGUMENT, "unknown option %s (--help lists the options)", argv[i]);
    }
    if (st != ST_OK || c->help || c->version)
        return st;
    if (!c->dir || (!c->source && strstr(c->dir, "://"))) /* a SOURCE alone */
        return error_set(ret_error, ST_BAD_ARGUMENT, "the mount point is missing; usage: raftfs [-f] [-o OPTION,...] [SOURCE] DIR");
    if (c->unprotect && c->source)
        return error_set(ret_error, ST_BAD_ARGUMENT, "--unprotect takes no SOURCE; usage: raftfs --unprotect DIR");
    if (finish_options(c, ret_error) != ST_OK)
        return ST_BAD_ARGUMENT;
    if (!c->source || strcmp(c->source, "none") == 0)
        return ST_OK;
    if (!c->source[strspn(c->source, ", ")])
        return error_set(ret_error, ST_BAD_ARGUMENT, "SOURCE is empty: give the endpoints of a store, or none for your private store");
    return names_backup(c->source) ? take_backup(c, ret_error) : parse_endpoints(c, ret_error);
}

void mount_print_help(void)
{
    printf("usage: raftfs [-f] [-o OPTION,...] [SOURCE] DIR\n"
           "Mount the keys of raftd or etcd as files on DIR.\n\n"
           "SOURCE is a comma-separated list of endpoints: http://HOST:PORT, https://HOST:PORT, unix:///PATH or unixs:///PATH.\n"
           "If SOURCE is omitted or is \"none\", raftfs mounts your private store, and starts it if necessary.\n"
           "If SOURCE is the path of a backup, raftfs mounts that read-only, for you alone.\n"
           "TIME is a number of seconds, or a duration such as 500ms, 5m or 7d.\n\n"
           "General:\n"
           "  -f                           Stay in the foreground, and log to standard error.\n"
           "  --unprotect                  Do not mount, but make DIR writable again after a mount with -o wait.\n"
           "  -h, --help                   Print this help.\n"
           "  -V, --version                Print the version.\n");
    for (const struct option *o = options; o < options + OPTION_COUNT && o->help; o++) {
        const char *title_end = strchr(o->help, '\n');
        char word[40];
        if (title_end)
            printf("\n%.*s:\n", (int)(title_end - o->help), o->help);
        snprintf(word, sizeof word, "%s%s%s", o->name, o->value ? "=" : "", o->value ? o->value : "");
        printf("  -o %-25s %s\n", word, title_end ? title_end + 1 : o->help);
    }
    printf("\nAfter a failed call, DIR/.status/last_error has the cause. raftfs(8) is the full reference.\n");
}
