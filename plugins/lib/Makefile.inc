# Source files that several plugins are compiled with.
EXTRA_DIST += plugins/lib/README.md plugins/lib/mariadb/README.md plugins/lib/sasl-mock/README.md
EXTRA_DIST += plugins/lib/extra-fields/README.md plugins/lib/extra-fields/extra_fields.h
EXTRA_DIST += plugins/lib/host-list/README.md plugins/lib/host-list/host_list.h
EXTRA_DIST += plugins/lib/cluster-nodes/README.md plugins/lib/cluster-nodes/cluster_nodes.h
EXTRA_DIST += plugins/lib/credentials/authzid.h
EXTRA_DIST += plugins/lib/http-answers/README.md plugins/lib/http-answers/http_answers.h
EXTRA_DIST += plugins/lib/command-results/README.md plugins/lib/command-results/command_results.h
EXTRA_DIST += plugins/lib/command-results/json_command.h plugins/lib/command-results/account_request.h
EXTRA_DIST += plugins/lib/command-results/unused_name.h
EXTRA_DIST += plugins/lib/elements/vcard_names.h
EXTRA_DIST += plugins/lib/elements/README.md plugins/lib/elements/elements.h
EXTRA_DIST += plugins/lib/first-giver/README.md plugins/lib/first-giver/first_giver.h \
	plugins/lib/first-giver/room_readers.h
EXTRA_DIST += plugins/lib/kept-logins/README.md plugins/lib/kept-logins/kept_logins.h
EXTRA_DIST += plugins/lib/json-members/README.md plugins/lib/json-members/json_members.h \
	plugins/lib/json-members/json_parts.h
EXTRA_DIST += plugins/lib/sessions/README.md plugins/lib/sessions/sessions.h
EXTRA_DIST += plugins/lib/text/README.md plugins/lib/text/encode.h plugins/lib/text/order.h plugins/lib/text/text.h

include plugins/lib/as-account/Makefile.inc
include plugins/lib/auth-helper/Makefile.inc
include plugins/lib/base64url/Makefile.inc
include plugins/lib/credentials/Makefile.inc
include plugins/lib/es256/Makefile.inc
include plugins/lib/html-page/Makefile.inc
include plugins/lib/http-client/Makefile.inc
include plugins/lib/json-fit/Makefile.inc
include plugins/lib/jwt/Makefile.inc
include plugins/lib/ldap-client/Makefile.inc
include plugins/lib/libcurl/Makefile.inc
include plugins/lib/qr/Makefile.inc
include plugins/lib/redis-client/Makefile.inc
include plugins/lib/spawn/Makefile.inc
include plugins/lib/sse/Makefile.inc
include plugins/lib/static-file/Makefile.inc
include plugins/lib/totp/Makefile.inc
include plugins/lib/web-page/Makefile.inc
