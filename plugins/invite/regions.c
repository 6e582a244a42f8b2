/*
 * invite/regions.c - invitations that were made in another region (meerkat/carry.h)
 *
 * An invitation is stored where it was made. The question is its token, and the answer is JSON. A question
 * that is JSON has the form of the web page, and its answer is one byte, an enum mk_registration_result.
 */
#include <meerkat/carry.h>

#include "../lib/json-members/json_members.h"
#include "invite.h"

static int on_submission(struct mk_inst *i, struct mk_store *st, struct mk_str domain, struct mk_str question,
	struct mk_str *answer_out)
{
	char *result = mk_arena_alloc(mk_store_arena(st), 1);
	struct mk_json *o = NULL;
	struct submission s = { 0 };
	int r = mk_json_read(question, NULL, &o);

	if (r < 0)
		return -MK_ENOENT;
	s.token = json_text_at(o, "token");
	s.password = json_text_at(o, "password");
	s.address = json_text_at(o, "address");
	r = mk_jid_make(mk_strz(json_text_at(o, "username")), domain, MK_STR_NONE, &s.user);
	*result = (char)(r == 0 ? invite_submit(i, st, &s) : MK_REGISTRATION_NAME_INVALID);
	*answer_out = (struct mk_str){ result, 1 };
	invite_wipe(mk_strz(s.password));
	mk_jid_unref(&s.user);
	mk_json_free(&o);
	return 0;
}

enum mk_registration_result invite_submit_elsewhere(struct mk_inst *i, struct mk_store *st, unsigned region,
	const struct submission *s)
{
	struct mk_json *o = mk_json_object();
	struct mk_str question, answer;
	int r;

	json_put_text(o, "token", s->token);
	json_put_str(o, "username", mk_jid_local(s->user));
	json_put_text(o, "password", s->password);
	json_put_text(o, "address", s->address);
	question = mk_json_write(mk_store_arena(st), o);
	r = mk_region_query(i, st, region, mk_jid_domain(s->user), question, &answer);
	invite_wipe(question);
	invite_wipe(mk_strz(json_text_at(o, "password")));
	mk_json_free(&o);
	return r == 0 && answer.n == 1 ? (enum mk_registration_result)answer.p[0] : MK_REGISTRATION_LATER;
}

static int on_question(struct mk_inst *i, struct mk_store *st, struct mk_str domain, struct mk_str question,
	struct mk_str *answer_out)
{
	struct mk_arena *a = mk_store_arena(st);
	struct mk_json *o;
	struct invite v;
	int r;

	if (question.n >= INVITE_TOKEN)
		return on_submission(i, st, domain, question, answer_out);
	r = mk_utf8_valid(question.p, question.n)
		? invite_find(i, st, domain, mk_arena_strndup(a, question.p, question.n), &v)
		: -MK_ENOENT;
	if (r < 0)
		return r;
	o = mk_json_object();
	json_put_text(o, "inviter", v.inviter);
	json_put_text(o, "username", v.username);
	mk_json_put(o, "flags", mk_json_new_int(v.flags));
	*answer_out = json_finish(a, &o);
	return 0;
}

static int answer_read(struct mk_arena *a, struct mk_str text, struct invite *v)
{
	struct mk_json *o = NULL;

	if (mk_json_read(text, NULL, &o) < 0)
		return -MK_EAGAIN;
	v->inviter = mk_arena_strdup(a, json_text_at(o, "inviter"));
	v->username = mk_arena_strdup(a, json_text_at(o, "username"));
	v->flags = (uint32_t)json_int_at(o, "flags");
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
