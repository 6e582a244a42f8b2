/*
 * bosh/pack.c - sessions that go to the new program of an upgrade
 *
 * Connections don't go along. So the client sends its open requests again (XEP-0124 14.3). Those
 * that were handled count as answered without a payload; the others are new to the session.
 */
#include "session.h"

static void pack_kept(struct mk_pack *p, int64_t rid, mk_usec at, struct mk_str text)
{
	mk_pack_str(p, text);
	mk_pack_int(p, rid);
	mk_pack_usec(p, at);
}

static int pack(struct mk_link *l, struct mk_pack *p)
{
	const struct session *s = mk_link_data(l);

	if (s->taking != NULL || s->says_bye || s->moves || !s->has_begun)
		return -MK_EPERM;
	mk_pack_str(p, mk_strz(s->sid));
	mk_pack_str(p, mk_strz(s->type));
	mk_pack_str(p, mk_strz(s->key));
	mk_pack_int(p, s->is_legacy);
	mk_pack_int(p, s->has_acks);
	mk_pack_int(p, s->hold);
	mk_pack_int(p, s->wait_ms);
	mk_pack_int(p, s->inactivity_ms);
	mk_pack_int(p, s->pause_ms);
	mk_pack_int(p, s->rid);
	mk_pack_int(p, s->missed);
	mk_pack_usec(p, s->polled);
	mk_pack_int(p, s->says_stream);
	mk_pack_str(p, (struct mk_str){ s->out.p, s->out.n });
	for (int k = 0; k <= HOLD_MAX; k++)
		if (s->kept[k].answer != NULL)
			pack_kept(p, s->kept[k].rid, s->kept[k].at, answer_text(s->kept[k].answer));
	for (const struct request *r = s->held; r != NULL; r = r->next)
		pack_kept(p, r->body.rid, mk_now_usec(), MK_STR("<body xmlns='" NS_BOSH "'/>"));
	mk_pack_str(p, MK_STR_NONE);
	return 0;
}

/* out is zeroed. */
static void unpack_text(struct mk_unpack *u, char *out, size_t size)
{
	struct mk_str s = mk_unpack_str(u);

	if (s.n >= size)
		mk_unpack_fail(u);
	else if (s.n > 0)
		memcpy(out, s.p, s.n);
}

static void *unpack(struct mk_inst *i, struct mk_link *l, struct mk_stream *st, struct mk_unpack *u)
{
	struct session *s = session_new(i, l);
	struct mk_str text;

	s->stream = st;
	s->has_begun = true;
	unpack_text(u, s->sid, sizeof s->sid);
	text = mk_unpack_str(u);
	s->type = mk_strndup(text.p, text.n);
	unpack_text(u, s->key, sizeof s->key);
	s->is_legacy = mk_unpack_int(u, 0, 1);
	s->has_acks = mk_unpack_int(u, 0, 1);
	s->hold = (uint8_t)mk_unpack_int(u, 0, HOLD_MAX);
	s->wait_ms = mk_unpack_int(u, 0, INT32_MAX);
	s->inactivity_ms = mk_unpack_int(u, 0, INT32_MAX);
	s->pause_ms = mk_unpack_int(u, -1, INT32_MAX);
	s->rid = mk_unpack_int(u, 0, INT64_MAX / 2);
	s->missed = mk_unpack_int(u, 0, INT64_MAX);
	s->polled = mk_unpack_usec(u);
	s->says_stream = mk_unpack_int(u, 0, 1);
	for (text = mk_unpack_str(u); text.n > 0;) {
		size_t n = body_element_size(text);

		session_add_output(s, (struct mk_str){ text.p, n });
		text = (struct mk_str){ text.p + n, text.n - n };
	}
	while ((text = mk_unpack_str(u)).p != NULL) {
		int64_t rid = mk_unpack_int(u, 0, s->rid);
		mk_usec at = mk_unpack_usec(u);

		session_keep(s, rid, at, answer_new(200, s->type, text, MK_STR_NONE, MK_STR_NONE));
	}
	/* The inactivity period starts now. */
	s->answered = mk_now_usec();
	mk_metric_add(i, M_OPEN, 1);
	session_add(s);
	return s;
}

const struct mk_stream_links session_links = { .size = sizeof session_links,
	.framing = &session_framing, .pack = pack, .unpack = unpack };
