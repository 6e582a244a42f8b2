/*
 * mam/bound.c - what a client that binds by Bind 2 is told of its archive (XEP-0386 3.2)
 *
 * Its first and last entry stand in <bound/>, and what waits for delivery in the archive
 * counts as delivered: such a client reads it there. What the archive does not have waits
 * on elsewhere, and is delivered; so is what comes from now on until the client is
 * available. Messages that another client is still being given go on waiting for that one.
 *
 * The account is held meanwhile, so that nothing comes between the two.
 */
#include "moved.h"
#include "workarounds.h"

#include <meerkat/admission.h>

#define PAGE 500                       /* of a job                              */

struct bound {
	struct mk_stream *stream;      /* as long as there is a reply           */
	struct mk_jid *account;        /* ref                                   */
	struct ends ends;
	bool is_read, more;
	bool has_other_recipient;
	bool reads_one_page;
	int64_t id[PAGE];              /* the last page of what waited          */
	uint32_t n;
};

static void id_add(void *arg, const struct mk_archive_entry *entry)
{
	struct bound *b = arg;

	b->id[b->n++] = entry->id;
}

/* The client gets what waits only by reading on from its last id. False: storage failed. */
static bool put_in_reach(struct bound *b, struct mk_store *st)
{
	struct owner o = owner_of_account(b->account);
	bool has_moved = false;

	if (is_clustered && late_move_waiting(st, o, b->id, b->n, b->n < PAGE, &has_moved) != MK_STORE_OK)
		return false;
	if (has_moved)
		b->is_read = ends_read(st, o, &b->ends) == MK_STORE_OK;
	return b->is_read;
}

static void work(struct mk_inst *i, struct mk_store *st, void *data)
{
	const struct mam_conf *c = mk_inst_conf(i);
	struct bound *b = data;
	int64_t after = b->n != 0 ? b->id[b->n - 1] : 0;

	mk_append_wait_briefly(true);
	if (!b->is_read) {
		svc_waiting_ahead(i, st, b->account, after, PAGE);
		b->is_read = ends_read(st, owner_of_account(b->account), &b->ends) == MK_STORE_OK;
	}
	b->n = 0;
	b->more = b->is_read && b->ends.id[1] != 0 &&
		svc_waiting(i, st, b->account, after, PAGE, id_add, b) > 0 && put_in_reach(b, st) &&
		!b->has_other_recipient && (!b->reads_one_page || b->n < c->page) &&
		svc_delivered(i, st, b->account, b->id, b->n) == 0;
	mk_append_wait_briefly(false);
}

/* Without storage there is no <metadata/> (a SHOULD), and what waits is delivered. */
static void done(struct mk_inst *i, struct mk_elem *reply, void *data)
{
	struct bound *b = data;

	if (reply != NULL && b->more) {
		b->more = false;
		mk_inline_job(i, b->stream, reply, work, done, b);
		return;
	}
	if (reply != NULL && b->is_read)
		ends_tell(&b->ends, mk_elem_add(reply, "metadata", NS_MAM));
	mk_jid_unref(&b->account);
	mk_free(b);
}

static bool has_other_recipient(const struct mk_session *own)
{
	const struct mk_entity *e = mk_session_entity(own);

	for (const struct mk_session *s = mk_entity_sessions(e); s != NULL; s = mk_session_next(s))
		if (s != own && mk_session_is_open(s) && mk_session_stream(s) != NULL &&
		    mk_session_is_available(s) && mk_session_priority(s) >= 0)
			return true;
	return false;
}

/* Kaidan catches up with a single query that names no page size, and would miss the rest. */
static bool reads_one_page(const struct mk_stream *st)
{
	const struct mk_elem *login = mk_stream_authenticate(st);
	const struct mk_elem *agent = login != NULL ? mk_elem_child(login, "user-agent", NULL) : NULL;

	return agent != NULL && mk_str_eqz(mk_elem_child_text(agent, "software", NULL), "Kaidan");
}

static void on_bind(struct mk_inst *i, struct mk_stream *st, const struct mk_elem *request,
	struct mk_elem *reply)
{
	struct bound *b = mk_alloc(sizeof *b);

	(void)request;
	b->stream = st;
	b->has_other_recipient = has_other_recipient(mk_stream_session(st));
	b->reads_one_page = mk_workaround(i, &wa_one_page) && reads_one_page(st);
	if (b->reads_one_page)
		query_expect_one_page(mk_stream_session(st));
	b->account = mk_jid_ref(mk_stream_jid(st));
	mk_inline_job(i, st, reply, work, done, b);
}

int bound_start(struct mk_inst *i)
{
	static const struct mk_inline_request bind = { .size = sizeof bind,
		.where = MK_INLINE_BIND2, .xmlns = "urn:xmpp:bind:0", .name = "bind", .fn = on_bind };

	return mk_inline_handle(i, &bind);
}
