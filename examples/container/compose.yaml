# SPDX-License-Identifier: Apache-2.0
# Three members on one machine, without TLS or authentication. Their client ports are 2379, 22379 and 32379 on 127.0.0.1.
# Build the image as the Containerfile says, and then: docker compose -f examples/container/compose.yaml up -d
name: raftfs

x-member: &member
  image: raftfs
  pull_policy: never
  restart: unless-stopped
  stop_grace_period: 30s
  read_only: true
  cap_drop: [ALL]
  security_opt: ["no-new-privileges"]
  command: [raftd]

x-options: &options
  ETCD_DATA_DIR: /var/lib/raftd/data
  ETCD_LISTEN_CLIENT_URLS: http://0.0.0.0:2379
  ETCD_LISTEN_PEER_URLS: http://0.0.0.0:2380
  ETCD_INITIAL_CLUSTER: a=http://a:2380,b=http://b:2380,c=http://c:2380
  ETCD_AUTO_COMPACTION_RETENTION: 7d

services:
  a:
    <<: *member
    environment:
      <<: *options
      ETCD_NAME: a
      ETCD_ADVERTISE_CLIENT_URLS: http://a:2379
      ETCD_INITIAL_ADVERTISE_PEER_URLS: http://a:2380
    ports: ["127.0.0.1:2379:2379"]
    volumes: ["a:/var/lib/raftd"]
  b:
    <<: *member
    environment:
      <<: *options
      ETCD_NAME: b
      ETCD_ADVERTISE_CLIENT_URLS: http://b:2379
      ETCD_INITIAL_ADVERTISE_PEER_URLS: http://b:2380
    ports: ["127.0.0.1:22379:2379"]
    volumes: ["b:/var/lib/raftd"]
  c:
    <<: *member
    environment:
      <<: *options
      ETCD_NAME: c
      ETCD_ADVERTISE_CLIENT_URLS: http://c:2379
      ETCD_INITIAL_ADVERTISE_PEER_URLS: http://c:2380
    ports: ["127.0.0.1:32379:2379"]
    volumes: ["c:/var/lib/raftd"]

volumes:
  a:
  b:
  c:
