# SPDX-License-Identifier: Apache-2.0
"""The paths of etcd's gRPC services and methods. kv.py has those of the KV service."""

AUTH = "/etcdserverpb.Auth/"
MAINTENANCE = "/etcdserverpb.Maintenance/"
LEASE = "/etcdserverpb.Lease/"
DOWNGRADE = "/etcdserverpb.Maintenance/Downgrade"
GRANT, REVOKE, LEFT = (f"/etcdserverpb.Lease/Lease{name}" for name in ("Grant", "Revoke", "TimeToLive"))
KEEP_ALIVE = "/etcdserverpb.Lease/LeaseKeepAlive"
LOCK, CAMPAIGN, OBSERVE = "/v3lockpb.Lock/Lock", "/v3electionpb.Election/Campaign", "/v3electionpb.Election/Observe"
SNAPSHOT = "/etcdserverpb.Maintenance/Snapshot"
ALARM = "/etcdserverpb.Maintenance/Alarm"
