/* SPDX-License-Identifier: Apache-2.0 */
#include "proto/problems.h"

#include <string.h>

#define CONVERGENCE_REMEDY "Upgrade raftfs there, check that raftfs-renew runs, and read its log. If a machine is gone, remove it."
#define MEMORY_REMEDY "Add memory, or delete keys (raftctl du counts them)."
#define HOSTS_REMEDY "For the reasons, run: raftctl rollout"

/* clang-format off */
const struct problem_type problem_types[PROBLEM_COUNT] = {
    [PROBLEM_NO_QUORUM] = {"no_quorum", SEVERITY_CRITICAL, SCOPE_CLUSTER,
        "",
        "Start the missing voters, or repair the network. If a voter refuses to start, for example because of member/reverted, "
        "its log names the way out. Ask another member too: this one may be cut off. " LOST_QUORUM_REMEDY},
    [PROBLEM_NO_LEADER] = {"no_leader", SEVERITY_CRITICAL, SCOPE_CLUSTER,
        "writes fail: there is no leader,",
        "An election takes a few seconds. If this lasts, check for stalled disks and one-way firewall rules."},
    [PROBLEM_ALARM_CORRUPT] = {"alarm_corrupt", SEVERITY_CRITICAL, SCOPE_CLUSTER,
        "writes are rejected, because data differs on", "Replace the named members, then run etcdctl alarm disarm."},
    [PROBLEM_ALARM_NOSPACE] = {"alarm_nospace", SEVERITY_CRITICAL, SCOPE_CLUSTER,
        "writes are rejected, because space has run out on",
        "Free disk space, delete keys and compact the history, or raise --quota-backend-bytes."},
    [PROBLEM_INDEX_FULL] = {"index_full", SEVERITY_CRITICAL, SCOPE_CLUSTER,
        "new keys are rejected, because their memory has run out on", MEMORY_REMEDY},
    [PROBLEM_CERTIFICATE_EXPIRED] = {"certificate_expired", SEVERITY_CRITICAL, SCOPE_CLUSTER,
        "a certificate has expired on", "Run raftctl renew there, or install a new certificate from your own CA."},
    [PROBLEM_MEMBER_AHEAD] = {"member_ahead", SEVERITY_WARNING, SCOPE_CLUSTER,
        "the leader runs on an older copy of its data, and lacks writes that were committed on",
        "Stop raftd there, and keep its data, which may be the only copy. Then choose which writes to keep (doc/guide/members.md)."},
    [PROBLEM_MEMBER_DOWN] = {"member_down", SEVERITY_WARNING, SCOPE_CLUSTER,
        "no response from",
        "Start raftd there, or repair the network. After an address change, run raftctl member move there. "
        "If a machine is lost, run raftctl member replace."},
    [PROBLEM_MEMBER_UNCHECKED] = {"member_unchecked", SEVERITY_WARNING, SCOPE_CLUSTER,
        "cannot check", "Run raftctl status where the client URLs of all members accept your credentials."},
    [PROBLEM_REPLICA_CORRUPT] = {"replica_corrupt", SEVERITY_WARNING, SCOPE_CLUSTER,
        "reads are rejected, because data differs on", "Remove these replicas, and join them again with empty data directories."},
    [PROBLEM_MEMBER_UNSTARTED] = {"member_unstarted", SEVERITY_WARNING, SCOPE_CLUSTER,
        "added but never started:", "Start raftd there, or run raftctl member remove with the ID."},
    [PROBLEM_MEMBER_WITHOUT_LEADER] = {"member_without_leader", SEVERITY_WARNING, SCOPE_CLUSTER,
        "the leader does not reach", "Check the network between the leader and these members, in both directions."},
    [PROBLEM_PEER_LINK_DOWN] = {"peer_link_down", SEVERITY_WARNING, SCOPE_CLUSTER,
        "only the leader is known to reach",
        "Check the firewall and the peer certificates between these members. A failover may need that connection."},
    [PROBLEM_DISK_STALLED] = {"disk_stalled", SEVERITY_WARNING, SCOPE_CLUSTER,
        "log writes have stalled on", "Check the disk's latency and the kernel log there."},
    [PROBLEM_MEMBER_RECOVERING] = {"member_recovering", SEVERITY_WARNING, SCOPE_CLUSTER,
        "a repair of corrupt data is in progress on", "Keep the other members running until it ends, and check the disk."},
    [PROBLEM_SLOW_LINK] = {"slow_link", SEVERITY_WARNING, SCOPE_CLUSTER,
        "the link from the leader holds back", "Wait until the transfer has ended. If this persists, write less or add bandwidth."},
    [PROBLEM_MEMBER_LAGGING] = {"member_lagging", SEVERITY_WARNING, SCOPE_CLUSTER,
        "replication is behind on", "Wait while the lag shrinks. Otherwise check the log, the disk and the network (MTU) there."},
    [PROBLEM_LOW_SPACE] = {"low_space", SEVERITY_WARNING, SCOPE_CLUSTER,
        "space is low on", "Free disk space, delete keys (raftctl du shows the largest), or raise --quota-backend-bytes."},
    [PROBLEM_LOW_MEMORY] = {"low_memory", SEVERITY_WARNING, SCOPE_CLUSTER,
        "memory for keys is low on", MEMORY_REMEDY},
    [PROBLEM_BACKUP_FAILING] = {"backup_failing", SEVERITY_WARNING, SCOPE_CLUSTER,
        "backups fail on", "Check the free space and the permissions of --backup-dir."},
    [PROBLEM_CERTIFICATE_EXPIRING] = {"certificate_expiring", SEVERITY_WARNING, SCOPE_CLUSTER,
        "a certificate expires soon on", "Run raftctl renew there, or install a new certificate from your own CA."},
    [PROBLEM_STRAY_PEER] = {"stray_peer", SEVERITY_WARNING, SCOPE_CLUSTER,
        "a raftd that is not a member of this cluster connects to",
        "It may serve old data, for example after a restore. Stop it, move its data away, and add it again. "
        "A clone can be at either address: stop only the one that should not run, and keep its data."},
    [PROBLEM_CLOCK_SKEW] = {"clock_skew", SEVERITY_WARNING, SCOPE_CLUSTER,
        "the clock differs on", "Correct the wrong clock, and check the time synchronization."},
    [PROBLEM_FORCE_NEW_CLUSTER] = {"force_new_cluster", SEVERITY_WARNING, SCOPE_CLUSTER,
        "--force-new-cluster is still set on",
        "Remove the option there, and then restart raftd. A restart with it would split the cluster."},
    [PROBLEM_MEMBER_ERROR] = {"member_error", SEVERITY_WARNING, SCOPE_CLUSTER,
        "errors on", "Read the member's log for the client or the cause."},
    [PROBLEM_MIXED_VERSIONS] = {"mixed_versions", SEVERITY_NOTICE, SCOPE_CLUSTER,
        "a different version runs on", "Finish the rolling upgrade."},
    [PROBLEM_LEARNER_NOT_PROMOTED] = {"learner_not_promoted", SEVERITY_NOTICE, SCOPE_CLUSTER,
        "not promoted to a voter yet:", "Repeat raftctl join there, or run etcdctl member promote."},
    [PROBLEM_MACHINE_STRANDED] = {"machine_stranded", SEVERITY_WARNING, SCOPE_CLUSTER,
        "set up as a member, but not in this cluster:",
        "Invite each machine again, or withdraw its certificates with raftctl member remove NAME. "
        "After a restore, a replica needs only raftctl member rejoin."},
    [PROBLEM_MACHINE_MISSING] = {"machine_missing", SEVERITY_WARNING, SCOPE_CLUSTER,
        "no report since the restore from",
        "Wait a minute. Then run raftctl endpoints ADDRESS there, or give the machine a new invitation if the CA has changed. "
        "If it is gone, run raftctl user remove mount-NAME."},
    [PROBLEM_RENEWAL_FAILING] = {"renewal_failing", SEVERITY_WARNING, SCOPE_CLUSTER,
        "certificates are not being renewed on",
        "Read the log of raftfs-renew there. If a machine is gone, run raftctl member remove or raftctl user remove."},
    [PROBLEM_REPLACED_CA_TRUSTED] = {"replaced_ca_trusted", SEVERITY_WARNING, SCOPE_CLUSTER,
        "a replaced CA may still be trusted on", CONVERGENCE_REMEDY},
    [PROBLEM_REMOVED_MEMBER_TRUSTED] = {"removed_member_trusted", SEVERITY_NOTICE, SCOPE_CLUSTER,
        "a removed member may still be trusted on", CONVERGENCE_REMEDY},
    [PROBLEM_NO_SIGNER] = {"no_signer", SEVERITY_WARNING, SCOPE_CLUSTER,
        "no voter runs the CA service, so machines can neither renew nor join",
        "Enable and start the service raftfs-signer on the voters that have the CA's key."},
    [PROBLEM_ROTATION_UNFINISHED] = {"rotation_unfinished", SEVERITY_WARNING, SCOPE_CLUSTER,
        "the CA is being replaced, and the old one may still be trusted",
        "Unless it is still running, run raftctl rotate-ca again. It names the machines that it waits for."},
    [PROBLEM_LIMITED] = {"limited", SEVERITY_NOTICE, SCOPE_CLUSTER,
        "this report is limited: backups, certificates and stalled disks are not checked on all members",
        "A full report needs raftd on every member, at its latest cluster version."},
    [PROBLEM_NO_BACKUPS] = {"no_backups", SEVERITY_NOTICE, SCOPE_CLUSTER,
        "no member makes automatic backups", "Set --backup-dir on a member, unless you run raftctl snapshot save regularly."},
    [PROBLEM_HOSTS_UNKNOWN] = {"hosts_unknown", SEVERITY_NOTICE, SCOPE_CLUSTER,
        "some hosts were not examined:", "Run raftctl rollout PATH to see the hosts of a directory."},
    [PROBLEM_HOSTS_UNHEALTHY] = {"hosts_unhealthy", SEVERITY_WARNING, SCOPE_HOSTS,
        "fails its health check on", HOSTS_REMEDY},
    [PROBLEM_HOSTS_REJECTING] = {"hosts_rejecting", SEVERITY_WARNING, SCOPE_HOSTS,
        "is rejected on", HOSTS_REMEDY},
    [PROBLEM_HOSTS_MODIFIED] = {"hosts_modified", SEVERITY_NOTICE, SCOPE_HOSTS,
        "was modified on", "For the files, run: raftctl rollout"},
    [PROBLEM_HOSTS_MISSING] = {"hosts_missing", SEVERITY_NOTICE, SCOPE_HOSTS,
        "is no longer synced on", "Start raftctl sync there. For the last reports, run: raftctl rollout"},
    [PROBLEM_HOSTS_OUTDATED] = {"hosts_outdated", SEVERITY_WARNING, SCOPE_HOSTS,
        "was left outdated or failing on", "Start raftctl sync there. For retired hosts, add --forget-missing to: raftctl rollout"},
    [PROBLEM_UNREACHABLE] = {"unreachable", SEVERITY_CRITICAL, SCOPE_CLIENT,
        "",
        "Check that raftd runs on the members, and that the endpoints and the TLS options are right. After an address "
        "change, run raftctl member move on that member, and raftctl endpoints ADDRESS on the other machines."},
    [PROBLEM_NO_REPORT] = {"no_report", SEVERITY_WARNING, SCOPE_CLIENT,
        "", "Check the credentials and the other connection options."},
    [PROBLEM_CLIENT_CERTIFICATE] = {"client_certificate", SEVERITY_WARNING, SCOPE_CLIENT,
        "", "Run raftctl renew on this machine, or install a new certificate."},
    [PROBLEM_OFFLINE_CACHE] = {"offline_cache", SEVERITY_WARNING, SCOPE_CLIENT,
        "", "Check the directory of -o keep and its free space."},
};
/* clang-format on */

enum severity problem_severity_max(enum problem_id id)
{
    return problem_types[id].severity + (problem_types[id].scope == SCOPE_HOSTS && id != PROBLEM_HOSTS_OUTDATED);
}

bool problem_is_of_missing_hosts(const char *code)
{
    return strcmp(code, problem_types[PROBLEM_HOSTS_MISSING].code) == 0 || strcmp(code, problem_types[PROBLEM_HOSTS_OUTDATED].code) == 0;
}

const char *severity_name(enum severity severity)
{
    static const char *const names[SEVERITY_COUNT] = {"ok", "notice", "warning", "critical"};

    return names[severity];
}

enum severity severity_of(const char *name)
{
    for (enum severity s = SEVERITY_OK; s < SEVERITY_COUNT; s++)
        if (strcmp(name, severity_name(s)) == 0)
            return s;
    return *name ? SEVERITY_WARNING : SEVERITY_OK;
}
