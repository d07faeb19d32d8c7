/* SPDX-License-Identifier: Apache-2.0 */
#include "ctl/rollout/hosts/report.h"

#include "common/cleanup.h"
#include "common/escape.h"
#include "fskeys/request.h"

void report_add_deletes(struct slice prefix, struct slice host, struct buf *txn)
{
    CLEANUP(buf_fini) struct buf key = {0};

    report_key(prefix, host, &key);
    txn_delete(txn, TXN_THEN, buf_slice(&key), slice_of(NULL, 0));
    buf_append_text(&key, ROLLOUT_ALIVE_SUFFIX);
    txn_delete(txn, TXN_THEN, buf_slice(&key), slice_of(NULL, 0));
}

enum status report_explain_denial(struct slice prefix, struct error *ret_error)
{
    CLEANUP(buf_fini) struct buf key = {0}, word = {0};

    buf_append_text(&key, ROLLOUT_KEY_BEGIN);
    buf_append_slice(&key, prefix);
    escape_shell_word(buf_slice(&key), &word);
    return error_set(ret_error, ST_PERMISSION_DENIED,
                     "permission denied for the rollout reports; grant it with: etcdctl role grant-permission ROLE --prefix readwrite %s",
                     buf_text(&word));
}
