# Copy this folder anywhere. Against a build tree instead of an installation:
#	make PKG_CONFIG_PATH=/path/to/build
PKG_CONFIG ?= pkg-config
export PKG_CONFIG_PATH
CFLAGS ?= -O2 -g

moderate.so: moderate.c
	$(CC) -std=c2x -Wall -Wextra -fvisibility=hidden $$($(PKG_CONFIG) --cflags meerkat) \
		$(CFLAGS) -fPIC -shared $(LDFLAGS) -o $@.new moderate.c && mv $@.new $@

check: moderate.so
	meerkat-test

# By a rename: the code that runs is never written over.
install: moderate.so
	dir="$(DESTDIR)$$($(PKG_CONFIG) --variable=plugindir meerkat)" && \
	install -d "$$dir" && install -m 755 moderate.so "$$dir/moderate.so.new" && \
	mv "$$dir/moderate.so.new" "$$dir/moderate.so"

clean:
	rm -f moderate.so moderate.so.new

.PHONY: check install clean
