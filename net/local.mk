# SPDX-License-Identifier: Apache-2.0
noinst_LIBRARIES += libnet.a
net_libs = libnet.a $(common_libs) $(llhttp_libs) $(EVENT_LIBS) $(NGHTTP2_LIBS) $(CRYPTO_LIBS) $(ZLIB_LIBS) -lresolv
net_layers = event socket tls conn http grpc
libnet_a_SOURCES = \
	net/event/loop.c net/event/loop.h \
	net/event/loop_workers.c net/event/loop_workers.h \
	net/socket/dialer.c net/socket/dialer.h \
	net/socket/fd_passing.c net/socket/fd_passing.h \
	net/socket/resolver.c net/socket/resolver.h \
	net/socket/sd_notify.c net/socket/sd_notify.h \
	net/socket/socket.c net/socket/socket.h \
	net/socket/srv.c net/socket/srv.h \
	net/socket/unix_packet.c net/socket/unix_packet.h net/socket/unix_probe.c net/socket/unix_probe.h \
	net/socket/url.c net/socket/url.h \
	net/tls/chain.c net/tls/chain.h \
	net/tls/ciphers.c net/tls/ciphers.h \
	net/tls/context.c net/tls/context.h \
	net/tls/deny_list.c net/tls/deny_list.h \
	net/tls/digest.c net/tls/digest.h \
	net/tls/file.c net/tls/file.h \
	net/tls/filter.c net/tls/filter.h \
	net/tls/material.c net/tls/material.h \
	net/tls/message.c net/tls/message.h \
	net/tls/names.c net/tls/names.h \
	net/tls/pem.c net/tls/pem.h \
	net/tls/revoked.c net/tls/revoked.h \
	net/tls/issue.c net/tls/issue.h \
	net/conn/conn.c net/conn/conn.h \
	net/conn/limit.c net/conn/limit.h \
	net/conn/sniff.c net/conn/sniff.h \
	net/http/fields.c net/http/fields.h \
	net/http/flood.c net/http/flood.h \
	net/http/gunzip.c net/http/gunzip.h \
	net/http/http1.c net/http/http1.h \
	net/http/http1_parser.c net/http/http1_parser.h \
	net/http/origins.c net/http/origins.h \
	net/grpc/grpc_call.c \
	net/grpc/grpc_memory.c \
	net/grpc/grpc_client.c net/grpc/grpc_client.h \
	net/grpc/grpc_client_internal.h \
	net/grpc/grpc_progress.c \
	net/grpc/grpc_request.c \
	net/grpc/grpc_requests.c \
	net/grpc/grpc_server.c net/grpc/grpc_server.h \
	net/grpc/grpc_server_internal.h \
	net/grpc/grpc_stats.c net/grpc/grpc_stats.h \
	net/grpc/grpc_text.c net/grpc/grpc_text.h \
	net/grpc/headers.c \
	net/grpc/http1_conn.c \
	net/grpc/http_call.c net/grpc/http_call.h \
	net/grpc/http_internal.h \
	net/grpc/throttle.c \
	net/grpc/http_output.c

# The sources of llhttp (m4/libraries.m4), compiled without our warnings.
if BUILD_LLHTTP
noinst_LIBRARIES += libllhttp.a
llhttp_libs = libllhttp.a
nodist_libllhttp_a_SOURCES = llhttp/api.c llhttp/http.c llhttp/llhttp.c
libllhttp_a_CFLAGS = $(STD_CFLAGS) $(HARD_CFLAGS) $(SAN_CFLAGS)
CLEANFILES += $(nodist_libllhttp_a_SOURCES)
llhttp/api.c llhttp/http.c llhttp/llhttp.c: llhttp/%: $(LLHTTP_SOURCE_DIR)/%
	$(AM_V_GEN)$(MKDIR_P) llhttp && cp $< $@
else
llhttp_libs = $(LLHTTP_LIBS)
endif

if HAVE_CMOCKA

check_PROGRAMS += test_net_flood test_net_conn_limit test_net_dialer test_net_tls test_net_conn test_net_loop test_net_resolver test_net_server test_net_socket test_net_url test_grpc_text test_http_fields test_http_text
TESTS += test_net_flood test_net_conn_limit test_net_dialer test_net_tls test_net_conn test_net_loop test_net_resolver test_net_server test_net_socket test_net_url test_grpc_text test_http_fields test_http_text
test_net_tls_SOURCES = tests/unit/net/test_net_tls.c tests/unit/check.h
test_net_tls_LDADD = $(net_libs) $(CMOCKA_LIBS)
test_net_conn_limit_SOURCES = tests/unit/net/test_net_conn_limit.c tests/unit/check.h
test_net_conn_limit_LDADD = $(net_libs) $(CMOCKA_LIBS)
test_net_dialer_SOURCES = tests/unit/net/test_net_dialer.c tests/unit/check.h
test_net_dialer_LDADD = $(net_libs) $(CMOCKA_LIBS)
test_net_flood_SOURCES = tests/unit/net/test_net_flood.c tests/unit/check.h
test_net_flood_LDADD = $(net_libs) $(CMOCKA_LIBS)
test_net_conn_SOURCES = tests/unit/test_net_conn.c tests/unit/check.h
test_net_conn_LDADD = $(net_libs) $(CMOCKA_LIBS)
test_net_loop_SOURCES = tests/unit/test_net_loop.c tests/unit/check.h
test_net_loop_LDADD = $(net_libs) $(CMOCKA_LIBS)
test_net_resolver_SOURCES = tests/unit/test_net_resolver.c tests/unit/check.h
test_net_resolver_LDADD = $(net_libs) $(CMOCKA_LIBS)
test_net_server_SOURCES = tests/unit/net/test_net_server.c tests/unit/check.h
test_net_server_LDADD = $(net_libs) $(CMOCKA_LIBS)
test_net_socket_SOURCES = tests/unit/test_net_socket.c tests/unit/check.h
test_net_socket_LDADD = $(net_libs) $(CMOCKA_LIBS)
test_net_url_SOURCES = tests/unit/test_net_url.c tests/unit/check.h
test_net_url_LDADD = $(net_libs) $(CMOCKA_LIBS)
test_grpc_text_SOURCES = tests/unit/test_grpc_text.c tests/unit/check.h
test_grpc_text_LDADD = $(net_libs) $(CMOCKA_LIBS)
test_http_fields_SOURCES = tests/unit/net/test_http_fields.c tests/unit/check.h
test_http_fields_LDADD = $(net_libs) $(CMOCKA_LIBS)
test_http_text_SOURCES = tests/unit/net/test_http_text.c tests/unit/check.h
test_http_text_LDADD = $(net_libs) $(CMOCKA_LIBS)
endif
