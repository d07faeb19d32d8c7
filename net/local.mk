# SPDX-License-Identifier: Apache-2.0
noinst_LIBRARIES += libnet.a
net_libs = libnet.a $(common_libs) $(EVENT_LIBS) $(NGHTTP2_LIBS) $(CRYPTO_LIBS) $(ZLIB_LIBS)
libnet_a_SOURCES = \
	net/conduct.c net/conduct.h \
	net/conn.c net/conn.h \
	net/crowd.c net/crowd.h \
	net/dialler.c net/dialler.h \
	net/fd_passing.c net/fd_passing.h \
	net/digest.c net/digest.h \
	net/grpc_client.c net/grpc_client.h net/grpc_client_internal.h \
	net/grpc_request.c \
	net/grpc_call.c \
	net/grpc_headers.c \
	net/grpc_requests.c \
	net/grpc_server.c net/grpc_server.h net/grpc_server_internal.h \
	net/grpc_text.c net/grpc_text.h \
	net/gunzip.c net/gunzip.h \
	net/http_call.c net/http_call.h \
	net/http_fields.c net/http_fields.h \
	net/http_text.c net/http_text.h \
	net/loop.c net/loop.h \
	net/loop_workers.c net/loop_workers.h \
	net/resolver.c net/resolver.h \
	net/service.c net/service.h \
	net/socket.c net/socket.h \
	net/tls.c net/tls.h \
	net/tls_chain.c net/tls_chain.h \
	net/tls_ciphers.c net/tls_ciphers.h \
	net/tls_context.c net/tls_context.h \
	net/tls_file.c net/tls_file.h \
	net/tls_material.c net/tls_material.h \
	net/tls_names.c net/tls_names.h \
	net/tls_pem.c net/tls_pem.h \
	net/tls_revoked.c net/tls_revoked.h \
	net/tls_self_signed.c net/tls_self_signed.h \
	net/url.c net/url.h

if HAVE_CMOCKA

check_PROGRAMS += test_conduct test_crowd test_dialler test_net_tls test_net_conn test_net_loop test_net_resolver test_net_server test_net_socket test_net_url test_grpc_text test_http_fields test_http_text
TESTS += test_conduct test_crowd test_dialler test_net_tls test_net_conn test_net_loop test_net_resolver test_net_server test_net_socket test_net_url test_grpc_text test_http_fields test_http_text
test_net_tls_SOURCES = tests/unit/test_net_tls.c tests/unit/check.h
test_net_tls_LDADD = $(net_libs) $(CMOCKA_LIBS)
test_crowd_SOURCES = tests/unit/test_crowd.c tests/unit/check.h
test_crowd_LDADD = $(net_libs) $(CMOCKA_LIBS)
test_dialler_SOURCES = tests/unit/test_dialler.c tests/unit/check.h
test_dialler_LDADD = $(net_libs) $(CMOCKA_LIBS)
test_conduct_SOURCES = tests/unit/test_conduct.c tests/unit/check.h
test_conduct_LDADD = $(net_libs) $(CMOCKA_LIBS)
test_net_conn_SOURCES = tests/unit/test_net_conn.c tests/unit/check.h
test_net_conn_LDADD = $(net_libs) $(CMOCKA_LIBS)
test_net_loop_SOURCES = tests/unit/test_net_loop.c tests/unit/check.h
test_net_loop_LDADD = $(net_libs) $(CMOCKA_LIBS)
test_net_resolver_SOURCES = tests/unit/test_net_resolver.c tests/unit/check.h
test_net_resolver_LDADD = $(net_libs) $(CMOCKA_LIBS)
test_net_server_SOURCES = tests/unit/test_net_server.c tests/unit/check.h
test_net_server_LDADD = $(net_libs) $(CMOCKA_LIBS)
test_net_socket_SOURCES = tests/unit/test_net_socket.c tests/unit/check.h
test_net_socket_LDADD = $(net_libs) $(CMOCKA_LIBS)
test_net_url_SOURCES = tests/unit/test_net_url.c tests/unit/check.h
test_net_url_LDADD = $(net_libs) $(CMOCKA_LIBS)
test_grpc_text_SOURCES = tests/unit/test_grpc_text.c tests/unit/check.h
test_grpc_text_LDADD = $(net_libs) $(CMOCKA_LIBS)
test_http_fields_SOURCES = tests/unit/test_http_fields.c tests/unit/check.h
test_http_fields_LDADD = $(net_libs) $(CMOCKA_LIBS)
test_http_text_SOURCES = tests/unit/test_http_text.c tests/unit/check.h
test_http_text_LDADD = $(net_libs) $(CMOCKA_LIBS)
endif
