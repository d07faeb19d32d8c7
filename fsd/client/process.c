/* SPDX-License-Identifier: Apache-2.0 */
#include "fsd/client/process.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <stdio.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

#include "common/cleanup.h"
#include "common/clock.h"

/* Returns NULL if the process has exited. */
static FILE *open_info(int32_t pid, const char *name)
{
    char path[40];

    snprintf(path, sizeof path, "/proc/%d/%s", (int)pid, name);
    return fopen(path, "re");
}

bool process_find(int32_t pid, int32_t *ret_process, int32_t *ret_parent)
{
    FILE *file = open_info(pid, "status");
    char line[128];
    int found = 0;

    if (!file)
        return false;
    while (found < 2 && fgets(line, sizeof line, file))
        found += sscanf(line, "Tgid: %d", ret_process) == 1 || sscanf(line, "PPid: %d", ret_parent) == 1;
    fclose(file);
    return found == 2;
}

int32_t process_of_thread(int32_t pid)
{
    int32_t process = 0, parent;

    return pid > 0 && process_find(pid, &process, &parent) ? process : 0;
}

int32_t process_group(int32_t pid)
{
    pid_t group = pid > 0 ? getpgid(pid) : 0;

    return group > 0 ? group : 0;
}

struct process_name process_name(int32_t process)
{
    FILE *file = open_info(process, "comm");
    struct process_name name = {""};

    if (!file)
        return name;
    if (fgets(name.text, sizeof name.text, file))
        name.text[strcspn(name.text, "\n")] = 0;
    fclose(file);
    return name;
}

static bool maps_user(int32_t pid, uint32_t uid)
{
    FILE *file = open_info(pid, "uid_map");
    unsigned first, count;
    bool is_mapped = false;

    if (!file)
        return errno == ENOENT; /* a kernel without user namespaces */
    while (!is_mapped && fscanf(file, "%*u %u %u", &first, &count) == 2)
        is_mapped = uid >= first && uid - first < count;
    fclose(file);
    return is_mapped;
}

bool process_has_capability(int32_t pid, unsigned capability, uint32_t owner)
{
    FILE *file = maps_user(pid, owner) ? open_info(pid, "status") : NULL;
    unsigned long long effective = 0;
    char line[128];

    if (!file)
        return false;
    while (fgets(line, sizeof line, file) && sscanf(line, "CapEff: %llx", &effective) != 1)
        continue;
    fclose(file);
    return effective >> capability & 1;
}

#define PF_EXITING 4u /* from the kernel's sched.h */

#define STAT_FLAGS 9u /* the numbers of fields in proc(5) */
#define STAT_START 22u

/* Reads a numeric field of /proc/PID/stat that follows the command name. Returns false if the process has exited. */
static bool read_stat(int32_t pid, unsigned field, unsigned long long *ret_value)
{
    FILE *file = open_info(pid, "stat");
    char line[512] = "";
    const char *at;

    if (!file)
        return false;
    at = fgets(line, sizeof line, file) ? strrchr(line, ')') : NULL;
    fclose(file);
    for (unsigned n = 2; at && n < field; n++)
        at = strchr(at + 1, ' ');
    return at && sscanf(at, "%llu", ret_value) == 1;
}

/* Returns whether the process is exiting, and only closing its files. */
static bool is_exiting(int32_t pid)
{
    unsigned long long flags;

    return !read_stat(pid, STAT_FLAGS, &flags) || flags & PF_EXITING;
}

int64_t process_age_ns(int32_t pid)
{
    unsigned long long start_ticks;
    struct timespec now;
    int64_t age_ns;

    if (!read_stat(pid, STAT_START, &start_ticks) || clock_gettime(CLOCK_BOOTTIME, &now) < 0)
        return 0;
    age_ns = now.tv_sec * NS_PER_S + now.tv_nsec - (int64_t)start_ticks * (NS_PER_S / sysconf(_SC_CLK_TCK));
    return age_ns > 0 ? age_ns : 0;
}

static uint64_t bit_of(int signal)
{
    return 1ull << (signal - 1);
}

bool process_is_interrupted(int32_t pid)
{
    const uint64_t harmless = bit_of(SIGCHLD) | bit_of(SIGCONT) | bit_of(SIGURG) | bit_of(SIGWINCH);
    unsigned long long own = 0, shared = 0, blocked = 0, pending;
    FILE *file = open_info(pid, "status");
    char line[128];
    int found = 0;

    if (!file)
        return true;
    while (found < 3 && fgets(line, sizeof line, file))
        found += sscanf(line, "SigPnd: %llx", &own) == 1 || sscanf(line, "ShdPnd: %llx", &shared) == 1 ||
                 sscanf(line, "SigBlk: %llx", &blocked) == 1;
    fclose(file);
    pending = (own | shared) & ~blocked;
    return !pending || (pending & ~harmless) || is_exiting(pid);
}

/* Returns a descriptor's inode number from fdinfo (proc(5)), or 0 if it is not a file. */
static uint64_t read_number(int fds, int infos, const char *name)
{
    char text[160] = "", first;
    const char *at;
    unsigned long long number = 0;
    CLEANUP(close_cleanup) int fd = -1;

    if (readlinkat(fds, name, &first, 1) != 1 || first != '/') /* a socket or a pipe, as most are */
        return 0;
    fd = openat(infos, name, O_RDONLY | O_CLOEXEC);
    if (fd < 0 || read(fd, text, sizeof text - 1) <= 0)
        return 0;
    at = strstr(text, "\nino:");
    if (at)
        sscanf(at, " ino: %llu", &number);
    return number;
}

size_t process_list_files(int32_t process, uint64_t ret_numbers[DESCRIPTORS_MAX])
{
    char path[40];
    size_t count = 0;
    DIR *fds;
    CLEANUP(close_cleanup) int infos = -1;

    snprintf(path, sizeof path, "/proc/%d/fd", (int)process);
    fds = opendir(path);
    if (!fds)
        return 0;
    snprintf(path, sizeof path, "/proc/%d/fdinfo", (int)process);
    infos = open(path, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    for (unsigned seen = 0; infos >= 0 && seen < DESCRIPTORS_MAX; seen++) {
        const struct dirent *entry = readdir(fds);
        if (!entry)
            break;
        ret_numbers[count] = read_number(dirfd(fds), infos, entry->d_name);
        count += ret_numbers[count] != 0;
    }
    closedir(fds);
    return count;
}
