/* SPDX-License-Identifier: Apache-2.0 */
#include "ctl/setup/arguments.h"

#include <stdio.h>
#include <unistd.h>

enum status setup_parse(const struct setup_syntax *syntax, int argc, char **argv, struct setup_arguments *a, struct error *ret_error)
{
    const struct option_table table = {.rows = syntax->rows,
                                       .row_count = syntax->row_count,
                                       .words_offset = SETUP_FIELD(words),
                                       .word_count_min = syntax->word_count_min,
                                       .word_count_max = syntax->word_count_max};

    if (options_parse(&table, a, argc, argv, NULL, NULL, ret_error) != ST_OK)
        return ST_NOT_UNDERSTOOD;
    if (a->help) {
        printf("usage: raftctl %s\n%s\n\n", syntax->usage, syntax->description);
        options_print_help(&table);
        return ST_OK;
    }
    if (syntax->word_count_min && !a->words[syntax->word_count_min - 1])
        return error_set(ret_error, ST_NOT_UNDERSTOOD, "too few arguments: raftctl %s", syntax->usage);
    if (geteuid() != 0)
        return error_set(ret_error, ST_PERMISSION_DENIED, "this command uses the machine's keys and services; run it as root");
    setvbuf(stdout, NULL, _IOLBF, 0); /* so that each step appears at once, even through ssh */
    return ST_OK;
}
