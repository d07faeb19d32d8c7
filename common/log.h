/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The log of a program: one line an event, `LEVEL module: message key=value ... event=module.name` on standard error, and the
 * last lines in a ring that is written when an invariant breaks. Owners log, libraries return. Never a
 * value or a secret; keys only at debug, or when access to them is denied.
 * Writing never blocks: what a stuck reader does not take is dropped
 * and counted, and the count is logged when it reads again.
 */
#ifndef COMMON_LOG_H
#define COMMON_LOG_H

#include <stdbool.h>
#include <stddef.h>

#include "common/invariant.h"

enum log_level { LOG_ERROR, LOG_WARNING, LOG_NOTICE, LOG_INFO, LOG_DEBUG };

/* Lines above this level are not written (default LOG_INFO). */
void log_set_level(enum log_level level);
/* Start: remember lines and report broken invariants. Program name is put in front of every line. */
void log_init(const char *program);
/* Passes each further line to write_fn instead of standard error. It must not block or log, and returns false for a lost line. */
void log_set_writer(bool (*write_fn)(const char *line, size_t len));
/* 0 and *ret_level for "error", "warn", "warning", "notice", "info", "debug", and etcd's "dpanic", "panic", "fatal": errors; -1 for other words. */
int log_level_from_text(const char *text, enum log_level *ret_level);

/*
 * event is the line's stable name, "module.what_happened": operators filter by it, so it stays when the wording changes.
 * Escapes control characters in the formatted message, so that no argument can end the line or reach a terminal.
 */
void log_write(enum log_level level, const char *event, const char *format, ...) PRINTF_LIKE(3, 4);

#define log_error(event, ...) log_write(LOG_ERROR, event, __VA_ARGS__)
#define log_warning(event, ...) log_write(LOG_WARNING, event, __VA_ARGS__)
#define log_notice(event, ...) log_write(LOG_NOTICE, event, __VA_ARGS__)
#define log_info(event, ...) log_write(LOG_INFO, event, __VA_ARGS__)
#define log_debug(event, ...) log_write(LOG_DEBUG, event, __VA_ARGS__)

#endif
