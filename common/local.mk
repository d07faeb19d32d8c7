# SPDX-License-Identifier: Apache-2.0
noinst_LIBRARIES += libcommon.a
common_libs = libcommon.a
libcommon_a_SOURCES = \
	common/armor.c common/armor.h \
	common/array.h \
	common/backup_mount.h \
	common/base64.c common/base64.h \
	common/buf.c common/buf.h \
	common/cleanup.h \
	common/clock.c common/clock.h \
	common/codec.h \
	common/crc32c.c common/crc32c.h \
	common/decimal.h \
	common/env_file.c common/env_file.h \
	common/error.c common/error.h \
	common/escape.c common/escape.h \
	common/file.c common/file.h \
	common/histogram.c common/histogram.h \
	common/invariant.c common/invariant.h \
	common/keyed_hash.c common/keyed_hash.h \
	common/limits.h \
	common/log.c common/log.h \
	common/mapped.c common/mapped.h \
	common/mem.c common/mem.h \
	common/metrics.c common/metrics.h \
	common/log_limit.c common/log_limit.h \
	common/log_output.h \
	common/options.c common/options.h \
	common/order.h \
	common/patch.c common/patch.h \
	common/planted.c common/planted.def common/planted.h \
	common/principal.c common/principal.h \
	common/progress.c common/progress.h \
	common/rng.c common/rng.h \
	common/sanitized.h \
	common/scheduler.c common/scheduler.h \
	common/secret.h \
	common/slice.c common/slice.h \
	common/status.c common/status.h \
	common/strict_json.c common/strict_json.h \
	common/subprocess.c common/subprocess.h \
	common/suggest.c common/suggest.h \
	common/text_file.c common/text_file.h \
	common/u64.h \
	common/units.c common/units.h \
	common/workers.c common/workers.h

if HAVE_CMOCKA
check_PROGRAMS += test_common
TESTS += test_common
test_common_SOURCES = tests/unit/test_common.c tests/unit/check.h
test_common_LDADD = $(common_libs) $(CMOCKA_LIBS)

check_PROGRAMS += test_escape
TESTS += test_escape
test_escape_SOURCES = tests/unit/common/test_escape.c tests/unit/check.h
test_escape_LDADD = $(common_libs) $(CMOCKA_LIBS)

check_PROGRAMS += test_metrics
TESTS += test_metrics
test_metrics_SOURCES = tests/unit/common/test_metrics.c tests/unit/check.h
test_metrics_LDADD = $(common_libs) $(CMOCKA_LIBS)

check_PROGRAMS += test_scheduler
TESTS += test_scheduler
test_scheduler_SOURCES = tests/unit/common/test_scheduler.c tests/unit/check.h
test_scheduler_LDADD = $(common_libs) $(CMOCKA_LIBS)

check_PROGRAMS += test_user_input
TESTS += test_user_input
test_user_input_SOURCES = tests/unit/common/test_user_input.c tests/unit/check.h
test_user_input_LDADD = $(common_libs) $(CMOCKA_LIBS)

check_PROGRAMS += test_subprocess
TESTS += test_subprocess
test_subprocess_SOURCES = tests/unit/common/test_subprocess.c tests/unit/check.h
test_subprocess_LDADD = $(common_libs) $(CMOCKA_LIBS)

check_PROGRAMS += test_text_file
TESTS += test_text_file
test_text_file_SOURCES = tests/unit/common/test_text_file.c tests/unit/check.h
test_text_file_LDADD = $(common_libs) $(CMOCKA_LIBS)
endif
