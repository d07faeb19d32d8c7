# SPDX-License-Identifier: Apache-2.0
pytest_files += tests/released/test_costs.py tests/released/test_rules.py
EXTRA_DIST += tests/released/adapter.py tests/released/costs.py tests/released/exceptions.toml tests/released/rules.py \
	tests/released/run_tests.py
# Data and help texts of released versions, for tests/cluster/upgrade/.
EXTRA_DIST += tests/released/README.md tests/released/make \
	tests/released/single.expected tests/released/single.rev73.json tests/released/three.expected \
	tests/released/211a34f/full.expected \
	tests/released/211a34f/full.tar.xz \
	tests/released/211a34f/raftctl.help \
	tests/released/211a34f/raftd.help \
	tests/released/211a34f/raftfs.help \
	tests/released/211a34f/single.tar.xz \
	tests/released/211a34f/three.tar.xz \
	tests/released/211a34f/workshop \
	tests/released/748e9a9/raftd.help \
	tests/released/748e9a9/raftfs.help \
	tests/released/748e9a9/single.tar.xz \
	tests/released/748e9a9/three.tar.xz \
	tests/released/748e9a9/workshop \
	tests/released/7d33b9f/full.expected \
	tests/released/7d33b9f/full.tar.xz \
	tests/released/7d33b9f/raftctl.help \
	tests/released/7d33b9f/raftd.help \
	tests/released/7d33b9f/raftfs.help \
	tests/released/7d33b9f/single.tar.xz \
	tests/released/7d33b9f/three.tar.xz \
	tests/released/7d33b9f/workshop \
	tests/released/8b91541/full.expected \
	tests/released/8b91541/full.tar.xz \
	tests/released/8b91541/raftctl.help \
	tests/released/8b91541/raftd.help \
	tests/released/8b91541/raftfs.help \
	tests/released/8b91541/single.tar.xz \
	tests/released/8b91541/three.tar.xz \
	tests/released/8b91541/workshop \
	tests/released/cd66bab/full.expected \
	tests/released/cd66bab/full.tar.xz \
	tests/released/cd66bab/raftctl.help \
	tests/released/cd66bab/raftd.help \
	tests/released/cd66bab/raftfs.help \
	tests/released/cd66bab/single.tar.xz \
	tests/released/cd66bab/three.tar.xz \
	tests/released/d41f0b5/full.expected \
	tests/released/d41f0b5/full.tar.xz \
	tests/released/d41f0b5/raftctl.help \
	tests/released/d41f0b5/raftd.help \
	tests/released/d41f0b5/raftfs.help \
	tests/released/d41f0b5/single.tar.xz \
	tests/released/d41f0b5/three.tar.xz \
	tests/released/d41f0b5/workshop \
	tests/released/f649e04/compose.yaml \
	tests/released/f649e04/statefulset.yaml \
	tests/released/f649e04/full.expected \
	tests/released/f649e04/full.tar.xz \
	tests/released/f649e04/raftctl.help \
	tests/released/f649e04/raftd.help \
	tests/released/f649e04/raftfs.help \
	tests/released/f649e04/single.tar.xz \
	tests/released/f649e04/stopped.tar.xz \
	tests/released/f649e04/three.tar.xz \
	tests/released/f649e04/workshop
