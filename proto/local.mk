# SPDX-License-Identifier: Apache-2.0
# Schemas; the generated code is made here and never committed.
PROTO_FILES = proto/kv.proto proto/rpc.proto proto/health.proto proto/state.proto proto/attributes.proto proto/tree.proto proto/sync.proto proto/lock.proto proto/election.proto proto/permission.proto proto/auth.proto proto/invitation.proto proto/etcd_backend.proto proto/report.proto
PROTO_FILES += proto/page.proto
PROTO_FILES += proto/certificates.proto proto/signer.proto
EXTRA_DIST += $(PROTO_FILES)

noinst_LIBRARIES += libproto.a libproto-generated.a
proto_libs = libproto.a libproto-generated.a $(common_libs) $(PROTOBUFC_LIBS)
nodist_libproto_generated_a_SOURCES = \
	proto/kv.pb-c.c proto/kv.pb-c.h \
	proto/page.pb-c.c proto/page.pb-c.h \
	proto/rpc.pb-c.c proto/rpc.pb-c.h \
	proto/health.pb-c.c proto/health.pb-c.h \
	proto/state.pb-c.c proto/state.pb-c.h \
	proto/attributes.pb-c.c proto/attributes.pb-c.h \
	proto/tree.pb-c.c proto/tree.pb-c.h \
	proto/sync.pb-c.c proto/sync.pb-c.h \
	proto/lock.pb-c.c proto/lock.pb-c.h \
	proto/election.pb-c.c proto/election.pb-c.h \
	proto/permission.pb-c.c proto/permission.pb-c.h \
	proto/auth.pb-c.c proto/auth.pb-c.h \
	proto/report.pb-c.c proto/report.pb-c.h \
	proto/certificates.pb-c.c proto/certificates.pb-c.h \
	proto/signer.pb-c.c proto/signer.pb-c.h \
	proto/invitation.pb-c.c proto/invitation.pb-c.h \
	proto/etcd_backend.pb-c.c proto/etcd_backend.pb-c.h
libproto_a_SOURCES = proto/arena.c proto/arena.h proto/attributes.c proto/attributes.h proto/directory_ranges.c proto/directory_ranges.h proto/lock_keys.c proto/lock_keys.h proto/nesting.c proto/nesting.h proto/patches.h proto/pending.c proto/pending.h proto/strings.c proto/strings.h proto/view.c proto/view.h proto/wire.h \
	proto/field_numbers.h \
	proto/fields.h proto/json_decode.c proto/json_encode.c proto/proto_json.h proto/report.c proto/report.h proto/wire_read.h proto/staging.c proto/staging.h proto/signature_key.h \
	proto/certificates.h proto/reserved.c proto/reserved.h \
	proto/editor_names.c proto/editor_names.h \
	proto/host_report.c proto/host_report.h proto/json_fields.c proto/json_fields.h proto/tree_version.h \
	proto/problem_set.c proto/problem_set.h proto/problems.c proto/problems.h
# What the generator writes is not held to our warnings.
libproto_generated_a_CFLAGS = $(STD_CFLAGS) -pthread $(HARD_CFLAGS) $(SAN_CFLAGS)

BUILT_SOURCES += $(PROTO_FILES:.proto=.pb-c.h)
CLEANFILES += $(PROTO_FILES:.proto=.pb-c.c) $(PROTO_FILES:.proto=.pb-c.h)

$(PROTO_FILES:.proto=.pb-c.c): %.pb-c.c: $(srcdir)/%.proto
	$(AM_V_GEN)$(MKDIR_P) proto && $(PROTOC_C) -I$(srcdir) --c_out=. $<
$(PROTO_FILES:.proto=.pb-c.h): %.pb-c.h: %.pb-c.c
	@:

if HAVE_CMOCKA
proto_tests = test_directory_ranges test_proto_json test_view
check_PROGRAMS += $(proto_tests)
TESTS += $(proto_tests)
test_proto_json_SOURCES = tests/unit/proto/test_proto_json.c tests/unit/check.h
test_proto_json_LDADD = $(proto_libs) $(JSONC_LIBS) $(CMOCKA_LIBS)
test_directory_ranges_SOURCES = tests/unit/proto/test_directory_ranges.c tests/unit/check.h
test_directory_ranges_LDADD = $(proto_libs) $(CMOCKA_LIBS)
test_view_SOURCES = tests/unit/proto/test_view.c tests/unit/check.h
test_view_LDADD = $(proto_libs) $(CMOCKA_LIBS)
endif
