# SPDX-License-Identifier: Apache-2.0
noinst_LIBRARIES += libconvert.a
convert_layers = etcd
libconvert_a_SOURCES = \
	raftd/convert/backup_file.c raftd/convert/backup_file.h \
	raftd/convert/backup_info.c raftd/convert/backup_info.h \
	raftd/convert/etcd/bolt_format.h \
	raftd/convert/etcd/bolt_reader.c raftd/convert/etcd/bolt_reader.h \
	raftd/convert/etcd/bolt_writer.c raftd/convert/etcd/bolt_writer.h \
	raftd/convert/etcd/etcd_auth.c raftd/convert/etcd/etcd_auth.h \
	raftd/convert/etcd/etcd_history.c raftd/convert/etcd/etcd_history.h \
	raftd/convert/etcd/etcd_schema.h \
	raftd/convert/etcd/etcd_snapshot.c raftd/convert/etcd/etcd_snapshot.h \
	raftd/convert/etcd/etcd_writer.c raftd/convert/etcd/etcd_writer.h \
	raftd/convert/etcd_export.c raftd/convert/etcd_export.h
