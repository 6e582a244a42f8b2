/*
 * http-client/service.c - a web server that is asked again and again, and may be away
 */
#include "service.h"

#include "away.h"

struct service {
	struct mk_inst *inst;
	struct web *web;
	struct away away;
};

struct service *service_new(struct mk_inst *i)
{
	struct service *s = mk_alloc(sizeof *s);

	s->inst = i;
	s->web = web_new();
	away_init(&s->away);
	return s;
}

void service_free(struct service **sp)
{
	struct service *s = *sp;

	*sp = NULL;
	if (s == NULL)
		return;
	web_free(&s->web);
	away_end(&s->away);
	mk_free(s);
}

/* The address without its query, in which a password may be. */
static const char *place(struct mk_arena *a, const char *url)
{
	return mk_arena_strndup(a, url, strcspn(url, "?"));
}

int service_ask(struct service *s, const struct web_conf *c, struct mk_arena *a, struct web_call *call)
{
	mk_usec asked;

	if (!away_may_ask(&s->away, c->timeout, &asked))
		return -MK_EAGAIN;
	if (web_ask(s->web, c, a, call) < 0) {
		if (away_failed(&s->away, asked))
			mk_log(s->inst, MK_WARN, "the web server does not answer", "url=%s reason=%s",
				place(a, call->url), call->why);
		return -MK_EAGAIN;
	}
	if (away_answered(&s->away, asked))
		mk_log(s->inst, MK_NOTICE, "the web server is back", "url=%s", place(a, call->url));
	return 0;
}

bool service_may_say(struct service *s) { return away_may_say(&s->away); }
