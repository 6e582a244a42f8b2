/*
 * http-answers/http_answers.h - admitting and refusing the requests of a route
 */
#ifndef HTTP_ANSWERS_H
#define HTTP_ANSWERS_H

#include <meerkat/conf.h>
#include <meerkat/jid.h>
#include <meerkat/svc/http.h>

static inline void answer_plain(const struct mk_http *h, struct mk_http_req *r, int status, const char *text)
{
	h->status(r, status);
	h->set(r, "Content-Type", "text/plain; charset=utf-8");
	h->write(r, mk_strz(text));
	h->answer(r);
}

/* For the setting `origins` of a transport. An empty list allows all. */
static inline bool origin_is_allowed(const struct mk_conf_list *origins, const char *origin)
{
	if (origins->n == 0 || origin == NULL)
		return true; /* only browsers send an origin */
	for (uint32_t k = 0; k < origins->n; k++)
		if (strcmp(origins->v[k], "*") == 0 || mk_origin_eq(origins->v[k], origin))
			return true;
	return false;
}

#endif
