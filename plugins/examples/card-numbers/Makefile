# Copy this folder anywhere. Against a build tree instead of an installation:
#	make PKG_CONFIG_PATH=/path/to/build
PKG_CONFIG ?= pkg-config
export PKG_CONFIG_PATH
RUSTC ?= rustc
RUSTFLAGS ?= -O -g
# The headers whose functions the plugin calls.
HEADERS = plugin.h svc/http-client.h
INCLUDEDIR = $(shell $(PKG_CONFIG) --variable=includedir meerkat)/meerkat

card-numbers.so: card_numbers.rs meerkat.rs bindings.rs
	$(RUSTC) --edition 2024 --crate-type cdylib -C panic=unwind $(RUSTFLAGS) \
		-o card-numbers.new card_numbers.rs && mv card-numbers.new $@

bindings.rs: Makefile $(INCLUDEDIR)/abi.h
	bindgen --rust-target 1.100 --rust-edition 2024 --no-layout-tests --no-doc-comments \
		--no-prepend-enum-name --with-derive-default \
		--allowlist-function 'mk_.*' --allowlist-type 'mk_.*' --allowlist-var 'MK_.*' -o $@ \
		$(INCLUDEDIR)/abi.h -- $$($(PKG_CONFIG) --cflags meerkat) $(HEADERS:%=-include meerkat/%)

check: card-numbers.so
	meerkat-test

# By a rename: the code that runs is never written over.
install: card-numbers.so
	dir="$(DESTDIR)$$($(PKG_CONFIG) --variable=plugindir meerkat)" && \
	install -d "$$dir" && install -m 755 card-numbers.so "$$dir/card-numbers.so.new" && \
	mv "$$dir/card-numbers.so.new" "$$dir/card-numbers.so"

clean:
	rm -f card-numbers.so card-numbers.new bindings.rs

.PHONY: check install clean
