/*
 * webchat/password.h - the password with which Converse logs in, and which ends with the web session
 */
#ifndef WEBCHAT_PASSWORD_H
#define WEBCHAT_PASSWORD_H

#include <meerkat/svc/http.h>

/* Lets XMPP accept these passwords. */
int password_start(struct mk_inst *i);
/* Answers a limited session with {"name": ADDRESS, "password": TEXT}. The query "renew=1" makes a new one. */
void password_serve(struct mk_inst *i, const struct mk_http *h, struct mk_http_req *r);
/*
 * Calls done, on this worker, with whether this plugin accepts these passwords on all nodes. If it does not,
 * the page uses Converse's own form.
 */
typedef void password_fn(struct mk_inst *i, const struct mk_http *h, struct mk_http_req *r, bool is_known);
void password_ask_nodes(struct mk_inst *i, const struct mk_http *h, struct mk_http_req *r, password_fn *done);

#endif
