# SPDX-License-Identifier: Apache-2.0
# The generator of requests, for the simulator and for sessions. Sessions add the model, and run from seeds or in tests/fuzz/fuzz_requests.
generator_sources = \
	tests/generator/choices.h \
	tests/generator/draw.h tests/generator/draw_fields.c tests/generator/draw_keys.c tests/generator/draw_writes.c \
	tests/generator/generator.h tests/generator/rows.c \
	tests/generator/records.c tests/generator/records.h
session_sources = $(generator_sources) $(fuzz_member) \
	tests/generator/caller.c tests/generator/caller.h \
	tests/generator/inline_workers.c \
	tests/generator/model.c tests/generator/model.h tests/generator/model_names.c tests/generator/model_rights.c \
	tests/generator/model_rules.h tests/generator/model_trees.c tests/generator/model_writes.c \
	tests/generator/oracle.c tests/generator/oracle.h \
	tests/generator/replica.c tests/generator/replica.h \
	tests/generator/session.c tests/generator/session.h
session_ldflags = -Wl,--wrap=clock_monotonic_ns

# One line for each row of the method table: METHOD(KV_Put, "/etcdserverpb.KV/Put").
BUILT_SOURCES += tests/generator/methods.def
CLEANFILES += tests/generator/methods.def
tests/generator/methods.def: $(srcdir)/raftd/api/api.c
	$(AM_V_GEN)$(MKDIR_P) tests/generator && \
	sed -n 's|.*\.path = \("/[^/]*\.\([^/.]*\)/\([^"]*\)"\).*|METHOD(\2_\3, \1)|p' $< >$@
tests/generator/rows.$(OBJEXT): tests/generator/methods.def

check_PROGRAMS += test_generator
TESTS += test_generator
test_generator_SOURCES = tests/generator/test_generator.c $(session_sources)
test_generator_LDFLAGS = $(AM_LDFLAGS) $(session_ldflags)
test_generator_LDADD = $(api_libs)
