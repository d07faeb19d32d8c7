# SPDX-License-Identifier: Apache-2.0
# Shell completion. The script `candidates` does the work, and each shell has a small adapter that is generated for each program.
completiondir = $(datadir)/raftfs
bashcompletiondir = $(datadir)/bash-completion/completions
fishcompletiondir = $(datadir)/fish/vendor_completions.d
zshcompletiondir = $(datadir)/zsh/site-functions
dist_completion_SCRIPTS = etc/completion/candidates
bashcompletion_DATA = etc/completion/raftctl etc/completion/raftd etc/completion/raftfs
fishcompletion_DATA = etc/completion/raftctl.fish etc/completion/raftd.fish etc/completion/raftfs.fish
zshcompletion_DATA = etc/completion/_raftctl etc/completion/_raftd etc/completion/_raftfs
EXTRA_DIST += etc/completion/bash.in etc/completion/fish.in etc/completion/zsh.in
CLEANFILES += $(bashcompletion_DATA) $(fishcompletion_DATA) $(zshcompletion_DATA)

generate_completion = $(AM_V_GEN)$(MKDIR_P) $(@D) && \
	sed 's|@program[@]|$*|g; s|@completiondir[@]|$(completiondir)|' $< >$@.tmp && mv $@.tmp $@
$(bashcompletion_DATA): etc/completion/%: $(srcdir)/etc/completion/bash.in Makefile
	$(generate_completion)
$(fishcompletion_DATA): etc/completion/%.fish: $(srcdir)/etc/completion/fish.in Makefile
	$(generate_completion)
$(zshcompletion_DATA): etc/completion/_%: $(srcdir)/etc/completion/zsh.in Makefile
	$(generate_completion)
