# SPDX-License-Identifier: Apache-2.0
noinst_LIBRARIES += libweb.a
web_libs = libweb.a $(net_libs) $(proto_libs) $(JSONC_LIBS)
libweb_a_SOURCES = \
	web/gateway.c web/gateway.h \
	web/page.c web/page.h \
	web/page_routes.c
nodist_libweb_a_SOURCES = web/page_files.c

web_static = \
	web/static/activity.js web/static/api.js web/static/app.js web/static/base.css web/static/bytes.js web/static/catalog.js \
	web/static/change_set.js web/static/changes.js web/static/cluster.js web/static/diff.js web/static/directory.js \
	web/static/dom.js web/static/editor_files.js web/static/edits.js web/static/edits_view.js \
	web/static/file_diffs.js web/static/format.js web/static/help.js web/static/history.js web/static/holders.js \
	web/static/icon.svg web/static/index.html web/static/key.js web/static/keys.js web/static/ledger.js web/static/ledger_store.js \
	web/static/login.js web/static/markdown.js web/static/monitor.js web/static/plot.js web/static/problems.js \
	web/static/publication.js web/static/ranges.js web/static/records.js web/static/rollouts.js web/static/route.js web/static/save.js \
	web/static/search.js web/static/service.js web/static/services.js web/static/shell.js web/static/store.js web/static/tasks.js \
	web/static/tree.js web/static/undo.js web/static/value.js web/static/views.css web/static/watch.js web/static/widgets.js
EXTRA_DIST += web/embed $(web_static)
CLEANFILES += web/page_files.c

# The manual is built in so that the page can link to it without the internet. Files are served by their base names.
web_manual = $(wildcard $(srcdir)/doc/guide/*.md $(srcdir)/doc/reference/*.md $(srcdir)/doc/etcd/*.md)
web_embedded = $(addprefix $(srcdir)/,$(web_static)) $(sort $(web_manual))
web/page_files.c: $(srcdir)/web/embed $(web_embedded)
	$(AM_V_GEN)$(MKDIR_P) web && $(SHELL) $(srcdir)/web/embed $(web_embedded) >$@.tmp && mv $@.tmp $@
