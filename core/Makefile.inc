pkginclude_HEADERS += core/include/meerkat/abi.h core/include/meerkat/auth.h \
	core/include/meerkat/backend.h core/include/meerkat/backup.h \
	core/include/meerkat/claim.h core/include/meerkat/cluster.h \
	core/include/meerkat/command.h core/include/meerkat/conf.h core/include/meerkat/form.h \
	core/include/meerkat/hook.h core/include/meerkat/iq.h core/include/meerkat/jid.h \
	core/include/meerkat/json.h core/include/meerkat/log.h core/include/meerkat/metric.h \
	core/include/meerkat/pack.h core/include/meerkat/plugin.h core/include/meerkat/quota.h \
	core/include/meerkat/compact.h core/include/meerkat/rate.h \
	core/include/meerkat/fair.h \
	core/include/meerkat/words.h \
	core/include/meerkat/send.h core/include/meerkat/server.h core/include/meerkat/session.h \
	core/include/meerkat/slot.h core/include/meerkat/stanza.h core/include/meerkat/store.h \
	core/include/meerkat/step.h core/include/meerkat/transport.h core/include/meerkat/types.h core/include/meerkat/xml.h \
	core/include/meerkat/xmlstream.h
pkginclude_HEADERS += core/include/meerkat/update.h
pkginclude_HEADERS += core/include/meerkat/backoff.h core/include/meerkat/cache.h core/include/meerkat/hash.h \
	core/include/meerkat/list.h core/include/meerkat/map.h
pkginclude_HEADERS += core/include/meerkat/backlog.h core/include/meerkat/sid.h
pkginclude_HEADERS += core/include/meerkat/error.h core/include/meerkat/document.h
pkginclude_HEADERS += core/include/meerkat/append.h core/include/meerkat/reads.h
pkginclude_HEADERS += core/include/meerkat/dormant.h
pkgincludesvcdir = $(pkgincludedir)/svc
pkgincludesvc_HEADERS = core/include/meerkat/svc/adhoc.h core/include/meerkat/svc/archive.h \
	core/include/meerkat/svc/amp.h core/include/meerkat/svc/branding.h \
	core/include/meerkat/svc/node-data.h \
	core/include/meerkat/svc/event-stream.h core/include/meerkat/svc/memberships.h \
	core/include/meerkat/svc/blocking.h core/include/meerkat/svc/caps.h \
	core/include/meerkat/svc/client-certificates.h \
	core/include/meerkat/svc/http-url.h core/include/meerkat/svc/login-tokens.h \
	core/include/meerkat/svc/csi.h core/include/meerkat/svc/disco.h core/include/meerkat/svc/events.h \
	core/include/meerkat/svc/files.h core/include/meerkat/svc/http.h core/include/meerkat/svc/inbox.h \
	core/include/meerkat/svc/groups.h core/include/meerkat/svc/registration.h \
	core/include/meerkat/svc/room-invitations.h core/include/meerkat/svc/upload.h \
	core/include/meerkat/svc/invites.h core/include/meerkat/svc/logins.h \
	core/include/meerkat/svc/names.h core/include/meerkat/svc/offline.h \
	core/include/meerkat/svc/portable.h core/include/meerkat/svc/posh.h \
	core/include/meerkat/svc/presence.h core/include/meerkat/svc/private.h \
	core/include/meerkat/svc/pubsub.h core/include/meerkat/svc/rooms.h \
	core/include/meerkat/svc/self-service.h core/include/meerkat/svc/room-owners.h \
	core/include/meerkat/svc/send-guard.h \
	core/include/meerkat/svc/profiles.h \
	core/include/meerkat/svc/roster-gained.h \
	core/include/meerkat/svc/roster.h core/include/meerkat/svc/sm.h core/include/meerkat/svc/vcard.h

include core/base/Makefile.inc
include core/loop/Makefile.inc
include core/jid/Makefile.inc
include core/xml/Makefile.inc
include core/net/Makefile.inc
include core/tls/Makefile.inc
include core/session/Makefile.inc
include core/quarantine/Makefile.inc
include core/account/Makefile.inc
include core/stream/Makefile.inc
include core/route/Makefile.inc
include core/cache/Makefile.inc
include core/store/Makefile.inc
include core/backup/Makefile.inc
include core/restore/Makefile.inc
include core/plugin/Makefile.inc
include core/conf/Makefile.inc
include core/domain/Makefile.inc
include core/retention/Makefile.inc
include core/ctl/Makefile.inc
include core/check/Makefile.inc
include core/main/Makefile.inc
libcore_a_SOURCES += core/net/stalled.c core/net/stalled.h core/stream/crowd.c core/stream/crowd.h
EXTRA_DIST += core/README.md
