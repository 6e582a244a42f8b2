/*
 * s2s/handover.c - incoming streams that can't be resumed go to the new process of an upgrade
 *
 * Such a stream can't be ended without a loss: a stanza that crosses our closing tag is never acknowledged.
 * Prosody returns it to its sender, and a room then removes the recipient. So the connection stays open.
 *
 * That also holds for a bidirectional stream that this server has opened, which becomes an incoming one for
 * that. Otherwise Prosody would open a new one, on which new stanzas overtake those that it has queued.
 *
 * So does a stream in one direction whose peer is slow to acknowledge, since the new process would send those
 * stanzas again. The peer gains no trust by that: it could have offered both directions.
 */
#include "in.h"
#include "out.h"

#include <search.h>

#define ACK_USEC 2000000               /* of the 5 s for which an upgrade waits */

bool in_can_hand_over(const struct in *n)
{
	return n->has_proved && !n->is_resumable && n->finishing == 0 && mk_xmlstream_can_pack(n->x);
}

/* Answers about dialback keys would come to this process. Without open questions, all pairs are proved. */
bool in_is_handed_over(const struct in *n) { return n->asked_n == 0 && in_can_hand_over(n); }

static void restore_pair(struct in *n, const struct mk_jid *from, const struct mk_jid *to, bool is_implied)
{
	struct pair *p = pairs_add(&n->pairs, from, to);

	p->is_proved = true;
	p->is_implied = is_implied;
	record_in(p->record, 1);
	record_begin(p->record, FROM_IT);
	record_say(p->record, FROM_IT, "Its server at %s has proved the domain before the last upgrade, and "
		"writes to %s.", mk_link_remote(mk_xmlstream_link(n->x)), mk_jid_full(to));
}

/* ---- streams that this server has opened --------------------------------------------- */

/* An incoming stream carries our stanzas to one domain, and none of our dialback requests. */
static int check_outgoing(const struct out *o)
{
	bool is_settled = o->asked == NULL && o->acks.counts == o->acks.is_enabled;
	bool is_in_doubt = o->acks.counts && o->acks.n != 0;

	if (!(o->is_bidi || is_in_doubt) || o->is_zero || o->host != NULL || o->routes == NULL)
		return -MK_EPERM;
	for (const struct route *t = o->routes; t != NULL; t = t->beside)
		if (t->is_guest || !t->is_open)
			return -MK_EPERM;
	if (!o->is_bidi && mk_now_usec() - o->remote->all->stage_since < ACK_USEC)
		return -MK_EAGAIN;
	return is_settled ? 0 : -MK_EAGAIN;
}

int in_from_out(struct out *o)
{
	const struct settings *c = mk_inst_conf(inst(o));
	struct in *n = mk_alloc(sizeof *n);
	int r = check_outgoing(o);

	if (r < 0 || (r = mk_xmlstream_make_accepted(o->x, &in_stream_ops, n)) < 0) {
		mk_free(n);
		return r;
	}
	*n = (struct in){ .inst = inst(o), .x = o->x, .from = mk_jid_ref(o->remote->jid),
		.to = mk_jid_ref(o->from), .end = &n->first, .has_logged_in = true, .is_both = true, .out = o,
		.max_bytes = mk_xmlstream_allow(o->x, (uint32_t)c->max_stanza_in),
		.handled = o->acks.handled, .kept = o->acks.kept };
	mk_token(n->id, sizeof n->id, 20);
	for (const struct route *t = o->routes; t != NULL; t = t->beside)
		restore_pair(n, n->from, t->from, false);
	in_adopt(n);
	if (o->acks.is_enabled)
		n->tally = tally_new(n->from, n->id, &n->handled);
	if (acks_stop_receiving(&o->acks))
		in_answer_request(n);
	out_deactivate(o);
	o->host = n;
	o->is_bidi = false;
	o->is_ready = true;
	routes_flush(o);
	return 0;
}

/* ---- writing ------------------------------------------------------------------------- */

void in_pack(struct mk_xmlstream *x, struct mk_pack *p)
{
	const struct in *n = mk_xmlstream_data(x);

	mk_pack_str(p, mk_strz(n->id));
	mk_pack_jid(p, n->from);
	mk_pack_jid(p, n->to);
	mk_pack_int(p, n->has_logged_in);
	mk_pack_int(p, n->is_certified);
	mk_pack_int(p, n->is_both);
	mk_pack_int(p, n->is_zero);
	mk_pack_int(p, n->max_bytes);
	mk_pack_int(p, n->handled);
	for (const struct pair *pair = n->pairs.first; pair != NULL; pair = pair->next) {
		if (!pair->is_proved)
			continue;
		mk_pack_jid(p, pair->from);
		mk_pack_jid(p, pair->to);
		mk_pack_int(p, pair->is_implied);
	}
	mk_pack_jid(p, NULL);          /* no more pairs follow                  */
	mk_pack_int(p, n->tally != NULL);
	mk_pack_jid(p, n->out != NULL ? out_from(n->out) : NULL);
	if (n->out != NULL)
		out_pack_flight(n->out, p);
}

static void pack_if_handed_over(const void *node, VISIT which, void *p)
{
	const struct in *n = *(struct in *const *)node;

	if ((which != postorder && which != leaf) || !in_is_handed_over(n))
		return;
	mk_pack_int(p, true);
	mk_xmlstream_pack(n->x, n->is_both ? n->from : NULL, p);
}

int ins_pack(struct mk_inst *, const struct mk_entity *, const struct mk_session *, const void *data,
	struct mk_pack *p)
{
	twalk_r(((const struct ins *)data)->tree, pack_if_handed_over, p);
	mk_pack_int(p, false);         /* no more follow                        */
	return 0;
}

/* ---- reading ------------------------------------------------------------------------- */

static void unpack_header(struct in *n, struct mk_unpack *u)
{
	struct mk_str id = mk_unpack_str(u);

	if (id.n != 0 && id.n < sizeof n->id)
		memcpy(n->id, id.p, id.n);
	else
		mk_unpack_fail(u);
	n->from = mk_unpack_jid(u);
	n->to = mk_unpack_jid(u);
	n->has_logged_in = mk_unpack_int(u, 0, 1) != 0;
	n->is_certified = mk_unpack_int(u, 0, 1) != 0;
	n->is_both = mk_unpack_int(u, 0, 1) != 0;
	n->is_zero = mk_unpack_int(u, 0, 1) != 0;
	n->max_bytes = (uint32_t)mk_unpack_int(u, 0, UINT32_MAX);
	/* The old process has waited until all that came was safe. */
	n->handled = n->kept = (uint32_t)mk_unpack_int(u, 0, UINT32_MAX);
}

static void unpack_pairs(struct in *n, struct mk_unpack *u)
{
	struct mk_jid *from;

	while ((from = mk_unpack_jid(u)) != NULL) {
		struct mk_jid *to = mk_unpack_jid(u);
		bool is_implied = mk_unpack_int(u, 0, 1) != 0;

		if (to != NULL)
			restore_pair(n, from, to, is_implied);
		else
			mk_unpack_fail(u);
		mk_jid_unref(&from);
		mk_jid_unref(&to);
	}
}

void *in_unpack(struct mk_inst *i, struct mk_xmlstream *x, struct mk_unpack *u, uint32_t)
{
	struct in *n = mk_alloc(sizeof *n);
	struct mk_jid *ours;
	bool counts;

	n->inst = i;
	n->x = x;
	n->end = &n->first;
	unpack_header(n, u);
	unpack_pairs(n, u);
	counts = mk_unpack_int(u, 0, 1) != 0;
	ours = mk_unpack_jid(u);
	if (!mk_unpack_ok(u) || n->pairs.first == NULL || (ours != NULL && n->from == NULL)) {
		mk_jid_unref(&ours);
		mk_jid_unref(&n->from);
		mk_jid_unref(&n->to);
		pairs_clear(&n->pairs);
		mk_free(n);
		return NULL;
	}
	in_adopt(n);
	if (counts)
		n->tally = tally_new(n->pairs.first->from, n->id, &n->handled);
	if (ours != NULL) {
		/* If stanzas are missing here, the server's next count is too high, and ends the stream. */
		n->out = out_over(i, n, x, n->from, ours);
		out_unpack_flight(n->out, u);
		mk_jid_unref(&ours);
	}
	return n;
}

void in_continued(struct mk_xmlstream *x)
{
	const struct in *n = mk_xmlstream_data(x);

	if (n->out != NULL)
		out_continue(n->out);
}

int ins_unpack(struct mk_inst *i, struct mk_entity *, struct mk_session *, void *,
	struct mk_unpack *u, uint32_t version)
{
	int r = 0;

	while (mk_unpack_int(u, 0, 1) != 0)
		if (mk_xmlstream_unpack(i, u, "jabber:server", &in_stream_ops, version) < 0)
			r = -MK_EINVAL;
	return r;
}
