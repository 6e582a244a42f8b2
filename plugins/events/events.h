/*
 * events/events.h - what the parts of this plugin share
 */
#ifndef EVENTS_H
#define EVENTS_H

#include <meerkat/copies.h>
#include <meerkat/svc/events.h>
#include <meerkat/svc/http-client.h>

#include "backlog.h"

struct settings {
	const char *url, *secret, *trusted;
	struct mk_conf_list tell;
	int format;                    /* enum format                           */
	int64_t timeout, keep;
};
enum format { JSON, FORM };

struct state {
	struct mk_events_pause pause;  /* of the web hook                       */
	struct backlogs backlogs;
	/* For prompt.c: the second, and the events that were queued in it and in the one before. */
	_Atomic int64_t second, queued, queued_before;
	_Atomic bool is_prompting;     /* a job has not begun yet               */
};

enum { TOLD, FAILED, DROPPED, POSTPONED };     /* metrics                       */

/* mk_events_svc.turn (queue.c). */
void events_turn(struct mk_inst *events, struct mk_inst *i, struct mk_store *st,
	const struct mk_events_to *to, struct mk_events_pause *pause);

int copies_start(struct mk_inst *i);

/* ---- early delivery (prompt.c) ------------------------------------------------------------ */

int prompt_start(struct mk_inst *i);
/* On a worker, after an event of this domain was queued. */
void prompt_delivery(struct mk_inst *i, const struct mk_jid *who);

/* ---- the health check (health.c) ---------------------------------------------------------- */

extern const struct mk_checks events_checks;
/* Before each turn. True: a check waits for its result, so the pause after a failure is over. */
bool health_begin_turn(struct backlogs *all, struct backlog *b);
/* After a turn of the plugin i. fault: why events wait, or NULL. */
void health_end_turn(struct backlogs *all, struct backlog *b, const struct mk_inst *i, const char *fault);

/* ---- requests (post.c) -------------------------------------------------------------------- */

/* Why nothing can be sent to url, or NULL. */
const char *post_wrong_url(const char *url);
/* Decodes a configured secret into a. The result is empty if the secret is malformed. */
struct mk_str post_key(struct mk_arena *a, const char *secret);
/* mk_events_to.tell */
const char *post_all(struct mk_inst *i, struct mk_arena *a, struct mk_event *e, uint32_t n);

#endif
