/* SPDX-License-Identifier: Apache-2.0 */
#include "raftd/config/conf_file.h"

#include <ctype.h>
#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>
#include <sys/param.h>
#include <unistd.h>
#include <yaml.h>

#include "common/array.h"
#include "common/cleanup.h"
#include "common/clock.h"
#include "common/escape.h"
#include "common/file.h"
#include "common/mem.h"
#include "common/text_file.h"
#include "common/units.h"
#include "raftd/config/conf.h"
#include "raftd/config/conf_keys.h"

#define NO_BREAK_SPACE "\xc2\xa0" /* comes with text that is copied from a web page */
#define NUMBER_BYTES_MAX 40
#define SHOWN_KEY_BYTES_MAX 80
#define EXACT_DOUBLE_MAX 0x1p53

struct reader {
    struct conf_file *file;
    const char *name;
    yaml_document_t document;
    unsigned visits; /* keys and merged mappings so far */
    struct error *error;
};

#define FAIL(r, line, format, ...) error_set((r)->error, ST_BAD_ARGUMENT, "%s:%zu: " format, (r)->name, (size_t)(line), ##__VA_ARGS__)

#define WARN(r, line, ...) buf_printf(append_source((r)->name, line, &(r)->file->warnings), __VA_ARGS__)

static struct buf *append_source(const char *name, size_t line, struct buf *out)
{
    escape_name(slice_of_text(name), out);
    buf_printf(out, ":%zu: ", line);
    return out;
}

static size_t line_of(const yaml_node_t *node)
{
    return node->start_mark.line + 1;
}

static const char *text_of(const yaml_node_t *scalar)
{
    return (const char *)scalar->data.scalar.value;
}

static bool is_text(const yaml_node_t *node)
{
    return node->type == YAML_SCALAR_NODE && strlen(text_of(node)) == node->data.scalar.length;
}

static bool is_null(const yaml_node_t *node)
{
    if (!is_text(node))
        return false;
    if (!*text_of(node))
        return true;
    if (node->data.scalar.style != YAML_PLAIN_SCALAR_STYLE)
        return false;
    return strcmp(text_of(node), "~") == 0 || strcasecmp(text_of(node), "null") == 0;
}

/* ---- values ---- */

static enum status append_scalar(struct reader *r, const yaml_node_t *key, const yaml_node_t *node, struct buf *out)
{
    if (!is_text(node))
        return FAIL(r, line_of(node), "%s: expected a value or a list of values; check the indentation and the quotes", text_of(key));
    if (is_null(node))
        return ST_OK;
    if (buf_len(out))
        buf_append_byte(out, ',');
    buf_append_slice(out, slice_trim(slice_of_text(text_of(node))));
    return buf_len(out) > CONF_FILE_BYTES_MAX ? FAIL(r, line_of(key), "%s: the list is too long", text_of(key)) : ST_OK;
}

/* Joins a list with commas. */
static enum status append_value(struct reader *r, const yaml_node_t *key, const yaml_node_t *node, struct buf *out)
{
    if (node->type != YAML_SEQUENCE_NODE)
        return append_scalar(r, key, node, out);
    for (const yaml_node_item_t *item = node->data.sequence.items.start; item < node->data.sequence.items.top; item++)
        RETURN_IF_ERROR(append_scalar(r, key, yaml_document_get_node(&r->document, *item), out));
    return ST_OK;
}

/* Rewrites the booleans of YAML 1.1, which etcd accepts. */
static void normalize_bool(struct buf *value)
{
    static const char *const words[] = {"no", "yes", "n", "y", "off", "on"};

    for (size_t i = 0; i < COUNT_OF(words); i++) {
        if (strcasecmp(buf_text(value), words[i]) == 0) {
            buf_clear(value);
            buf_append_text(value, i % 2 ? "true" : "false");
        }
    }
}

/* Returns the base that a prefix such as 0x selects, or 10. */
static int base_of(const char *digits)
{
    int letter = digits[0] == '0' ? tolower((unsigned char)digits[1]) : 0;

    if (letter == 'x')
        return 16;
    if (letter == 'o')
        return 8;
    return letter == 'b' ? 2 : 10;
}

static bool is_exact_integer(double number)
{
    return number >= -EXACT_DOUBLE_MAX && number <= EXACT_DOUBLE_MAX && number == (double)(int64_t)number;
}

/* Rewrites whole numbers such as 10_000, 0x400, or the 8.589934592e+09 that templates produce, as plain digits. */
static void normalize_number(struct buf *value)
{
    const char *text = buf_text(value);
    char digits[NUMBER_BYTES_MAX + 1] = {0}, *end;
    size_t len = 0;
    unsigned long long whole;
    double number;

    if (buf_len(value) > NUMBER_BYTES_MAX)
        return;
    for (; *text; text++)
        if (*text != '_')
            digits[len++] = *text;
    whole = strtoull(digits + (base_of(digits) == 10 || len == 2 ? 0 : 2), &end, base_of(digits));
    if (len && !*end && !strchr(digits, '-')) {
        buf_clear(value);
        buf_printf(value, "%llu", MIN(whole, INT64_MAX));
        return;
    }
    number = strtod(digits, &end);
    if (!len || *end || !is_exact_integer(number))
        return;
    buf_clear(value);
    buf_printf(value, "%lld", (long long)number);
}

static void normalize(const struct option_row *row, struct buf *value)
{
    int64_t number;

    if (row->kind == OPTION_BOOL || row->kind == OPTION_IDLE_BOOL || row->kind == OPTION_REFUSED_BOOL)
        normalize_bool(value);
    else if (!options_is_text(row))
        normalize_number(value);
    if (row->kind == OPTION_DURATION && units_parse_integer(buf_text(value), &number))
        buf_append_text(value, "ns");
    if (strcmp(row->name, "proxy") == 0 && strcmp(buf_text(value), "false") == 0) /* a YAML tool has rewritten the word off */
        buf_clear(value);
}

static bool is_unsupported_cost(int64_t cost)
{
    return cost > 0 && (cost < BCRYPT_COST_MIN || cost > BCRYPT_COST_MAX);
}

/* Replaces a number that etcd accepts but that is outside of the option's range. */
static void fit_range(struct reader *r, const struct option_row *row, size_t line, struct buf *value)
{
    static const char *const unbounded[] = {
        "auth-token-ttl",           "max-learners",  "max-request-bytes", "max-txn-ops", "self-signed-cert-validity",
        "snapshot-catchup-entries", "snapshot-count"};
    int64_t number, fitted;

    if (!(row->kind == OPTION_DURATION ? units_parse_duration : units_parse_integer)(buf_text(value), &number))
        return;
    fitted = number;
    if (row->kind == OPTION_DURATION && !row->min)
        fitted = number < 0 ? 0 : MIN(number, row->max);
    for (size_t i = 0; i < COUNT_OF(unbounded); i++)
        if (strcmp(row->name, unbounded[i]) == 0 && number > row->max)
            fitted = row->max;
    if (strcmp(row->name, "bcrypt-cost") == 0 && is_unsupported_cost(number))
        fitted = BCRYPT_COST;
    if (fitted == number)
        return;
    buf_clear(value);
    buf_printf(value, "%lld%s", (long long)fitted, row->kind == OPTION_DURATION ? "ns" : "");
    WARN(r, line, "--%s is out of range; using %s\n", row->name, buf_text(value));
}

/* ---- mappings ---- */

struct entry {
    const yaml_node_t *key, *value;
    char *name; /* in lower case, because etcd ignores the case of keys */
    bool is_merged;
};

/* The entries of a mapping, including those of its merge keys. As in etcd, the last one with a name counts. */
struct entries {
    struct entry *list;
    size_t count, cap;
};

static enum status collect(struct reader *r, const yaml_node_t *node, unsigned depth, struct entries *out);

static enum status collect_pair(struct reader *r, const yaml_node_pair_t *pair, unsigned depth, struct entries *out)
{
    struct entry e = {.key = yaml_document_get_node(&r->document, pair->key),
                      .value = yaml_document_get_node(&r->document, pair->value),
                      .is_merged = depth > 0};

    if (!is_text(e.key))
        return FAIL(r, line_of(e.key), "a key must be the name of an option");
    if (strcmp(text_of(e.key), "<<") == 0)
        return collect(r, e.value, depth + 1, out);
    if (++r->visits > CONF_FILE_KEYS_MAX)
        return FAIL(r, line_of(e.key), "the file has more than %u keys; remove the unused ones", CONF_FILE_KEYS_MAX);
    e.name = mem_text(text_of(e.key));
    for (char *c = e.name; *c; c++)
        *c = (char)tolower((unsigned char)*c);
    out->list = mem_grow(out->list, &out->cap, out->count + 1, sizeof *out->list);
    out->list[out->count++] = e;
    return ST_OK;
}

/* `depth` counts the merges that lead to the node. In a list of merged mappings, the first one has priority. */
static enum status collect(struct reader *r, const yaml_node_t *node, unsigned depth, struct entries *out)
{
    if (depth > CONF_FILE_DEPTH_MAX || ++r->visits > CONF_FILE_KEYS_MAX)
        return FAIL(r, line_of(node), "the merge keys (<<) form a cycle or expand too far; write the settings out");
    if (node->type == YAML_MAPPING_NODE)
        for (const yaml_node_pair_t *pair = node->data.mapping.pairs.start; pair < node->data.mapping.pairs.top; pair++)
            RETURN_IF_ERROR(collect_pair(r, pair, depth, out));
    else if (node->type == YAML_SEQUENCE_NODE && depth)
        for (const yaml_node_item_t *item = node->data.sequence.items.top; item > node->data.sequence.items.start; item--)
            RETURN_IF_ERROR(collect(r, yaml_document_get_node(&r->document, item[-1]), depth + 1, out));
    else if (!is_null(node))
        return FAIL(r, line_of(node), "expected lines of the form \"key: value\", with a space after the colon");
    return ST_OK;
}

/* `winner` is the entry that replaces this one, or NULL if the key is unknown. */
static void warn_ignored(struct reader *r, enum conf_section section, const struct entry *e, const struct entry *winner)
{
    struct buf *out = &r->file->warnings;

    WARN(r, line_of(e->key), "the key ");
    escape_name(slice_of(text_of(e->key), strnlen(text_of(e->key), SHOWN_KEY_BYTES_MAX)), out);
    buf_append_text(out, " is ignored: ");
    if (winner) {
        buf_printf(out, "line %zu replaces it; keep only one of them.", line_of(winner->key));
        conf_key_append_risk(section, e->name, "Unless that line does the same", out);
    } else {
        conf_key_explain(section, e->name, out);
    }
    buf_append_byte(out, '\n');
}

/* Two different keys can set one option. The one that etcd reads has priority, unless it has no value. */
static void add_setting(struct reader *r, struct conf_setting added, bool has_priority)
{
    struct conf_file *f = r->file;

    for (size_t i = 0; i < f->count; i++) {
        struct conf_setting *kept = &f->settings[i], dropped = added;

        if (kept->row != added.row)
            continue;
        if (!*kept->value || (has_priority && *added.value)) {
            dropped = *kept;
            *kept = added;
        }
        WARN(r, dropped.line, "the key is ignored: line %zu also sets --%s; keep only one of them.", kept->line, kept->row->name);
        conf_key_append_risk(SECTION_TOP, kept->row->name, "Unless that line does the same", &f->warnings);
        buf_append_byte(&f->warnings, '\n');
        free(dropped.value);
        return;
    }
    f->settings = mem_grow(f->settings, &f->cap, f->count + 1, sizeof *f->settings);
    f->settings[f->count++] = added;
}

/* Returns whether the option only describes the connection to a discovery service. Asking for such a service is still an error. */
static bool is_discovery_detail(const struct option_row *row)
{
    if (row->kind < OPTION_REFUSED || !slice_has_prefix(slice_of_text(row->name), slice_of_text("discovery-")))
        return false;
    return strcmp(row->name, "discovery-token") != 0 && strcmp(row->name, "discovery-endpoints") != 0;
}

static enum status read_setting(struct reader *r, enum conf_section section, const struct entry *e, const struct option_row *row)
{
    const char *usual_section = section == SECTION_TOP ? conf_key_tls_section(row) : NULL;
    size_t line = line_of(e->key);
    CLEANUP(buf_fini) struct buf value = {0};

    if (row->kind == OPTION_IDLE || row->kind == OPTION_IDLE_BOOL) /* any value causes the same warning */
        buf_append_text(&value, is_null(e->value) ? "" : "true");
    else if (is_discovery_detail(row) && !is_null(e->value))
        WARN(r, line, "--%s is ignored: %s\n", row->name, row->help);
    else
        RETURN_IF_ERROR(append_value(r, e->key, e->value, &value));
    normalize(row, &value);
    fit_range(r, row, line, &value);
    if (usual_section && buf_len(&value))
        WARN(r, line, "etcd ignores --%s outside of %s, but raftd reads it; move it there\n", row->name, usual_section);
    add_setting(r, (struct conf_setting){.row = row, .value = mem_text(buf_text(&value)), .line = line},
                section != SECTION_TOP || (!usual_section && strcmp(e->name, row->name) == 0));
    return ST_OK;
}

static const struct entry *find_winner(const struct entries *all, size_t at)
{
    for (size_t i = all->count - 1; i > at; i--)
        if (strcmp(all->list[i].name, all->list[at].name) == 0)
            return &all->list[i];
    return NULL;
}

static void entries_fini(struct entries *all)
{
    for (size_t i = 0; i < all->count; i++)
        free(all->list[i].name);
    free(all->list);
}

/* Only the top level has sections, so the recursion is one level deep. */
static enum status read_mapping(struct reader *r, enum conf_section section, const yaml_node_t *mapping)
{
    CLEANUP(entries_fini) struct entries all = {0};

    RETURN_IF_ERROR(collect(r, mapping, 0, &all));
    for (size_t i = 0; i < all.count; i++) {
        const struct entry *e = &all.list[i], *winner = find_winner(&all, i);
        const struct option_row *row = conf_key_option(section, e->name);

        if (winner && e->is_merged) /* overriding is the purpose of a merge */
            continue;
        if (!winner && section == SECTION_TOP && conf_key_section(e->name) != SECTION_TOP)
            RETURN_IF_ERROR(read_mapping(r, conf_key_section(e->name), e->value));
        else if (!winner && row)
            RETURN_IF_ERROR(read_setting(r, section, e, row));
        else
            warn_ignored(r, section, e, winner);
    }
    return ST_OK;
}

/* ---- the file ---- */

static enum status reject_syntax(struct reader *r, const yaml_parser_t *parser, struct slice text)
{
    const char *problem = parser->problem ? parser->problem : "out of memory";
    const char *advice = memmem(text.data, text.len, NO_BREAK_SPACE, strlen(NO_BREAK_SPACE))
                             ? "the file has no-break spaces (U+00A0); replace them with plain ones"
                             : "check the quotes, and indent with spaces, not tabs";
    size_t line = 1;

    if (parser->error == YAML_READER_ERROR) { /* it has an offset, but no line */
        for (size_t i = 0; i < parser->problem_offset && i < text.len; i++)
            line += text.data[i] == '\n';
        return FAIL(r, line, "invalid YAML: %s; save the file as UTF-8", problem);
    }
    line += parser->problem_mark.line;
    if (parser->context && parser->context_mark.line != parser->problem_mark.line)
        return FAIL(r, line, "invalid YAML: %s %s from line %zu; %s", problem, parser->context, parser->context_mark.line + 1, advice);
    return FAIL(r, line, "invalid YAML: %s; %s", problem, advice);
}

/* Runs before a document is loaded, because libyaml's time is quadratic in the depth. Leaves syntax errors to the loader. */
static enum status check_depth(struct reader *r, yaml_parser_t *parser)
{
    yaml_event_type_t type = YAML_NO_EVENT;
    yaml_event_t event;
    unsigned depth = 0;

    while (type != YAML_STREAM_END_EVENT && yaml_parser_parse(parser, &event)) {
        size_t line = event.start_mark.line + 1;

        type = event.type;
        yaml_event_delete(&event);
        depth += type == YAML_SEQUENCE_START_EVENT || type == YAML_MAPPING_START_EVENT;
        depth -= type == YAML_SEQUENCE_END_EVENT || type == YAML_MAPPING_END_EVENT;
        if (depth > CONF_FILE_DEPTH_MAX)
            return FAIL(r, line, "the nesting is deeper than %u levels; check the brackets and the indentation", CONF_FILE_DEPTH_MAX);
    }
    return ST_OK;
}

/* Reads the first document that is not empty. */
static enum status read_documents(struct reader *r, yaml_parser_t *parser, struct slice text)
{
    size_t end_line = 0; /* of that document */
    enum status st = ST_OK;
    bool is_end = false, has_more = false;

    while (st == ST_OK && !is_end && !has_more && yaml_parser_load(parser, &r->document)) {
        const yaml_node_t *root = yaml_document_get_root_node(&r->document);

        is_end = !root;
        has_more = root && !is_null(root) && end_line;
        if (root && !is_null(root) && !end_line) {
            st = read_mapping(r, SECTION_TOP, root);
            end_line = r->document.end_mark.line + 1;
        }
        yaml_document_delete(&r->document);
    }
    if (st != ST_OK || is_end)
        return st;
    if (!end_line)
        return reject_syntax(r, parser, text);
    WARN(r, end_line,
         "the first YAML document ends here, and the rest is ignored, including any TLS settings; remove the --- or correct the "
         "indentation\n");
    return ST_OK;
}

enum status conf_file_parse(struct conf_file *f, const char *name, struct slice bytes, struct error *ret_error)
{
    struct reader r = {.file = f, .name = name, .error = ret_error};
    CLEANUP(buf_fini) struct buf text = {0};

    if (bytes.len > CONF_FILE_BYTES_MAX)
        return error_set(ret_error, ST_BAD_ARGUMENT, "--config-file: %s is larger than the maximum of %u KiB", name,
                         CONF_FILE_BYTES_MAX >> 10);
    RETURN_IF_ERROR(text_decode(name, bytes, &text, ret_error));
    for (int pass = 0; pass < 2; pass++) {
        CLEANUP(yaml_parser_delete) yaml_parser_t parser = {0};
        const unsigned char *input = (const unsigned char *)buf_text(&text);

        INVARIANT(yaml_parser_initialize(&parser));
        yaml_parser_set_input_string(&parser, input, buf_len(&text));
        RETURN_IF_ERROR(pass ? read_documents(&r, &parser, buf_slice(&text)) : check_depth(&r, &parser));
    }
    return ST_OK;
}

enum status conf_file_read(struct conf_file *f, const char *path, struct error *ret_error)
{
    int fd = file_open_configured(path, true);
    CLEANUP(buf_fini) struct buf bytes = {0};
    enum status st;

    if (fd < 0 || !file_read_all(fd, CONF_FILE_BYTES_MAX + 1, &bytes))
        st = error_set(ret_error, ST_BAD_ARGUMENT, "--config-file: cannot read %s: %s", path, strerror(errno));
    else
        st = conf_file_parse(f, path, buf_slice(&bytes), ret_error);
    if (fd >= 0)
        close(fd);
    return st;
}

/* Its author probably meant seconds or milliseconds. */
static bool is_tiny_duration(const struct conf_setting *s)
{
    int64_t ns;

    if (s->row->kind != OPTION_DURATION || !units_parse_duration(s->value, &ns))
        return false;
    return ns > 0 && ns < NS_PER_MS;
}

enum status conf_file_apply(const struct conf_file *f, const char *name, void *flags, struct buf *ret_warnings, struct error *ret_error)
{
    CLEANUP(buf_fini) struct buf source = {0};

    buf_append_slice(ret_warnings, buf_slice(&f->warnings));
    if (!f->count)
        buf_append_text(ret_warnings, "--config-file: the file has no settings, so the defaults apply; check that it is complete\n");
    for (size_t i = 0; i < f->count; i++) {
        const struct conf_setting *s = &f->settings[i];

        if (!*s->value)
            continue;
        buf_clear(&source);
        append_source(name, s->line, &source);
        RETURN_IF_ERROR(options_apply(s->row, flags, buf_text(&source), s->value, ret_warnings, ret_error));
        if (is_tiny_duration(s))
            buf_printf(ret_warnings, "%s--%s is only %s; a number without a unit means nanoseconds, so add a unit as in 30s\n",
                       buf_text(&source), s->row->name, s->value);
    }
    return ST_OK;
}

size_t conf_file_line(const struct conf_file *f, const char *option)
{
    for (size_t i = 0; i < f->count; i++)
        if (strcmp(f->settings[i].row->name, option) == 0 && *f->settings[i].value)
            return f->settings[i].line;
    return 0;
}

void conf_file_fini(struct conf_file *f)
{
    for (size_t i = 0; i < f->count; i++)
        free(f->settings[i].value);
    buf_fini(&f->warnings);
    free(f->settings);
    *f = (struct conf_file){0};
}
