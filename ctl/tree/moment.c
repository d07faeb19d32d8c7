/* SPDX-License-Identifier: Apache-2.0 */
#include "ctl/tree/moment.h"

#include <stdio.h>
#include <string.h>
#include <time.h>

#include "common/array.h"
#include "common/clock.h"

#define SECONDS_MAX (INT64_MAX / NS_PER_S - 1)

static const struct {
    const char *text;
    bool has_seconds;
} formats[] = {
    {"%Y-%m-%dT%H:%M:%S", true}, {"%Y-%m-%d %H:%M:%S", true}, {"%H:%M:%S", true},
    {"%Y-%m-%dT%H:%M", false},   {"%Y-%m-%d %H:%M", false},   {"%H:%M", false},
    {"%Y-%m-%d", false},
};

/* mktime(3) and timegm(3) accept February 30, and return the fields of a day in March. */
static bool has_same_fields(const struct tm *a, const struct tm *b)
{
    if (a->tm_year != b->tm_year || a->tm_mon != b->tm_mon || a->tm_mday != b->tm_mday)
        return false;
    return a->tm_hour == b->tm_hour && a->tm_min == b->tm_min && a->tm_sec == b->tm_sec;
}

static enum moment_syntax convert_local(const struct tm *given, int64_t *ret_s)
{
    unsigned count = 0;

    for (int is_dst = 0; is_dst <= 1; is_dst++) {
        struct tm tm = *given;
        time_t seconds;

        tm.tm_isdst = is_dst;
        seconds = mktime(&tm);
        if (!has_same_fields(&tm, given) || (count && seconds == *ret_s))
            continue;
        if (!count++ || seconds < *ret_s)
            *ret_s = seconds;
    }
    if (!count)
        return MOMENT_SKIPPED;
    return count == 1 ? MOMENT_VALID : MOMENT_REPEATED;
}

/* `zone` is the text after the time. */
static enum moment_syntax convert(const struct tm *given, const char *zone, int64_t *ret_s)
{
    struct tm utc = *given, offset = {0};
    time_t seconds = timegm(&utc);
    const char *end = *zone ? strptime(zone, "%z", &offset) : zone;

    if (!end || *end || !has_same_fields(&utc, given))
        return MOMENT_INVALID;
    if (!*zone)
        return convert_local(given, ret_s);
    *ret_s = seconds - offset.tm_gmtoff;
    return MOMENT_VALID;
}

static enum moment_syntax parse_time(const char *text, time_t now_s, struct moment *ret_moment)
{
    for (size_t i = 0; i < COUNT_OF(formats); i++) {
        struct tm tm = {0};
        enum moment_syntax syntax;
        const char *rest;
        int64_t seconds = 0;

        localtime_r(&now_s, &tm);
        tm.tm_hour = tm.tm_min = tm.tm_sec = 0;
        rest = strptime(text, formats[i].text, &tm);
        syntax = rest ? convert(&tm, rest, &seconds) : MOMENT_INVALID;
        if (syntax == MOMENT_INVALID || seconds < 0 || seconds > SECONDS_MAX)
            continue;
        *ret_moment = (struct moment){seconds * NS_PER_S, seconds * NS_PER_S + (formats[i].has_seconds ? NS_PER_S - 1 : 0)};
        return syntax;
    }
    return MOMENT_INVALID;
}

enum moment_syntax moment_parse(const char *text, int64_t now_ns, struct moment *ret_moment)
{
    int64_t age_ns;

    if (!text[strspn(text, "0123456789")])
        return MOMENT_INVALID;
    if (!units_parse_duration(text, &age_ns) || age_ns < 0)
        return parse_time(text, (time_t)(now_ns / NS_PER_S), ret_moment);
    *ret_moment = (struct moment){now_ns - age_ns, now_ns - age_ns};
    return MOMENT_VALID;
}

struct units_text moment_format(int64_t time_ns)
{
    struct units_text result = {"-"};
    time_t seconds = (time_t)(time_ns / NS_PER_S);
    struct tm tm;

    if (time_ns && localtime_r(&seconds, &tm))
        strftime(result.text, sizeof result.text, "%Y-%m-%dT%H:%M:%S%z", &tm);
    return result;
}
