/* SPDX-License-Identifier: Apache-2.0 */
#include "common/units.h"

#include <inttypes.h>
#include <stdio.h>
#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>
#include <time.h>

#include "common/array.h"
#include "common/clock.h"
#include "common/decimal.h"

#define FRACTION_SCALE_MAX 1e15 /* further digits are less than a nanosecond or a byte, in any unit */

/* whole + part / scale */
struct decimal {
    int64_t whole;
    double part, scale;
};

static bool is_digit(char c)
{
    return c >= '0' && c <= '9';
}

/* Parses digits with an optional fraction, and advances *text past them. */
static bool parse_decimal(const char **text, struct decimal *ret_number)
{
    struct decimal d = {.scale = 1};
    struct slice rest = slice_of_text(*text);
    struct slice whole_digits = decimal_cut_digits(&rest);
    size_t digits = whole_digits.len;
    const char *p = *text + digits;
    uint64_t whole = 0;

    if (digits && !decimal_parse(whole_digits, INT64_MAX, &whole))
        return false;
    d.whole = (int64_t)whole;
    if (*p == '.')
        for (p++; is_digit(*p); p++, digits++)
            if (d.scale < FRACTION_SCALE_MAX) {
                d.part = d.part * 10 + (*p - '0');
                d.scale *= 10;
            }
    *text = p;
    *ret_number = d;
    return digits > 0;
}

/* Adds number * unit to *sum. Returns false on overflow. */
static bool add_scaled(int64_t *sum, struct decimal number, int64_t unit)
{
    int64_t whole;

    return !__builtin_mul_overflow(number.whole, unit, &whole) && !__builtin_add_overflow(*sum, whole, sum) &&
           !__builtin_add_overflow(*sum, (int64_t)(number.part * ((double)unit / number.scale)), sum);
}

bool units_parse_integer(const char *text, int64_t *ret_number)
{
    char *end;
    long long number;

    errno = 0;
    number = strtoll(text, &end, 10);
    if (errno || end == text || *end)
        return false;
    *ret_number = number;
    return true;
}

/* Returns the bytes in a unit, or 0 if it is unknown. */
static int64_t size_unit(const char *name)
{
    static const char prefixes[] = "KMGT";
    int64_t binary = 1, decimal = 1;

    if (strcasecmp(name, "B") == 0)
        return 1;
    for (const char *prefix = prefixes; *prefix; prefix++) {
        binary *= 1024;
        decimal *= 1000;
        if (strncasecmp(name, prefix, 1) != 0)
            continue;
        if (strcasecmp(name + 1, "B") == 0)
            return decimal;
        return !name[1] || strcasecmp(name + 1, "i") == 0 || strcasecmp(name + 1, "iB") == 0 ? binary : 0;
    }
    return 0;
}

bool units_parse_size(const char *text, int64_t *ret_bytes)
{
    struct decimal number;
    int64_t bytes = 0, unit;

    if (units_parse_integer(text, ret_bytes))
        return true;
    if (!parse_decimal(&text, &number))
        return false;
    unit = size_unit(text + (*text == ' '));
    if (!unit || !add_scaled(&bytes, number, unit))
        return false;
    *ret_bytes = bytes;
    return true;
}

/* Returns the nanoseconds in a unit, or 0 if it is unknown. */
static int64_t duration_unit(const char *name, size_t len)
{
    static const struct {
        const char *name;
        int64_t ns;
    } units[] = {{"ns", 1},       {"us", 1000},         {"\u00b5s", 1000},      {"\u03bcs", 1000},       {"ms", NS_PER_MS},
                 {"s", NS_PER_S}, {"m", 60 * NS_PER_S}, {"h", 3600 * NS_PER_S}, {"d", 86400 * NS_PER_S}, {"w", 604800 * NS_PER_S}};

    for (size_t i = 0; i < COUNT_OF(units); i++)
        if (strlen(units[i].name) == len && memcmp(units[i].name, name, len) == 0)
            return units[i].ns;
    return 0;
}

bool units_parse_duration(const char *text, int64_t *ret_ns)
{
    bool is_negative = *text == '-';
    int64_t sum = 0;

    text += *text == '-' || *text == '+';
    if (strcmp(text, "0") == 0) {
        *ret_ns = 0;
        return true;
    }
    do {
        struct decimal number;
        int64_t unit;
        size_t len;
        if (!parse_decimal(&text, &number))
            return false;
        len = strcspn(text, ".0123456789");
        unit = duration_unit(text, len);
        if (!unit || !add_scaled(&sum, number, unit))
            return false;
        text += len;
    } while (*text);
    *ret_ns = is_negative ? -sum : sum;
    return true;
}

struct units_text units_format_size(uint64_t bytes)
{
    static const char prefixes[] = "KMGTPE";
    struct units_text t;
    double value = (double)bytes / 1024;
    size_t i = 0;

    for (; value >= 1023.95; i++) /* anything larger would be rounded to 1024.0 */
        value /= 1024;
    if (bytes < 1024)
        snprintf(t.text, sizeof t.text, "%u B", (unsigned)bytes);
    else
        snprintf(t.text, sizeof t.text, "%.1f %ciB", value, prefixes[i]);
    return t;
}

struct units_text units_format_seconds(int64_t seconds)
{
    static const unsigned lengths_s[] = {86400, 3600, 60, 1};
    static const char names[] = "dhms";
    struct units_text t;
    uint64_t total = seconds < 0 ? -(uint64_t)seconds : (uint64_t)seconds;
    size_t i = 0, len;

    while (lengths_s[i] > 1 && total < lengths_s[i])
        i++;
    len = (size_t)snprintf(t.text, sizeof t.text, "%s%" PRIu64 "%c", seconds < 0 ? "-" : "", total / lengths_s[i], names[i]);
    if (lengths_s[i] > 1 && total % lengths_s[i] >= lengths_s[i + 1])
        snprintf(t.text + len, sizeof t.text - len, "%u%c", (unsigned)(total % lengths_s[i]) / lengths_s[i + 1], names[i + 1]);
    return t;
}

struct units_text units_format_utc(int64_t unix_s)
{
    struct units_text t = {"an invalid date"};
    time_t seconds = (time_t)unix_s;
    struct tm fields;

    if (gmtime_r(&seconds, &fields))
        (void)strftime(t.text, sizeof t.text, "%Y-%m-%dT%H:%M:%SZ", &fields);
    return t;
}
