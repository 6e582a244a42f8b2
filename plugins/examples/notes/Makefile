# Copy this folder anywhere. Against a build tree instead of an installation:
#	make PKG_CONFIG_PATH=/path/to/build
PKG_CONFIG ?= pkg-config
export PKG_CONFIG_PATH
CFLAGS ?= -O2 -g

notes.so: notes.c
	$(CC) -std=c2x -Wall -Wextra -fvisibility=hidden $$($(PKG_CONFIG) --cflags meerkat) \
		$(CFLAGS) -fPIC -shared $(LDFLAGS) -o $@.new notes.c && mv $@.new $@

check: notes.so
	meerkat-test

# By a rename: the code that runs is never written over.
install: notes.so
	dir="$(DESTDIR)$$($(PKG_CONFIG) --variable=plugindir meerkat)" && \
	install -d "$$dir" && install -m 755 notes.so "$$dir/notes.so.new" && \
	mv "$$dir/notes.so.new" "$$dir/notes.so"

clean:
	rm -f notes.so notes.so.new

.PHONY: check install clean
