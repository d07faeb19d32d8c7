/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Users, groups and host names in a static program. Its glibc would load the NSS modules that the host's nsswitch.conf names, and those
 * of another glibc crash it. So it uses only the built-in modules, and asks the host's getent(1) for accounts that are not in the files,
 * such as those in LDAP. The linker's --wrap sends the program's calls here.
 */
#include <errno.h>
#include <grp.h>
#include <limits.h>
#include <nss.h>
#include <pwd.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "common/array.h"
#include "common/invariant.h"
#include "common/subprocess.h"

#define GETENT "/usr/bin/getent" /* not from PATH, which root may have inherited from a user */

__typeof__(getpwnam) __real_getpwnam, __wrap_getpwnam;
__typeof__(getpwuid) __real_getpwuid, __wrap_getpwuid;
__typeof__(getgrnam) __real_getgrnam, __wrap_getgrnam;
__typeof__(getgrouplist) __real_getgrouplist, __wrap_getgrouplist;
__typeof__(initgroups) __wrap_initgroups;

__attribute__((constructor)) static void use_built_in_modules(void)
{
    static const char *const databases[] = {"passwd", "group", "initgroups", "services", "protocols"};

    for (size_t i = 0; i < COUNT_OF(databases); i++)
        INVARIANT(__nss_configure_lookup(databases[i], "files") == 0);
    INVARIANT(__nss_configure_lookup("hosts", "files dns") == 0);
}

/* Returns the output, or NULL if the host has no getent, and so no NSS modules either. fgetpwent(3) cannot read from a pipe. */
static FILE *run_getent(const char *database, const char *key)
{
    /* musl's getent prints its usage when it is asked for initgroups. */
    struct subprocess p = {.argv = (const char *const[]){GETENT, database, key, NULL},
                           .streams = {SUBPROCESS_INHERIT, SUBPROCESS_CAPTURE, SUBPROCESS_DISCARD},
                           .limit_s = SUBPROCESS_BRIEF_S};
    struct buf text = {0};
    struct error error;
    FILE *output = NULL;

    if (*key != '-' && subprocess_run(&p, &text, &error) == ST_OK && (output = fmemopen(NULL, buf_len(&text) + 1, "w+"))) {
        fputs(buf_text(&text), output);
        rewind(output);
    }
    if (p.has_hung) /* the caller can only say that the account does not exist */
        fprintf(stderr, "%s: warning: %s\n", program_invocation_short_name, error.text);
    buf_fini(&text);
    return output;
}

/* getent takes such a key for an ID, not for a name. */
static bool is_number(const char *key)
{
    char *end;

    (void)strtoul(key, &end, 10);
    return !*end;
}

static struct passwd *getent_passwd(const char *key)
{
    FILE *output = run_getent("passwd", key);
    struct passwd *found;

    if (!output)
        return NULL;
    found = fgetpwent(output);
    fclose(output);
    return found;
}

struct passwd *__wrap_getpwnam(const char *name)
{
    struct passwd *found = __real_getpwnam(name);

    return found || is_number(name) ? found : getent_passwd(name);
}

struct passwd *__wrap_getpwuid(uid_t uid)
{
    struct passwd *found = __real_getpwuid(uid);
    char key[sizeof "4294967295"];

    snprintf(key, sizeof key, "%u", uid);
    return found ? found : getent_passwd(key);
}

struct group *__wrap_getgrnam(const char *name)
{
    struct group *found = __real_getgrnam(name);
    FILE *output = found || is_number(name) ? NULL : run_getent("group", name);

    if (!output)
        return found;
    found = fgetgrent(output);
    fclose(output);
    return found;
}

/* A local user can be in LDAP groups too, so getent comes first here. It prints the name, and then the IDs of the supplementary groups. */
int __wrap_getgrouplist(const char *user, gid_t group, gid_t *groups, int *count)
{
    FILE *output = run_getent("initgroups", user);
    int capacity = *count, found = 0;
    bool has_name = output;
    gid_t gid = group;

    for (const char *c = user; *c && has_name; c++)
        has_name = getc(output) == (unsigned char)*c;
    for (bool has_more = has_name; has_more; has_more = fscanf(output, "%u", &gid) == 1)
        if ((!found || gid != group) && found++ < capacity)
            groups[found - 1] = gid;
    if (output)
        fclose(output);
    if (!has_name)
        return __real_getgrouplist(user, group, groups, count);
    *count = found;
    return found <= capacity ? found : -1;
}

int __wrap_initgroups(const char *user, gid_t group)
{
    gid_t *groups = calloc(NGROUPS_MAX, sizeof *groups);
    int count = NGROUPS_MAX, result;

    if (!groups)
        return -1;
    result = setgroups(__wrap_getgrouplist(user, group, groups, &count) < 0 ? NGROUPS_MAX : (size_t)count, groups);
    free(groups);
    return result;
}
