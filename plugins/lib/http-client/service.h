/*
 * http-client/service.h - a web server that is asked again and again, and may be away
 *
 * After a failure most requests end at once (away.h), and the log tells when it went and when it was back.
 */
#ifndef HTTP_CLIENT_SERVICE_H
#define HTTP_CLIENT_SERVICE_H

#include "web.h"

struct service;
struct service *service_new(struct mk_inst *i);
/* NULL is fine. */
void service_free(struct service **s);
/* 0, or -MK_EAGAIN: there is no answer, or the server was not asked, as it has failed lately. The query of an
 * address is never logged. */
int service_ask(struct service *s, const struct web_conf *c, struct mk_arena *a, struct web_call *call);
/* Whether a line that each login could cause may be logged now. */
bool service_may_say(struct service *s);

#endif
