# Copy this folder anywhere. Against a build tree instead of an installation:
#	make PKG_CONFIG_PATH=/path/to/build
PKG_CONFIG ?= pkg-config
export PKG_CONFIG_PATH
CFLAGS ?= -O2 -g

hello.so: hello.c
	$(CC) -std=c2x -Wall -Wextra -fvisibility=hidden $$($(PKG_CONFIG) --cflags meerkat) \
		$(CFLAGS) -fPIC -shared $(LDFLAGS) -o $@.new hello.c && mv $@.new $@

check: hello.so
	meerkat-test

# By a rename: the code that runs is never written over.
install: hello.so
	dir="$(DESTDIR)$$($(PKG_CONFIG) --variable=plugindir meerkat)" && \
	install -d "$$dir" && install -m 755 hello.so "$$dir/hello.so.new" && \
	mv "$$dir/hello.so.new" "$$dir/hello.so"

clean:
	rm -f hello.so hello.so.new

.PHONY: check install clean
