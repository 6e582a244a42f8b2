/*
 * adapter/stanza_frames.c - writes and reads the frames that carry stanzas
 *
 * A STANZA frame has a stanza as the journal stores it, with its id, its time and one recipient. If the same
 * stanza is sent to the same node next, as by a room or a presence broadcast, only the recipient is appended,
 * and the frame becomes a FANOUT frame. Any other frame for that node ends it, so the order is unchanged.
 * Each recipient keeps its own envelope, which is acknowledged and rerouted separately.
 *
 * A login brings many compact stanzas: the presence of occupants, and contacts' last items. Their frames
 * carry a summary, with which the receiver makes them again without parsing.
 * Stanzas that are neither journaled nor waited for are appended to the open frame as a whole.
 */
#include "cluster/adapter/adapter.h"

#include "base/uid.h"
#include "cluster/channel/batching.h"
#include "cluster/channel/channel.h"
#include "cluster/wire/field.h"
#include "loop/worker.h"
#include "route/nodes.h"
#include "route/route.h"
#include "route/shared.h"
#include "route/stage.h"
#include "stream/stream.h"
#include "xml/parse.h"
#include "store/journal_marks.h"
#include "base/ban.h"

enum { JOURNALED = 1, RENAMED = 2, REPLAYED = 4 };
enum {
	TAG_CLOCK = 1,
	TAG_STAGE = 2,
	TAG_SUMMARY = 8,               /* mk_stanza_summary */
	TAG_FROM = 9,                  /* always follows it, with the sender's address */
	TAG_ID = 10,                   /* always follows that, and may be empty */
	/* In a FANOUT frame, with the address of a recipient. */
	TAG_SHARED = 16,               /* it gets the same stanza as the recipient before it */
	TAG_COPY = 17,                 /* it gets a copy that is addressed to it */
	TAG_STANZA = 18,               /* with the body of a STANZA frame; more recipients may follow */
};
enum { JID_MAX = 3071 };
/* Of the addresses in one journal record. They count as memory of the stanza for each recipient. */
enum { RECIPIENTS_BYTES = 512 };

static _Thread_local struct mk_buf body, part;

void mk_adapter_stanza_frames_end(void)
{
	mk_buf_free(&body);
	mk_buf_free(&part);
}

/* ---- sending ------------------------------------------------------------------- */

static uint64_t flags_of(const struct mk_stanza *s)
{
	return (mk_stanza_is_kept(s) ? JOURNALED : 0) | (s->flags & MK_STANZA_RENAMED ? RENAMED : 0) |
	       (s->flags & MK_STANZA_REPLAYED ? REPLAYED : 0);
}

/* A stanza that a handler sent on behalf of an awaited message is complete when the peer has received it. */
static uint8_t awaited_of(const struct mk_parcel *p)
{
	return p->ticket != NULL ? p->stanza->awaited : MK_AWAITED_NOT;
}

static bool is_first_delivery(const struct mk_parcel *p)
{
	return mk_errand_of(p) == MK_ERRAND_DELIVER || mk_errand_of(p) == MK_ERRAND_ONCE;
}

/* MUC Light gives each member a journaled message of its own. */
static bool may_have_copies(const struct mk_parcel *p)
{
	const struct mk_stanza *s = p->stanza;

	return s->type == MK_TYPE_GROUPCHAT && mk_errand_of(p) == MK_ERRAND_ONCE && s->to != NULL &&
	       mk_jid_eq(s->to, p->to);
}

static bool may_fan_out(const struct mk_parcel *p)
{
	const struct mk_stanza *s = p->stanza;

	return (s->to == NULL || (s->flags & MK_STANZA_FANOUT) || s->type == MK_TYPE_GROUPCHAT) &&
	       is_first_delivery(p);
}

static bool differ_only_in_to(const struct mk_stanza *a, const struct mk_stanza *b)
{
	size_t n;

	if (mk_stanza_uid(a) != mk_stanza_uid(b) || flags_of(a) != flags_of(b))
		return false;
	mk_buf_clear(&body);
	mk_stanza_render_alone(&body, a, a->to);
	n = body.n;
	mk_stanza_render_alone(&body, b, a->to);
	return body.n == 2 * n && memcmp(body.p, body.p + n, n) == 0;
}

/* The tag under which p can follow `last` in a frame, or 0. */
static int tag_after(const struct mk_parcel *last, const struct mk_parcel *p)
{
	if (last == NULL || last->kind != p->kind || last->hops != p->hops ||
	    awaited_of(last) != awaited_of(p))
		return 0;
	if (last->stanza == p->stanza)
		return TAG_SHARED;
	if (may_have_copies(last) && may_have_copies(p) && differ_only_in_to(last->stanza, p->stanza))
		return TAG_COPY;
	return 0;
}

static struct mk_str write_stanza(const struct mk_parcel *p)
{
	const struct mk_stanza *s = p->stanza;
	const uint64_t summary = mk_stanza_summary(s);
	size_t at;

	mk_buf_clear(&body);
	mk_field_add_int(&body, mk_errand_of(p));
	mk_field_add_int(&body, flags_of(s));
	mk_field_add_int(&body, awaited_of(p));
	mk_field_add_int(&body, p->hops);
	mk_field_add_u64(&body, (uint64_t)mk_stanza_uid(s));
	mk_field_add_int(&body, (uint64_t)s->time_ms);
	mk_field_add_str(&body, mk_strz(mk_jid_full(p->to)));
	/* The length of the XML is filled in afterwards. */
	at = body.n;
	mk_field_add_u64(&body, 0);
	mk_stanza_render_alone(&body, s, NULL);
	memcpy(body.p + at, &(uint64_t){ htole64(body.n - at - 8) }, 8);
	if (s->match & MK_M_MESSAGE)
		mk_field_add_tagged(&body, TAG_CLOCK, (uint64_t)mk_uid_clock());
	if (!is_first_delivery(p))
		mk_field_add_tagged(&body, TAG_STAGE, mk_stanza_stage(s));
	if (summary != 0) {
		mk_field_add_tagged(&body, TAG_SUMMARY, summary);
		mk_field_add_int(&body, TAG_FROM);
		mk_field_add_str(&body, (struct mk_str){ s->from->text, s->from->full_n });
		mk_field_add_int(&body, TAG_ID);
		mk_field_add_str(&body, mk_strz(s->id));
	}
	return (struct mk_str){ body.p, body.n };
}

/* A lost node's unacknowledged stanzas are routed again, which a request should risk as briefly as possible.
 * With a ticket a client is waiting, and after a hop the node before this one may be. */
static enum mk_channel_ack ack_of(const struct mk_parcel *p)
{
	if (awaited_of(p) != MK_AWAITED_NOT)
		return MK_ACK_PROCESSED;
	if (p->stanza->kind == MK_IQ || p->hops != 0 || !is_first_delivery(p))
		return MK_ACK_RECEIVED;
	return p->ticket != NULL ? MK_ACK_COMMITTED : MK_ACK_BATCHED;
}

static bool may_share_frame(const struct mk_parcel *p)
{
	return p != NULL && p->kind != &mk_messages && ack_of(p) == MK_ACK_BATCHED &&
	       !mk_stanza_is_kept(p->stanza);
}

static void extend(int peer, int tag, struct mk_str text, struct mk_parcel *p)
{
	if (tag == TAG_STANZA)
		mk_batching_count_frame();
	mk_buf_clear(&part);
	mk_field_add_int(&part, (uint64_t)tag);
	mk_field_add_str(&part, text);
	mk_channel_extend(peer, MK_FRAME_FANOUT, (struct mk_str){ part.p, part.n }, p);
}

void mk_adapter_send_stanza(int peer, struct mk_parcel *p)
{
	const struct mk_parcel *last = mk_channel_open_context(peer);
	const bool fans_out = may_fan_out(p);
	const int tag = fans_out ? tag_after(last, p) : 0;

	if (tag != 0)
		extend(peer, tag, mk_strz(mk_jid_full(p->to)), p);
	else if (may_share_frame(last) && may_share_frame(p))
		extend(peer, TAG_STANZA, write_stanza(p), p);
	else if (fans_out)
		mk_channel_send_open(peer, MK_FRAME_STANZA, write_stanza(p), p, ack_of(p));
	else
		mk_channel_send(peer, MK_FRAME_STANZA, write_stanza(p), p, ack_of(p));
	mk_channel_track(peer, p);
}

/* ---- receiving ----------------------------------------------------------------- */

struct mk_stanza *mk_adapter_stanza(struct mk_str xml, uint64_t flags)
{
	struct mk_stanza *s = mk_stanza_alloc();
	struct mk_elem *root;

	if (mk_parse_elem(mk_input_parser(), MK_NS_CLIENT, MK_PARSE_ALONE, s->arena, xml.p, xml.n,
	                  &root) < 0 ||
	    mk_stanza_adopt(s, root, NULL) < 0 || mk_stanza_read_addresses(s) < 0) {
		mk_stanza_unref(&s);
		return NULL;
	}
	if (flags & RENAMED)
		s->flags |= MK_STANZA_RENAMED;
	if (flags & REPLAYED)
		s->flags |= MK_STANZA_REPLAYED;
	return s;
}

struct received {
	enum mk_errand errand;
	uint64_t flags, summary;
	uint8_t awaited, stage;
	unsigned hops;
	int64_t uid, time_ms, clock_ms;
	struct mk_str to, xml;
	struct mk_str from, id;        /* only with a summary */
	struct mk_fields more;         /* the other recipients; empty in a STANZA frame */
};

static bool read_text(struct mk_fields *b, uint64_t tag, struct mk_str *out)
{
	if (mk_field_int(b, UINT64_MAX) != tag)
		return false;
	*out = mk_field_str(b, SIZE_MAX);
	return true;
}

static bool read_frame(const struct mk_frame *f, struct received *r)
{
	struct mk_fields b = mk_fields_of(f->body);

	r->errand = (enum mk_errand)mk_field_int(&b, MK_ERRAND_ONCE);
	r->flags = mk_field_int(&b, UINT64_MAX);
	r->awaited = (uint8_t)mk_field_int(&b, MK_AWAITED_ROWS);
	r->hops = (unsigned)mk_field_int(&b, UINT8_MAX - 1);
	r->uid = (int64_t)mk_field_u64(&b);
	r->time_ms = (int64_t)mk_field_int(&b, INT64_MAX);
	r->to = mk_field_str(&b, JID_MAX);
	r->xml = mk_field_bytes(&b, mk_field_u64(&b));
	r->clock_ms = (int64_t)(mk_field_tagged(&b, TAG_CLOCK) & INT64_MAX);
	r->stage = mk_field_tagged(&b, TAG_STAGE) &
		(MK_STAGE_FINISHED | MK_STAGE_RECIPIENT_ONLY | MK_STAGE_DELIVERED | MK_STAGE_RECEIVED);
	if ((r->stage & MK_STAGE_FINISHED) < MK_STAGE_ACCEPTED)
		r->stage &= (uint8_t)~MK_STAGE_DELIVERED;
	if ((r->stage & (MK_STAGE_FINISHED | MK_STAGE_DELIVERED)) != MK_STAGE_ACCEPTED)
		r->stage &= (uint8_t)~MK_STAGE_RECEIVED;
	r->summary = mk_field_tagged(&b, TAG_SUMMARY);
	r->from = r->id = MK_STR_NONE;
	if (r->summary != 0 && !(read_text(&b, TAG_FROM, &r->from) && read_text(&b, TAG_ID, &r->id)))
		return false;
	r->more = b;
	if (f->type != MK_FRAME_FANOUT)
		r->more.p = r->more.end;
	return mk_fields_end(&b) == 0;
}

/* Reads the next recipient into r->to. Returns its tag, or 0 after the last one. */
static uint64_t next_recipient(struct received *r)
{
	while (r->more.p < r->more.end) {
		uint64_t tag = mk_field_int(&r->more, UINT64_MAX);

		r->to = mk_field_str(&r->more, SIZE_MAX);
		if (tag == TAG_SHARED || tag == TAG_COPY || tag == TAG_STANZA)
			return tag;
	}
	return 0;
}

static struct mk_stanza *read_compact(const struct received *r)
{
	struct mk_stanza *s = NULL;
	struct mk_jid *from = NULL;

	if (r->from.n <= JID_MAX && mk_jid_parse(r->from, &from) == 0)
		s = mk_stanza_from_summary(r->summary, r->xml, from, r->id);
	mk_jid_unref(&from);
	return s;
}

/* Returns the frame's stanza, or NULL if it is malformed. to, if not NULL, replaces its address. */
static struct mk_stanza *read_stanza(const struct received *r, const struct mk_jid *to)
{
	struct mk_stanza *s = r->summary != 0 && r->flags == 0 && to == NULL ? read_compact(r)
		: mk_adapter_stanza(r->xml, r->flags);

	/* Handlers rely on presence and requests having a sender. */
	if (s != NULL && s->from == NULL && !(s->match & (MK_M_MESSAGE | MK_M_ANSWER | MK_M_ERROR)))
		mk_stanza_unref(&s);
	if (s == NULL)
		return NULL;
	if (to != NULL)
		mk_stanza_set_to(s, to);
	s->uid = r->uid;
	s->time_ms = r->time_ms;
	/* The sender's node has a record of its own for the sender's handlers. */
	s->stage = r->errand != MK_ERRAND_RECOVER && s->to != NULL ? r->stage | MK_STAGE_RECIPIENT_ONLY
		: r->stage;
	if (s->match & MK_M_MESSAGE)
		mk_uid_heard(r->uid, r->clock_ms);
	else
		mk_uid_seen(r->uid);
	return s;
}

static void accept_stanza(const struct received *r, struct mk_stanza *s)
{
	mk_stanza_seal(s);
	if (r->flags & JOURNALED)
		mk_channel_journal(s);
	if (r->awaited != MK_AWAITED_NOT) {
		s->awaited = r->awaited;
		mk_channel_await(s);
	}
}

/* Journals *s for r->to and some of the recipients after it, and replaces it with the stanza to route.
 * Returns the number of those recipients. */
static size_t accept_shared(const struct received *r, struct mk_stanza **s)
{
	struct mk_stanza *record = *s;
	struct received ahead = *r;
	size_t n = 0;

	mk_buf_clear(&body);
	do {
		mk_buf_add(&body, " ", 1);
		mk_buf_add(&body, ahead.to.p, ahead.to.n);
		n++;
	} while (body.n < RECIPIENTS_BYTES && next_recipient(&ahead) == TAG_SHARED && ahead.to.n <= JID_MAX);
	*s = mk_shared_record(record, mk_buf_z(&body));
	(*s)->awaited = r->awaited;
	accept_stanza(r, record);
	mk_stanza_unref(&record);
	return n;
}

static bool parse_recipient(const struct received *r, struct mk_jid **out)
{
	return r->to.n <= JID_MAX && mk_jid_parse(r->to, out) == 0;
}

/* Routes the stanza to r->to, and to recipients after it that share it. Leaves r at the next one. */
static bool route_stanza(struct received *r, uint64_t *tag)
{
	struct mk_jid *to = NULL;
	struct mk_stanza *s = parse_recipient(r, &to) ? read_stanza(r, *tag == TAG_COPY ? to : NULL) : NULL;
	size_t left = SIZE_MAX;

	if (s == NULL) {
		mk_jid_unref(&to);
		return false;
	}
	if ((r->flags & JOURNALED) && mk_jid_is_bare(to) && mk_is_shared(s) && !mk_jid_bare_eq(s->to, to)) {
		left = accept_shared(r, &s);
		*tag = next_recipient(r);
	} else {
		*tag = next_recipient(r);
		if (*tag == TAG_SHARED)
			s->flags |= MK_STANZA_FANOUT;
		accept_stanza(r, s);
	}
	for (; *tag == TAG_SHARED && --left != 0; *tag = next_recipient(r)) {
		mk_route_arrived(&(struct mk_stanza *){ mk_stanza_ref(s) }, to, r->errand, r->hops);
		mk_jid_unref(&to);
		if (!parse_recipient(r, &to)) {
			mk_stanza_unref(&s);
			return false;
		}
	}
	mk_route_arrived(&s, to, r->errand, r->hops);
	mk_jid_unref(&to);
	return true;
}

/* Replaces r with the stanza whose text is in r->to. */
static bool read_next_stanza(struct received *r)
{
	const struct mk_fields more = r->more;
	bool is_valid = read_frame(&(struct mk_frame){ .type = MK_FRAME_STANZA, .body = r->to }, r);

	r->more = more;
	return is_valid;
}

bool mk_adapter_receive_stanza(const struct mk_frame *f)
{
	struct received r;
	uint64_t tag = 0;
	bool is_valid = true;

	if (!read_frame(f, &r))
		return false;
	do {
		if ((tag != TAG_STANZA || read_next_stanza(&r)) && route_stanza(&r, &tag))
			continue;
		/* The frame is not sent again, so a malformed stanza must not take the others with it. */
		is_valid = false;
		do
			tag = next_recipient(&r);
		while (tag != 0 && tag != TAG_STANZA);
	} while (tag != 0);
	return is_valid;
}
