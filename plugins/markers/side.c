/*
 * markers/side.c - one side of a conversation as an answer has it, from this region or another
 */
#include "markers.h"

#include <meerkat/region.h>

#define READ "read-side"

enum mk_store_status side_write(struct mk_store *st, const struct side *s, int64_t since,
	struct mk_elem *answer)
{
	struct marker *m;
	char stamp[32];
	uint32_t n;
	enum mk_store_status status = markers_read(st, s, since, &m, &n);

	for (uint32_t k = 0; status == MK_STORE_OK && k < n; k++) {
		struct mk_elem *e = mk_elem_add(answer, "marker", NULL);

		mk_elem_set_str(e, "id", m[k].marked);
		mk_elem_set_str(e, "from", m[k].from);
		mk_elem_set_str(e, "type", m[k].type);
		mk_time_format(stamp, mk_uid_time(m[k].id));
		mk_elem_set(e, "timestamp", stamp);
		if (s->thread.n != 0)
			mk_elem_set_str(e, "thread", s->thread);
	}
	return status;
}

void side_ask(struct mk_inst *i, const struct mk_jid *peer, const struct side *s, int64_t since,
	void (*done)(struct mk_inst *i, const struct mk_cluster_reply *replies, size_t n, void *data),
	void *data)
{
	struct mk_elem *e = mk_elem_new(mk_turn_arena(), "side", NS_SMART);

	mk_elem_set_str(e, "domain", s->domain);
	mk_elem_set_str(e, "to", s->to);
	if (s->thread.n != 0)
		mk_elem_set_str(e, "thread", s->thread);
	if (s->from.n != 0)
		mk_elem_set_str(e, "from", s->from);
	mk_elem_set_int(e, "since", since);
	mk_region_ask(i, &(struct mk_cluster_msg){ .size = sizeof(struct mk_cluster_msg), .version = 1,
		.name = READ, .node = MK_CLUSTER_HOME, .about = peer,
		.bytes = mk_elem_write(mk_turn_arena(), e) }, ASK_MS, done, data);
}

struct reading {
	struct mk_cluster_question *question;
	struct mk_arena *arena;
	struct mk_elem *asked;
	struct mk_str answer;          /* n 0: storage has failed               */
};

static void read_job(struct mk_inst *, struct mk_store *st, void *data)
{
	struct reading *r = data;
	struct mk_elem *answer = mk_elem_new(r->arena, "query", NS_SMART);
	struct side s = { mk_strz(mk_elem_attr(r->asked, "domain")), mk_strz(mk_elem_attr(r->asked, "to")),
		mk_strz(mk_elem_attr(r->asked, "thread")), mk_strz(mk_elem_attr(r->asked, "from")) };
	int64_t since;

	if (mk_parse_int(mk_strz(mk_elem_attr(r->asked, "since")), INT64_MIN, INT64_MAX, &since) == 0 &&
	    markers_settle(st) == MK_STORE_OK && side_write(st, &s, since, answer) == MK_STORE_OK)
		r->answer = mk_elem_write(r->arena, answer);
}

static void read_done(struct mk_inst *, void *data)
{
	struct reading *r = data;

	mk_cluster_answer(&r->question, r->answer.n != 0 ? 0 : -MK_EIO, r->answer);
	mk_arena_free(&r->arena);
	mk_free(r);
}

static void on_read(struct mk_inst *i, const struct mk_cluster_msg *m, struct mk_entity *,
	struct mk_cluster_question *q)
{
	struct reading *r;

	if (q == NULL)
		return;
	r = mk_alloc(sizeof *r);
	*r = (struct reading){ .question = q, .arena = mk_arena_new() };
	if (mk_elem_read(r->arena, m->bytes, &r->asked) == 0)
		mk_job(i, read_job, read_done, r);
	else
		read_done(i, r);
}

int side_start(struct mk_inst *i) { return mk_cluster_handle(i, READ, 1, on_read); }
