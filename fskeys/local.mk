# SPDX-License-Identifier: Apache-2.0
# How files map to keys: names, attributes and the requests that read and write them. Shared by raftfs and raftctl; does no I/O.
noinst_LIBRARIES += libfskeys.a
fskeys_libs = libfskeys.a $(proto_libs) $(net_libs)
libfskeys_a_SOURCES = \
	fskeys/attributes.c fskeys/attributes.h \
	fskeys/author.c fskeys/author.h \
	fskeys/blob.h \
	fskeys/ns.c fskeys/ns.h \
	fskeys/request.c fskeys/request.h \
	fskeys/view.c fskeys/view.h
