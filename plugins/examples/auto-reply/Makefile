# Copy this folder anywhere. Against a build tree instead of an installation:
#	make PKG_CONFIG_PATH=/path/to/build
PKG_CONFIG ?= pkg-config
export PKG_CONFIG_PATH
CXXFLAGS ?= -O2 -g

# Without -fvisibility=hidden, a reloaded plugin would keep some static objects of its old build.
auto-reply.so: auto-reply.cc
	$(CXX) -std=c++23 -Wall -Wextra -Wno-missing-field-initializers -fvisibility=hidden \
		$$($(PKG_CONFIG) --cflags meerkat) $(CXXFLAGS) -fPIC -shared $(LDFLAGS) \
		-o $@.new auto-reply.cc && mv $@.new $@

check: auto-reply.so
	meerkat-test

# By a rename: the code that runs is never written over.
install: auto-reply.so
	dir="$(DESTDIR)$$($(PKG_CONFIG) --variable=plugindir meerkat)" && \
	install -d "$$dir" && install -m 755 auto-reply.so "$$dir/auto-reply.so.new" && \
	mv "$$dir/auto-reply.so.new" "$$dir/auto-reply.so"

clean:
	rm -f auto-reply.so auto-reply.so.new

.PHONY: check install clean
