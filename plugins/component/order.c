/*
 * component/order.c - a roster push never overtakes an older roster
 *
 * The answer to a component's request takes more hops than a push. So while a connection expects a user's
 * roster, her pushes wait. The roster may already have their changes, and repeating those does no harm. The
 * connection's worker.
 */
#include "component.h"

struct fetch {
	struct fetch *next;            /* oldest first                          */
	struct conn *conn;             /* ref                                   */
	struct mk_stanza *request;     /* ref                                   */
	struct mk_timer *timer;        /* in case the answer takes another connection */
	struct parcel *pushes, **pushes_end;
};

static void fetch_end(struct conn *c, struct fetch *f)
{
	struct fetch **at = &c->fetches;

	while (*at != f)
		at = &(*at)->next;
	*at = f->next;
	for (struct parcel *p = f->pushes, *next; p != NULL; p = next) {
		next = p->next;
		c->waiting_bytes -= mk_stanza_bytes(p->stanza);
		conn_deliver(c->inst, p);
	}
	mk_timer_stop(&f->timer);
	mk_stanza_unref(&f->request);
	conn_unref(&f->conn);
	mk_free(f);
}

static void on_timeout(struct mk_inst *, void *data)
{
	struct fetch *f = data;

	f->timer = NULL;
	fetch_end(f->conn, f);
}

static void fetch_begin(struct mk_inst *i, void *data)
{
	struct fetch *f = data, **at = &f->conn->fetches;

	while (*at != NULL)
		at = &(*at)->next;
	*at = f;
	if (f->conn->stream != NULL)
		f->timer = mk_timer_start(i, TIME_FOR_HOME, on_timeout, f);
	else
		fetch_end(f->conn, f);
}

void order_expect_roster(struct mk_inst *i, struct mk_stanza *request)
{
	struct conn *c = hosts_pick(mk_stanza_to(request), mk_stanza_from(request));
	struct fetch *f;

	if (c == NULL)
		return;
	f = mk_alloc(sizeof *f);
	*f = (struct fetch){ .conn = c, .request = mk_stanza_ref(request), .pushes_end = &f->pushes };
	if (c->worker == mk_worker_here())
		fetch_begin(i, f);
	else
		mk_worker_ask(i, c->worker, fetch_begin, f);
}

/* The first one, from f on, that asks for the roster of the sender of s; or NULL. */
static struct fetch *find(struct fetch *f, const struct mk_stanza *s)
{
	if (f == NULL || mk_stanza_kind(s) != MK_IQ || mk_stanza_from(s) == NULL)
		return NULL;
	while (f != NULL && !mk_jid_eq(mk_stanza_to(f->request), mk_stanza_from(s)))
		f = f->next;
	return f;
}

bool order_holds(struct parcel *p)
{
	struct fetch *f = mk_stanza_type(p->stanza) == MK_TYPE_SET ? find(p->conn->fetches, p->stanza) : NULL;

	if (f == NULL || mk_elem_child(mk_stanza_elem(p->stanza), "query", NS_ROSTER) == NULL)
		return false;
	p->conn->waiting_bytes += mk_stanza_bytes(p->stanza);
	p->next = NULL;
	*f->pushes_end = p;
	f->pushes_end = &p->next;
	return true;
}

void order_note_sent(struct conn *c, const struct mk_stanza *s)
{
	struct fetch *f = find(c->fetches, s);

	while (f != NULL && !mk_streq(mk_stanza_id(f->request), mk_stanza_id(s)))
		f = find(f->next, s);
	if (f != NULL && (mk_stanza_type(s) == MK_TYPE_RESULT || mk_stanza_type(s) == MK_TYPE_ERROR))
		fetch_end(c, f);
}

void order_end(struct conn *c)
{
	for (struct fetch *f = c->fetches, *next; f != NULL; f = next) {
		next = f->next;
		fetch_end(c, f);
	}
}
