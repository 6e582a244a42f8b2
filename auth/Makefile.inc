# SASL mechanisms and credential sources, each a plugin.
EXTRA_DIST += auth/README.md

include auth/anonymous/Makefile.inc
include auth/auth-token/Makefile.inc
include auth/certificates/Makefile.inc
include auth/device-passwords/Makefile.inc
include auth/external/Makefile.inc
include auth/fast/Makefile.inc
include auth/http-users/Makefile.inc
include auth/internal/Makefile.inc
include auth/jwt/Makefile.inc
include auth/ldap/Makefile.inc
include auth/oauthbearer/Makefile.inc
include auth/oidc/Makefile.inc
include auth/pam/Makefile.inc
include auth/plain/Makefile.inc
include auth/sasl/Makefile.inc
include auth/scram/Makefile.inc
include auth/sql/Makefile.inc
