# SPDX-License-Identifier: Apache-2.0
# How files map to keys: names, attributes and the requests that read and write them. Also explains failed requests.
# Shared by raftfs and raftctl. Only failover.c, fuse_module.c, machine_endpoints.c, private_store.c and quorum_check.c do I/O.
noinst_LIBRARIES += libfskeys.a
fskeys_libs = libfskeys.a $(proto_libs) $(net_libs)
libfskeys_a_SOURCES = \
	fskeys/advice.c fskeys/advice.h \
	fskeys/attributes.c fskeys/attributes.h \
	fskeys/author.c fskeys/author.h \
	fskeys/blob.h \
	fskeys/call.h \
	fskeys/failover.c fskeys/failover.h \
	fskeys/fuse_module.c fskeys/fuse_module.h \
	fskeys/holder.c fskeys/holder.h \
	fskeys/machine_endpoints.c fskeys/machine_endpoints.h \
	fskeys/ns.c fskeys/ns.h \
	fskeys/private_store.c fskeys/private_store.h \
	fskeys/quorum_check.c fskeys/quorum_check.h \
	fskeys/ranges.c fskeys/ranges.h \
	fskeys/renewal.c fskeys/renewal.h \
	fskeys/request.c fskeys/request.h \
	fskeys/reserved_ranges.c fskeys/reserved_ranges.h \
	fskeys/view.c fskeys/view.h \
	fskeys/wait_queue.c fskeys/wait_queue.h

if HAVE_CMOCKA
check_PROGRAMS += test_renewal
TESTS += test_renewal
test_renewal_SOURCES = tests/unit/fskeys/test_renewal.c tests/unit/check.h
test_renewal_LDADD = $(fskeys_libs) $(CMOCKA_LIBS)
endif
