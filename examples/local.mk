# SPDX-License-Identifier: Apache-2.0
dist_noinst_SCRIPTS += examples/three-node/start examples/three-node/mount examples/three-node/try examples/three-node/status \
	examples/three-node/break examples/three-node/stop tests/examples/test_three_node.sh
dist_noinst_SCRIPTS += examples/jobs/once examples/jobs/in-turn
EXTRA_DIST += examples/three-node/README.md examples/three-node/cluster.sh examples/jobs/README.md
EXTRA_DIST += examples/certbot/README.md examples/haproxy/README.md
EXTRA_DIST += examples/container/Containerfile examples/container/compose.yaml examples/container/statefulset.yaml .dockerignore
EXTRA_DIST += examples/container/mount.yaml examples/container/sidecar.yaml
dist_noinst_SCRIPTS += examples/container/assemble
TESTS += tests/examples/test_three_node.sh
dist_noinst_SCRIPTS += examples/nginx/start examples/nginx/stop examples/nginx/ctl examples/nginx/hook
EXTRA_DIST += examples/nginx/README.md examples/nginx/web.sh examples/nginx/site/hello.conf
