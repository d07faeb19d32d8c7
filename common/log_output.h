/* SPDX-License-Identifier: Apache-2.0 */
/* The format and the destinations of the log (common/log.h). Set them before any thread starts. */
#ifndef COMMON_LOG_OUTPUT_H
#define COMMON_LOG_OUTPUT_H

#define LOG_OUTPUTS_MAX 8

/* Writes each further line as a JSON object with the fields level, ts, logger, msg and event. */
void log_use_json(void);
/* Adds one of at most LOG_OUTPUTS_MAX descriptors, which must stay open. Without any, the log goes to standard error. */
void log_add_output(int fd);
/*
 * Lets the handler of a fatal signal log one more line. That line takes no lock, which the crashed thread may hold, and waits up to a
 * second for a slow reader.
 */
void log_prepare_last_line(void);

#endif
