# SPDX-License-Identifier: Apache-2.0
# Importing and exporting etcd snapshots.
pytest_files += tests/migrate/test_export.py tests/migrate/test_import.py tests/migrate/test_kubernetes.py \
	tests/migrate/test_memory.py tests/migrate/test_real_etcd.py tests/migrate/test_snapshot_format.py

EXTRA_DIST += tests/migrate/bolt.py tests/migrate/contents.py tests/migrate/make-samples tests/migrate/kubeadm.py tests/migrate/moves.py tests/migrate/time-import \
	tests/migrate/samples/etcd-3.4.db.xz tests/migrate/samples/etcd-3.5.db.xz tests/migrate/samples/etcd-3.6.db.xz \
	tests/migrate/samples/etcd-3.7.db.xz tests/migrate/samples/expected.xz
