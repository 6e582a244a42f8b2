/*
 * http/regions.c - passwords and tokens that another region has to check (meerkat/carry.h)
 *
 * The question is a byte that tells what to check, a name, a code and the secret, with a zero byte between
 * them. The answer is JSON. All of this runs in jobs.
 */
#include "http.h"

#include <meerkat/rights.h>
#include <meerkat/server.h>

#include "../lib/json-members/json_members.h"
#include "../lib/text/text.h"

enum { TOKEN = 't', PASSWORD = 'p', PASSWORD_AND_CODE = 'c', LIMITED_SESSION = 'l' };

/* ---- the region that is asked --------------------------------------------------------- */

static struct mk_str answer_write(struct mk_arena *a, const struct http_who *w)
{
	const struct mk_cmd_asker *asker = &w->asker;
	struct mk_json *o = mk_json_object();

	mk_json_put(o, "known", mk_json_new_int(w->known));
	mk_json_put(o, "is_domains", mk_json_new_bool(w->is_domains));
	mk_json_put(o, "lacks_code", mk_json_new_bool(w->lacks_code));
	mk_json_put(o, "lacks_account", mk_json_new_bool(w->lacks_account));
	mk_json_put(o, "is_no_guess", mk_json_new_bool(w->is_no_guess));
	mk_json_put(o, "is_login_token", mk_json_new_bool(w->is_login_token));
	json_put_optional(o, "grant", w->grant);
	json_put_optional(o, "suspension", w->suspension);
	mk_json_put(o, "login", mk_json_new_int(w->login));
	json_put_optional(o, "domain", asker->domain != NULL ? mk_jid_full(asker->domain) : NULL);
	json_put_optional(o, "account", asker->account != NULL ? mk_jid_full(asker->account) : NULL);
	json_put_optional(o, "name", asker->name);
	json_put_optional(o, "commands", asker->commands);
	mk_json_put(o, "only_reads", mk_json_new_bool(asker->only_reads));
	return json_finish(a, &o);
}

/* Removes a text and its zero byte from the front of *s. NULL if there is none. */
static const char *take_text(struct mk_str *s)
{
	struct mk_str text;

	return take_until(s, '\0', &text) ? text.p : NULL;
}

static void check(struct mk_inst *i, struct mk_store *st, struct http_who *w)
{
	const struct mk_jid *account = w->account;

	if (mk_logins_are_refused() || (account != NULL && mk_region_is_remote(account)))
		w->known = MK_AUTH_LATER;
	else
		http_check_here(i, st, w);
	if (account == NULL)
		account = w->asker.account;
	if (w->known == MK_AUTH_YES && account != NULL && !w->is_domains &&
	    (w->suspension = http_suspension(w->arena, account)) != NULL)
		w->known = MK_AUTH_NO;
}

static int on_question(struct mk_inst *i, struct mk_store *st, struct mk_str, struct mk_str question,
	struct mk_str *answer_out)
{
	const char *name = take_text(&question), *code = take_text(&question);
	struct http_who w = { .arena = mk_store_arena(st), .secret = question };
	struct mk_jid *account = NULL;

	if (code == NULL || *name == '\0' || (*name != TOKEN && mk_jid_parsez(name + 1, &account) < 0))
		return -MK_EINVAL;
	w.account = account;
	w.code = *code != '\0' ? code : NULL;
	w.needs_code = *name == PASSWORD_AND_CODE;
	w.is_user = w.is_limited = *name == LIMITED_SESSION;
	/* Plugins expect a token to end with a zero byte. */
	w.secret.p = mk_arena_strndup(w.arena, question.p, question.n);
	check(i, st, &w);
	*answer_out = answer_write(w.arena, &w);
	explicit_bzero((char *)w.secret.p, w.secret.n);
	explicit_bzero((char *)question.p, question.n);
	http_asker_fini(&w.asker);
	mk_jid_unref(&account);
	return 0;
}

int http_regions_start(struct mk_inst *i)
{
	static const struct mk_region_answers answers = { sizeof answers, on_question };

	return mk_service_offer(i, MK_REGION_ANSWERS, 1, &answers);
}

/* ---- the region that asks ------------------------------------------------------------- */

static const char *text_of(struct mk_arena *a, const struct mk_json *o, const char *key)
{
	const char *text = json_optional_at(o, key);

	return text != NULL ? mk_arena_strdup(a, text) : NULL;
}

static bool flag_of(const struct mk_json *o, const char *key)
{
	return mk_json_bool(mk_json_get(o, key), false);
}

/* Whose token it is. */
static bool asker_read(const struct mk_json *o, struct http_who *w)
{
	const char *domain = text_of(w->arena, o, "domain"), *account = text_of(w->arena, o, "account");
	struct mk_jid *jids[2] = { NULL, NULL };
	bool is_valid = (domain == NULL || mk_jid_parsez(domain, &jids[0]) == 0) &&
		(account == NULL || mk_jid_parsez(account, &jids[1]) == 0);

	w->asker = (struct mk_cmd_asker){ .size = sizeof w->asker, .domain = jids[0], .account = jids[1],
		.name = text_of(w->arena, o, "name"), .commands = text_of(w->arena, o, "commands"),
		.is_token = true, .only_reads = flag_of(o, "only_reads") };
	if (!is_valid)
		http_asker_fini(&w->asker);
	return is_valid;
}

static enum mk_auth_answer answer_read(struct mk_str text, struct http_who *w)
{
	struct mk_json *o = NULL;
	int64_t known;

	if (mk_json_read(text, NULL, &o) < 0)
		return MK_AUTH_LATER;
	known = json_int_at(o, "known");
	w->is_domains = flag_of(o, "is_domains");
	w->lacks_code = flag_of(o, "lacks_code");
	w->lacks_account = flag_of(o, "lacks_account");
	w->is_no_guess = flag_of(o, "is_no_guess");
	w->is_login_token = flag_of(o, "is_login_token");
	w->grant = text_of(w->arena, o, "grant");
	w->suspension = text_of(w->arena, o, "suspension");
	w->login = json_int_at(o, "login");
	if (known < MK_AUTH_YES || known > MK_AUTH_LATER ||
	    (known == MK_AUTH_YES && w->account == NULL && !asker_read(o, w)))
		known = MK_AUTH_LATER;
	mk_json_free(&o);
	return (enum mk_auth_answer)known;
}

void http_check_in(struct mk_inst *i, struct mk_store *st, unsigned region, struct http_who *w)
{
	const char *name = w->account != NULL ? mk_jid_full(w->account) : "";
	const char *code = w->code != NULL ? w->code : "";
	size_t n = 1 + strlen(name) + 1 + strlen(code) + 1 + w->secret.n;
	char *question = mk_alloc(n), *at;
	struct mk_str answer;
	int r;

	question[0] = (char)(w->account == NULL ? TOKEN : w->is_limited ? LIMITED_SESSION
		: w->needs_code ? PASSWORD_AND_CODE : PASSWORD);
	at = stpcpy(stpcpy(question + 1, name) + 1, code) + 1;
	memcpy(at, w->secret.p, w->secret.n);
	r = mk_region_query(i, st, region, MK_STR(""), (struct mk_str){ question, n }, &answer);
	explicit_bzero(question, n);
	mk_free(question);
	/* A region that runs no HTTP knows no token. */
	w->known = r == 0 ? answer_read(answer, w)
		: r == -MK_EVERSION && w->account == NULL ? MK_AUTH_UNKNOWN : MK_AUTH_LATER;
}

unsigned http_find_token(struct mk_inst *i, struct mk_store *st, struct http_who *w)
{
	const uint64_t others = mk_region_others();
	bool is_one_missing = false;

	for (unsigned region = 1; region <= MK_REGION_MAX; region++) {
		if (!(others >> region & 1))
			continue;
		http_check_in(i, st, region, w);
		if (w->known == MK_AUTH_YES || w->known == MK_AUTH_NO)
			return region;
		is_one_missing |= w->known == MK_AUTH_LATER;
	}
	w->known = is_one_missing ? MK_AUTH_LATER : MK_AUTH_UNKNOWN;
	return 0;
}
