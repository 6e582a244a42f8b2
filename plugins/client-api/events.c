/*
 * client-api/events.c - messages as events, and who may hear them
 */
#include "../lib/http-answers/http_answers.h"
#include "../lib/json-members/json_members.h"
#include "client-api.h"
#include "workarounds.h"

struct form { struct sse_form sse; bool is_mongooseim; };

static struct mk_str event_of(const struct sse_form *f, struct mk_arena *a, const struct mk_elem *m,
	int64_t id, bool is_kept)
{
	bool is_mongooseim = ((const struct form *)f)->is_mongooseim;
	bool is_room = mk_streq(mk_elem_attr(m, "type"), "groupchat");
	struct mk_json *o = is_room ? room_message_json(m, id, is_mongooseim)
		: message_json(m, id, is_mongooseim);
	const char *from = mk_elem_attr(m, "from");
	struct mk_str data;

	if (o == NULL)
		return MK_STR_NONE;
	if (is_room && from != NULL)
		json_put_str(o, "room", (struct mk_str){ from, strcspn(from, "@") });
	/* In events MongooseIM has microseconds. */
	mk_json_put(o, "timestamp", mk_json_new_int(mk_uid_time(id) * 1000));
	data = json_finish(a, &o);
	return sse_event(a, is_kept ? id : 0, is_room ? "room.message" : "message", data);
}

void events_open(struct mk_inst *i, const struct mk_http *h, struct mk_http_req *r)
{
	static struct form forms[] = { { { .event = event_of }, false }, { { .event = event_of }, true } };
	const struct mk_jid *me = h->account(r);
	int64_t max = ((const struct client_conf *)mk_inst_conf(i))->max_streams;

	if (me == NULL || h->asker(r)->commands != NULL)
		answer_plain(h, r, 403,
			"Only an account can do that, with its password or a token of its own");
	else if (!sse_has_room(h, r, me, max))
		answer_plain(h, r, 429, mk_arena_printf(h->arena(r), SSE_TOO_MANY, (long long)max));
	else
		sse_open(i, h, r, me, &forms[mk_domain_workaround(me, &wa_answers)].sse);
}
