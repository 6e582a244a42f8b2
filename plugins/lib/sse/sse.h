/*
 * sse/sse.h - streams of what an account gets, for plugins that tell it over HTTP
 *
 * The plugin has a route (svc/http.h) with `sse_stream`. Its handler decides who may hear, and calls
 * sse_open; the rest is done here.
 */
#ifndef SSE_SSE_H
#define SSE_SSE_H

#include <meerkat/svc/archive.h>
#include <meerkat/svc/http.h>
#include <stdatomic.h>

#define SSE_BEAT_MS 30000             /* a comment, so that both sides know that the other one is there */

/* client-api.all-messages. Each plugin that links this code defines it, and lists it in its descriptor. */
extern struct mk_workaround wa_all_messages;

/* What the events of a stream look like. Counted; never changes. */
struct sse_form {
	/*
	 * The event (sse_event) for a message that the account got, in a; n 0: there is none. is_kept: the
	 * archive has it under this id, so that the client can go on behind it. Any thread.
	 */
	struct mk_str (*event)(const struct sse_form *f, struct mk_arena *a, const struct mk_elem *message,
		int64_t id, bool is_kept);
	void (*free)(struct sse_form *f);     /* nobody has it any more; or NULL */
	_Atomic uint32_t refs;         /* begins with 0                         */
};
/* As text: id 0, name NULL: without one. */
struct mk_str sse_event(struct mk_arena *a, int64_t id, const char *name, struct mk_str data);

/* From start(), stop() and worker_stop(). */
int  sse_start(struct mk_inst *i);
void sse_worker_stop(struct mk_inst *i);
void watch_stop(void);
/*
 * From the route's handler, or later: begins the answer to r. It tells what the account me gets from now
 * on, and what its archive has since the event that the client names. Takes form, unless others have it,
 * too.
 */
void sse_open(struct mk_inst *i, const struct mk_http *h, struct mk_http_req *r, const struct mk_jid *me,
	struct sse_form *form);
/* Whether r may open one more stream of me's, if an account may have max of them on this node. The streams
 * of administrators are counted apart from the account's own. If not, the caller answers 429. */
bool sse_has_room(const struct mk_http *h, struct mk_http_req *r, const struct mk_jid *me, int64_t max);
#define SSE_MAX_STREAMS(conf) MK_CONF_I(conf, max_streams, "50", "1..100000", \
	"Largest number of open event streams of an account, on each node.")
#define SSE_TOO_MANY "Quota exceeded: the limit for event streams of an account is %lld"
extern const struct mk_http_stream sse_stream;

/* The archive of the account's host type, or NULL. Any thread. */
const struct mk_archive_svc *sse_archive(const struct mk_jid *account, struct mk_inst **inst_out);

/* ---- sse.c, for watch.c ---- */

/* Tells this node's streams of an account that a message has come. notice: its id, then its text if the
 * archive may lack it. Workers only. */
void sse_notify(struct mk_inst *i, const struct mk_jid *me, struct mk_str notice);

/* ---- watch.c, for sse.c ---- */

int watch_start(struct mk_inst *i);

#endif
