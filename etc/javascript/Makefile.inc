# Installed as sources, since building them needs the npm registry.
meerkatchatdir = $(devdocdir)/examples/meerkat-chat
dist_meerkatchat_DATA = etc/javascript/meerkat-chat/README.md etc/javascript/meerkat-chat/biome.json \
	etc/javascript/meerkat-chat/package.json etc/javascript/meerkat-chat/tsconfig.json
meerkatchatsrcdir = $(meerkatchatdir)/src
dist_meerkatchatsrc_DATA = etc/javascript/meerkat-chat/src/account.ts etc/javascript/meerkat-chat/src/chat.ts \
	etc/javascript/meerkat-chat/src/client.ts etc/javascript/meerkat-chat/src/errors.ts \
	etc/javascript/meerkat-chat/src/fold.ts etc/javascript/meerkat-chat/src/form.ts \
	etc/javascript/meerkat-chat/src/groups.ts etc/javascript/meerkat-chat/src/inbox.ts \
	etc/javascript/meerkat-chat/src/index.ts etc/javascript/meerkat-chat/src/input.ts \
	etc/javascript/meerkat-chat/src/list.ts etc/javascript/meerkat-chat/src/modules.d.ts \
	etc/javascript/meerkat-chat/src/outbox.ts etc/javascript/meerkat-chat/src/profiles.ts \
	etc/javascript/meerkat-chat/src/queries.ts etc/javascript/meerkat-chat/src/rest.ts \
	etc/javascript/meerkat-chat/src/saved.ts etc/javascript/meerkat-chat/src/search.ts \
	etc/javascript/meerkat-chat/src/session.ts etc/javascript/meerkat-chat/src/timeline.ts \
	etc/javascript/meerkat-chat/src/types.ts etc/javascript/meerkat-chat/src/typing.ts \
	etc/javascript/meerkat-chat/src/uploads.ts
marketplacedir = $(devdocdir)/examples/marketplace
dist_marketplace_DATA = etc/javascript/marketplace/README.md etc/javascript/marketplace/app.js \
	etc/javascript/marketplace/backend.js etc/javascript/marketplace/dom.js \
	etc/javascript/marketplace/index.html \
	etc/javascript/marketplace/meerkat.yml etc/javascript/marketplace/style.css
dist_marketplace_SCRIPTS = etc/javascript/marketplace/start
