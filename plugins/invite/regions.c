/*
 * invite/regions.c - invitations that were made in another region (meerkat/carry.h)
 *
 * An invitation is stored where it was made. The question is its token, and the answer is JSON.
 */
#include <meerkat/carry.h>

#include "invite.h"

static int on_question(struct mk_inst *i, struct mk_store *st, struct mk_str domain, struct mk_str question,
	struct mk_str *answer_out)
{
	struct mk_arena *a = mk_store_arena(st);
	struct mk_json *o;
	struct invite v;
	int r = question.n < INVITE_TOKEN && mk_utf8_valid(question.p, question.n)
		? invite_read(st, domain, mk_arena_strndup(a, question.p, question.n), &v) : -MK_ENOENT;

	(void)i;
	if (r < 0 || !invite_is_valid(&v))
		return r < 0 ? r : -MK_ENOENT;
	o = mk_json_object();
	mk_json_put(o, "inviter", mk_json_new_text(mk_strz(v.inviter)));
	mk_json_put(o, "username", mk_json_new_text(mk_strz(v.username)));
	mk_json_put(o, "flags", mk_json_new_int(v.flags));
	*answer_out = mk_json_write(a, o);
	mk_json_free(&o);
	return 0;
}

static int answer_read(struct mk_arena *a, struct mk_str text, struct invite *v)
{
	struct mk_json *o = NULL;

	if (mk_json_read(text, NULL, &o) < 0)
		return -MK_EAGAIN;
	v->inviter = mk_arena_strdup(a, mk_json_text(mk_json_get(o, "inviter"), ""));
	v->username = mk_arena_strdup(a, mk_json_text(mk_json_get(o, "username"), ""));
	v->flags = (uint32_t)mk_json_int(mk_json_get(o, "flags"), 0);
	mk_json_free(&o);
	return 0;
}

int invite_find_elsewhere(struct mk_inst *i, struct mk_store *st, struct mk_str domain, const char *token,
	struct invite *out)
{
	const uint64_t others = strlen(token) < INVITE_TOKEN ? mk_region_others() : 0;
	int result = -MK_ENOENT;

	*out = (struct invite){ .domain = domain, .token = token };
	for (unsigned region = 1; region <= MK_REGION_MAX; region++) {
		struct mk_str answer;
		int r;

		if (!(others >> region & 1))
			continue;
		r = mk_region_query(i, st, region, domain, mk_strz(token), &answer);
		if (r == 0 && answer_read(mk_store_arena(st), answer, out) == 0)
			return (int)region;
		if (r != -MK_ENOENT && r != -MK_EVERSION)
			result = -MK_EAGAIN;
	}
	return result;
}

int regions_start(struct mk_inst *i)
{
	static const struct mk_region_answers answers = { sizeof answers, on_question };

	return mk_service_offer(i, MK_REGION_ANSWERS, 1, &answers);
}
