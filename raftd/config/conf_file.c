/* SPDX-License-Identifier: Apache-2.0 */
#include "raftd/config/conf_file.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>
#include <unistd.h>
#include <yaml.h>

#include "common/clock.h"
#include "common/escape.h"
#include "common/file.h"
#include "common/mem.h"
#include "common/suggest.h"
#include "common/text_file.h"
#include "common/units.h"
#include "raftd/config/conf.h"

#define COUNT_OF(array) (sizeof(array) / sizeof *(array))
#define NO_BREAK_SPACE "\xc2\xa0" /* comes with text that is copied from a web page */
#define NUMBER_BYTES_MAX 40
#define EXACT_DOUBLE_MAX 0x1p53

enum section { TOP, CLIENT_TLS, PEER_TLS, SOCKETS, DISCOVERY, SECTION_COUNT };

static const char *const section_names[SECTION_COUNT] = {"", "client-transport-security", "peer-transport-security", "socket-options",
                                                         "discovery-config"};

/* etcd has this setting only in its file. */
static const struct option_row client_allowed_cn = {
    .name = "client-cert-allowed-cn", .kind = OPTION_TEXT, .offset = offsetof(struct conf_flags, client_tls.allowed_cn)};

/* The keys that are not the name of their option. */
static const struct {
    enum section section;
    const char *key, *option;
} aliases[] = {
    {TOP, "experimental-snapshot-catch-up-entries", "snapshot-catchup-entries"},
    {CLIENT_TLS, "cert-file", "cert-file"},
    {CLIENT_TLS, "key-file", "key-file"},
    {CLIENT_TLS, "client-cert-file", "client-cert-file"},
    {CLIENT_TLS, "client-key-file", "client-key-file"},
    {CLIENT_TLS, "client-cert-auth", "client-cert-auth"},
    {CLIENT_TLS, "trusted-ca-file", "trusted-ca-file"},
    {CLIENT_TLS, "ca-file", "ca-file"},
    {CLIENT_TLS, "auto-tls", "auto-tls"},
    {CLIENT_TLS, "allowed-cn", "client-cert-allowed-cn"},
    {CLIENT_TLS, "allowed-hostname", "client-cert-allowed-hostname"},
    {PEER_TLS, "cert-file", "peer-cert-file"},
    {PEER_TLS, "key-file", "peer-key-file"},
    {PEER_TLS, "client-cert-file", "peer-client-cert-file"},
    {PEER_TLS, "client-key-file", "peer-client-key-file"},
    {PEER_TLS, "client-cert-auth", "peer-client-cert-auth"},
    {PEER_TLS, "trusted-ca-file", "peer-trusted-ca-file"},
    {PEER_TLS, "ca-file", "peer-ca-file"},
    {PEER_TLS, "auto-tls", "peer-auto-tls"},
    {PEER_TLS, "allowed-cn", "peer-cert-allowed-cn"},
    {PEER_TLS, "allowed-hostname", "peer-cert-allowed-hostname"},
    {PEER_TLS, "skip-client-san-verification", "peer-skip-client-san-verification"},
    {SOCKETS, "reuse-port", "socket-reuse-port"},
    {SOCKETS, "reuse-address", "socket-reuse-address"},
    {DISCOVERY, "token", "discovery-token"},
};

struct reader {
    struct conf_file *file;
    const char *name;
    yaml_document_t document;
    size_t section_lines[SECTION_COUNT]; /* 0: not seen yet */
    struct error *error;
};

#define FAIL(r, line, format, ...) error_set((r)->error, ST_BAD_ARGUMENT, "%s:%zu: " format, (r)->name, (size_t)(line), ##__VA_ARGS__)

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
    return is_text(node) && (!*text_of(node) || (node->data.scalar.style == YAML_PLAIN_SCALAR_STYLE &&
                                                 (strcmp(text_of(node), "~") == 0 || strcasecmp(text_of(node), "null") == 0)));
}

/* ---- keys ---- */

static const struct option_row *find_row(enum section section, const char *key)
{
    for (size_t i = 0; i < COUNT_OF(aliases); i++) {
        if (aliases[i].section != section || strcmp(aliases[i].key, key) != 0)
            continue;
        if (strcmp(aliases[i].option, client_allowed_cn.name) == 0)
            return &client_allowed_cn;
        return options_find(&conf_options, slice_of_text(aliases[i].option));
    }
    return section == TOP ? options_find(&conf_options, slice_of_text(key)) : NULL;
}

static enum status reject_key(struct reader *r, enum section section, const yaml_node_t *key)
{
    struct suggestion s = {.typed = slice_of_text(text_of(key))};
    const char *in = section == TOP ? "" : " in ";

    if (section != TOP && find_row(TOP, text_of(key)))
        return FAIL(r, line_of(key), "\"%s\" does not belong in %s; remove its indentation", text_of(key), section_names[section]);
    for (size_t i = 0; section == TOP && i < conf_options.row_count; i++)
        suggestion_consider(&s, conf_options.rows[i].name);
    for (size_t i = TOP + 1; section == TOP && i < SECTION_COUNT; i++)
        suggestion_consider(&s, section_names[i]);
    for (size_t i = 0; i < COUNT_OF(aliases); i++)
        if (aliases[i].section == section)
            suggestion_consider(&s, aliases[i].key);
    if (s.name)
        return FAIL(r, line_of(key), "unknown key \"%s\"%s%s; did you mean %s?", text_of(key), in, section_names[section], s.name);
    return FAIL(r, line_of(key), "unknown key \"%s\"%s%s; raftd(8) lists the keys", text_of(key), in, section_names[section]);
}

static enum status reject_duplicate(struct reader *r, const yaml_node_t *key, size_t first_line)
{
    return FAIL(r, line_of(key), "duplicate key \"%s\": line %zu has the same setting; remove one of them", text_of(key), first_line);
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
    enum status st = ST_OK;

    if (node->type != YAML_SEQUENCE_NODE)
        return append_scalar(r, key, node, out);
    for (const yaml_node_item_t *item = node->data.sequence.items.start; st == ST_OK && item < node->data.sequence.items.top; item++)
        st = append_scalar(r, key, yaml_document_get_node(&r->document, *item), out);
    return st;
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

/* Rewrites whole numbers such as 10_000, or the 8.589934592e+09 that templates produce, as plain digits. */
static void normalize_number(struct buf *value)
{
    const char *text = buf_text(value);
    char digits[NUMBER_BYTES_MAX + 1], *end;
    size_t len = 0;
    double number;

    if (buf_len(value) > NUMBER_BYTES_MAX || text[strspn(text, "0123456789_.eE+-")])
        return;
    for (; *text; text++)
        if (*text != '_')
            digits[len++] = *text;
    digits[len] = 0;
    number = strtod(digits, &end);
    if (!len || *end || number < 0 || number > EXACT_DOUBLE_MAX || number != (double)(int64_t)number)
        return;
    buf_clear(value);
    buf_printf(value, "%lld", (long long)number);
}

static void normalize(const struct option_row *row, struct buf *value)
{
    int64_t number;

    if (row->kind == OPTION_BOOL || row->kind == OPTION_IDLE_BOOL || row->kind == OPTION_REFUSED_BOOL)
        normalize_bool(value);
    else if (row->kind != OPTION_TEXT && row->kind != OPTION_FILE)
        normalize_number(value);
    if (row->kind == OPTION_DURATION && units_parse_integer(buf_text(value), &number))
        buf_append_text(value, "ns");
}

/* ---- mappings ---- */

static enum status read_setting(struct reader *r, enum section section, const yaml_node_t *key, const yaml_node_t *node)
{
    const struct option_row *row = find_row(section, text_of(key));
    struct conf_file *f = r->file;
    struct buf value = {0};
    enum status st;

    if (!row)
        return reject_key(r, section, key);
    if (strcmp(row->name, "config-file") == 0 || strcmp(row->name, "help") == 0 || strcmp(row->name, "version") == 0)
        return FAIL(r, line_of(key), "--%s works only on the command line; remove the key", row->name);
    for (size_t i = 0; i < f->count; i++)
        if (f->settings[i].row == row)
            return reject_duplicate(r, key, f->settings[i].line);
    st = append_value(r, key, node, &value);
    if (st == ST_OK) {
        normalize(row, &value);
        f->settings = mem_grow(f->settings, &f->cap, f->count + 1, sizeof *f->settings);
        f->settings[f->count++] = (struct conf_setting){.row = row, .value = mem_text(buf_text(&value)), .line = line_of(key)};
    }
    buf_fini(&value);
    return st;
}

static enum section find_section(const char *key)
{
    for (int i = TOP + 1; i < SECTION_COUNT; i++)
        if (strcmp(key, section_names[i]) == 0)
            return (enum section)i;
    return TOP;
}

/* Only the top level has sections, so the recursion is one level deep. */
static enum status read_mapping(struct reader *r, enum section section, const yaml_node_t *mapping)
{
    enum status st = ST_OK;

    if (is_null(mapping))
        return ST_OK;
    if (mapping->type != YAML_MAPPING_NODE)
        return FAIL(r, line_of(mapping), "expected lines of the form \"key: value\", with a space after the colon");
    for (const yaml_node_pair_t *pair = mapping->data.mapping.pairs.start; st == ST_OK && pair < mapping->data.mapping.pairs.top; pair++) {
        const yaml_node_t *key = yaml_document_get_node(&r->document, pair->key);
        const yaml_node_t *value = yaml_document_get_node(&r->document, pair->value);
        enum section inner;

        if (!is_text(key))
            return FAIL(r, line_of(key), "a key must be the name of an option");
        inner = section == TOP ? find_section(text_of(key)) : TOP;
        if (inner == TOP) {
            st = read_setting(r, section, key, value);
        } else if (r->section_lines[inner]) {
            st = reject_duplicate(r, key, r->section_lines[inner]);
        } else {
            r->section_lines[inner] = line_of(key);
            st = read_mapping(r, inner, value);
        }
    }
    return st;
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

static enum status read_documents(struct reader *r, yaml_parser_t *parser, struct slice text)
{
    enum status st = ST_OK;

    for (bool has_settings = false, is_end = false; st == ST_OK && !is_end;) {
        const yaml_node_t *root;

        if (!yaml_parser_load(parser, &r->document))
            return reject_syntax(r, parser, text);
        root = yaml_document_get_root_node(&r->document);
        is_end = !root;
        if (root && !is_null(root)) {
            st = has_settings ? FAIL(r, line_of(root), "a second YAML document starts here; remove the --- before it")
                              : read_mapping(r, TOP, root);
            has_settings = true;
        }
        yaml_document_delete(&r->document);
    }
    return st;
}

enum status conf_file_parse(struct conf_file *f, const char *name, struct slice bytes, struct error *ret_error)
{
    struct reader r = {.file = f, .name = name, .error = ret_error};
    struct buf text = {0};
    yaml_parser_t parser;
    enum status st;

    if (bytes.len > CONF_FILE_BYTES_MAX)
        return error_set(ret_error, ST_BAD_ARGUMENT, "--config-file: %s is larger than the maximum of %u KiB", name,
                         CONF_FILE_BYTES_MAX >> 10);
    st = text_decode(name, bytes, &text, ret_error);
    if (st == ST_OK) {
        const unsigned char *input = (const unsigned char *)buf_text(&text);

        INVARIANT(yaml_parser_initialize(&parser));
        yaml_parser_set_input_string(&parser, input, buf_len(&text));
        st = read_documents(&r, &parser, buf_slice(&text));
        yaml_parser_delete(&parser);
    }
    buf_fini(&text);
    return st;
}

enum status conf_file_read(struct conf_file *f, const char *path, struct error *ret_error)
{
    int fd = file_open_configured(path, true);
    struct buf bytes = {0};
    enum status st;

    if (fd < 0 || !text_file_read(fd, CONF_FILE_BYTES_MAX + 1, &bytes))
        st = error_set(ret_error, ST_BAD_ARGUMENT, "--config-file: cannot read %s: %s", path, strerror(errno));
    else
        st = conf_file_parse(f, path, buf_slice(&bytes), ret_error);
    if (fd >= 0)
        close(fd);
    buf_fini(&bytes);
    return st;
}

/* Its author probably meant seconds or milliseconds. */
static bool is_tiny_duration(const struct conf_setting *s)
{
    int64_t ns;

    return s->row->kind == OPTION_DURATION && units_parse_duration(s->value, &ns) && ns > 0 && ns < NS_PER_MS;
}

enum status conf_file_apply(const struct conf_file *f, const char *name, void *flags, struct buf *ret_warnings, struct error *ret_error)
{
    struct buf source = {0};
    enum status st = ST_OK;

    if (!f->count)
        buf_append_text(ret_warnings, "--config-file: the file has no settings, so the defaults apply; check that it is complete\n");
    for (size_t i = 0; st == ST_OK && i < f->count; i++) {
        const struct conf_setting *s = &f->settings[i];

        if (!*s->value)
            continue;
        buf_clear(&source);
        escape_name(slice_of_text(name), &source);
        buf_printf(&source, ":%zu: ", s->line);
        st = options_apply(s->row, flags, buf_text(&source), s->value, ret_warnings, ret_error);
        if (st == ST_OK && is_tiny_duration(s))
            buf_printf(ret_warnings, "%s--%s is only %s; a number without a unit means nanoseconds, so add a unit as in 30s\n",
                       buf_text(&source), s->row->name, s->value);
    }
    buf_fini(&source);
    return st;
}

bool conf_file_sets(const struct conf_file *f, const char *option)
{
    for (size_t i = 0; i < f->count; i++)
        if (strcmp(f->settings[i].row->name, option) == 0)
            return *f->settings[i].value;
    return false;
}

void conf_file_fini(struct conf_file *f)
{
    for (size_t i = 0; i < f->count; i++)
        free(f->settings[i].value);
    free(f->settings);
    *f = (struct conf_file){0};
}
