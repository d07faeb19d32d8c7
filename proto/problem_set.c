/* SPDX-License-Identifier: Apache-2.0 */
#include "proto/problem_set.h"

#include <string.h>

static void add_problems(struct problem_set *set, Raftfs__Problem *const *list, size_t count)
{
    for (size_t i = 0; i < count; i++)
        for (unsigned id = 0; id < PROBLEM_COUNT; id++)
            if (strcmp(list[i]->code, problem_types[id].code) == 0)
                set->has[id][severity_of(list[i]->severity)] = true;
}

struct problem_set problem_set_of(const Raftfs__ClusterReport *r)
{
    struct problem_set set = {0};

    add_problems(&set, r->problems, r->n_problems);
    for (size_t i = 0; i < r->n_directories; i++)
        add_problems(&set, r->directories[i]->problems, r->directories[i]->n_problems);
    return set;
}

void problem_set_write_metrics(const struct problem_set *set, struct metrics *out)
{
    metrics_family(out, "raftd_problem", METRIC_GAUGE, "1 if raftctl status reports this problem with this severity.");
    for (unsigned id = 0; set && id < PROBLEM_COUNT; id++) {
        const struct problem_type *type = &problem_types[id];
        if (type->scope == SCOPE_CLIENT)
            continue;
        for (enum severity s = type->severity; s <= problem_severity_max(id); s++) {
            metrics_label_text(out, "code", type->code);
            metrics_label_text(out, "severity", severity_name(s));
            metrics_sample(out, set->has[id][s]);
        }
    }
}
