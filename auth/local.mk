# SPDX-License-Identifier: Apache-2.0
noinst_LIBRARIES += libauth.a
auth_libs = libauth.a $(mvcc_libs) $(proto_libs)
libauth_a_SOURCES = \
	auth/auth.c auth/auth.h \
	auth/encode.c \
	auth/authorize.c \
	auth/internal.h \
	auth/token.c auth/token.h

if HAVE_CMOCKA
check_PROGRAMS += test_auth test_token
TESTS += test_auth test_token
test_token_SOURCES = tests/unit/auth/test_token.c tests/unit/check.h
test_token_LDADD = $(auth_libs) $(CMOCKA_LIBS)
test_auth_SOURCES = tests/unit/auth/test_auth.c tests/unit/check.h
test_auth_LDADD = $(auth_libs) $(CMOCKA_LIBS)
endif

# Password hashes and signed tokens. A separate library, so that the state machine links without OpenSSL, libxcrypt and json-c.
noinst_LIBRARIES += libauth-crypto.a
auth_crypto_libs = libauth-crypto.a $(net_libs) $(CRYPTO_LIBS) $(CRYPT_LIBS) $(JSONC_LIBS)
libauth_crypto_a_SOURCES = \
	auth/jwt.c auth/jwt.h \
	auth/password.c auth/password.h \
	auth/signer.c auth/signer.h

if HAVE_CMOCKA
check_PROGRAMS += test_jwt test_password
TESTS += test_jwt test_password
test_jwt_SOURCES = tests/unit/auth/test_jwt.c tests/unit/check.h tests/unit/auth/jwt_go_vectors.h
test_jwt_LDADD = $(auth_crypto_libs) $(CMOCKA_LIBS)
test_password_SOURCES = tests/unit/auth/test_password.c tests/unit/check.h
test_password_LDADD = $(auth_crypto_libs) $(CMOCKA_LIBS)
endif
