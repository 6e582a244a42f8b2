/*
 * ctl/regions.c - see regions.h
 *
 * A request is JSON: {"command": "...", "args": {...}, "asker": {...}}. The reply is the command's answer.
 * Both regions check the asker's rights, and both log what changes something.
 */
#include "ctl/regions.h"

#include <stdlib.h>
#include <meerkat/address_state.h>
#include <meerkat/jid.h>
#include <meerkat/placement.h>
#include <meerkat/region.h>
#include <meerkat/rights.h>
#include "base/thread.h"
#include "domain/carrier.h"
#include "loop/job.h"
#include "plugin/inst.h"
#include "store/store.h"
#include "base/ban.h"

#define LIMIT_HOME_MS 120000
#define LIMIT_EACH_MS 10000
#define STOP_CHECK_USEC 100000
#define DISAGREE "the regions disagree about the home of this address"

struct mk_pool *mk_cmd_regions_pool;

/* ---- where a command runs ------------------------------------------------------------- */

static bool has_file(const struct mk_command *c)
{
	for (const struct mk_arg *a = c->args; a != NULL && a->name != NULL; a++)
		if (mk_arg_type(a) == MK_ARG_FILE || mk_arg_type(a) == MK_ARG_FILE_NEW)
			return true;
	return false;
}

/* Each region has all domains, and these commands see to the other regions themselves. */
static bool is_about_servers(const struct mk_command *c)
{
	static const char *const nouns[] = { "domain ", "region ", "cluster " };

	for (size_t k = 0; k < sizeof nouns / sizeof *nouns; k++)
		if (strncmp(c->name, nouns[k], strlen(nouns[k])) == 0)
			return true;
	return false;
}

/* The first address among the arguments, or the argument `user` if that one is a domain. NULL if none. */
static const char *address_of(const struct mk_command *c, const json_t *args)
{
	const char *domain = NULL;

	for (const struct mk_arg *a = c->args; a != NULL && a->name != NULL; a++) {
		const char *text = json_string_value(json_object_get(args, a->name));

		if (!mk_arg_is_address(a) || text == NULL)
			continue;
		if (mk_arg_type(a) == MK_ARG_JID && (domain == NULL || mk_streq(a->name, "user")))
			return text;
		if (domain == NULL)
			domain = text;
	}
	return domain;
}

/* Whether one region has all data of j. A domain has accounts in several. */
static bool has_one_home(const struct mk_jid *j)
{
	return j != NULL && (mk_region_address_of(j) != MK_REGION_OTHER || mk_region_is_remote(j));
}

/* The account, room or service that c is about: a reference, or NULL. */
static struct mk_jid *subject_of(const struct mk_command *c, const json_t *args)
{
	const char *address = address_of(c, args);
	struct mk_jid *j = NULL;

	if (address != NULL && mk_jid_parsez(address, &j) == 0 && !has_one_home(j))
		mk_jid_unref(&j);
	return j;
}

unsigned mk_cmd_region(const struct mk_command *c, const json_t *args, const struct mk_cmd_asker *asker)
{
	const struct mk_carrier *carrier = mk_carrier(NULL);
	const uint32_t place = mk_cmd_place(c);
	struct mk_jid *j;
	unsigned region = 0;

	if (carrier == NULL || is_about_servers(c) || has_file(c) ||
	    (place & (MK_CMD_THIS_REGION | MK_CMD_EVERY_REGION)))
		return 0;
	j = subject_of(c, args);
	if (j == NULL && (place & MK_CMD_ASKERS_HOME))
		j = mk_cmd_login(&(struct mk_cmd){ .asker = asker });
	if (has_one_home(j))
		region = place & MK_CMD_NEW_ACCOUNT ? carrier->region_for_new(j) : carrier->region_of(j);
	mk_jid_unref(&j);
	return region;
}

const char *mk_cmd_region_refusal(const struct mk_command *c, const json_t *args,
	const struct mk_cmd_asker *asker)
{
	if (is_about_servers(c) || has_file(c))
		return "another region can't run this command";
	if (mk_cmd_place(c) & MK_CMD_HOME_THEN_ALL)
		return NULL;
	return mk_cmd_region(c, args, asker) != 0 ? DISAGREE : NULL;
}

/* ---- asking another region ------------------------------------------------------------ */

static char *request_write(const char *command, const json_t *args, const struct mk_cmd_asker *asker)
{
	json_t *o = json_pack("{s:s, s:O, s:o}", "command", command, "args", args, "asker",
		mk_asker_write(asker));
	char *text = json_dumps(o, JSON_COMPACT);

	json_decref(o);
	return text;
}

static const char *failure_text(int err)
{
	return err == -MK_ETIMEOUT ? "it did not answer in time; the command may have run" :
		err == -MK_EAGAIN ? "it can't be reached" :
		err == -MK_ELIMIT ? "its answer is too long; ask for less" : "it has another version";
}

static json_t *ask(unsigned region, const char *command, const json_t *args,
	const struct mk_cmd_asker *asker, int64_t limit_ms, struct mk_store *st)
{
	char *request = request_write(command, args, asker), name[MK_REGION_NAME];
	json_t *answer = NULL;
	struct mk_str reply;
	int r = -MK_EINVAL;

	if (request != NULL) {
		r = mk_carrier_call(st, region, true, mk_strz(request), &reply, limit_ms);
		explicit_bzero(request, strlen(request));      /* it may hold a password */
		free(request);
	}
	if (r == 0)
		answer = json_loadb(reply.p, reply.n, JSON_REJECT_DUPLICATES, NULL);
	if (json_is_true(json_object_get(answer, "ok")) || (json_is_string(json_object_get(answer, "code")) &&
	                                                    json_is_string(json_object_get(answer, "error"))))
		return answer;
	json_decref(answer);
	mk_region_name(region, name);
	return json_pack("{s:b, s:o, s:s}", "ok", 0, "error",
		json_sprintf("region %s: %s", name, failure_text(r)), "code",
		r == -MK_ELIMIT ? "limit" : "try-again");
}

json_t *mk_cmd_run_in_region(unsigned region, const struct mk_command *c, const json_t *args,
	const struct mk_cmd_asker *asker, struct mk_store *st)
{
	json_t *answer = ask(region, c->name, args, asker, LIMIT_HOME_MS, st);

	mk_store_job_end(st);
	return answer;
}

bool mk_cmd_pass_on(struct mk_cmd *c, struct mk_store *st, const struct mk_jid *j)
{
	return mk_cmd_pass_to_region(c, st, mk_region_of(j));
}

bool mk_cmd_pass_to_region(struct mk_cmd *c, struct mk_store *st, unsigned region)
{
	if (region != 0)
		c->passed_on = c->is_from_region ? mk_cmd_refused("try-again", DISAGREE)
			: ask(region, c->command->name, c->args, mk_cmd_asked_by(c), LIMIT_EACH_MS, st);
	return region != 0;
}

/* Whether a command finds the account in that region: 1, 0 or -MK_EAGAIN. */
static int finds(struct mk_store *st, unsigned region, const char *command, const struct mk_jid *user)
{
	json_t *args = json_pack("{s:s}", "jid", mk_jid_full(user));
	json_t *answer = ask(region, command, args, &(struct mk_cmd_asker){ .size = 0 }, LIMIT_EACH_MS, st);
	const char *code = json_string_value(json_object_get(answer, "code"));
	const int r = code == NULL ? 1 : mk_streq(code, "not-found") ? 0 : -MK_EAGAIN;

	json_decref(answer);
	json_decref(args);
	return r;
}

enum mk_auth_answer mk_region_account_exists(struct mk_store *st, const struct mk_jid *user)
{
	const unsigned region = mk_region_is_remote(user) ? mk_region_of(user) : 0;

	if (region == 0)
		return mk_account_exists(st, user);
	const int r = finds(st, region, "account check", user);
	return r < 0 ? MK_AUTH_LATER : r ? MK_AUTH_YES : MK_AUTH_UNKNOWN;
}

int mk_region_address_has_owner(struct mk_store *st, const struct mk_jid *user)
{
	const unsigned region = mk_region_is_remote(user) ? mk_region_of(user) : 0;

	if (region == 0)
		return mk_address_has_owner(st, user);
	/* The second command costs more, but also finds a hidden person. */
	const int r = finds(st, region, "account check", user);
	return r != 0 ? r : finds(st, region, "account usage", user);
}

static void add_warning(json_t *answer, json_t *text)
{
	const char *before = json_string_value(json_object_get(answer, "warning"));

	json_object_set_new(answer, "warning", before == NULL ? json_incref(text)
		: json_sprintf("%s\n%s", before, json_string_value(text)));
	json_decref(text);
}

/* What was to be removed may be missing in some regions. */
static bool has_failed(const struct mk_command *c, const json_t *answer)
{
	const char *code = json_string_value(json_object_get(answer, "code")), *rest = mk_cmd_rest(c);

	return code != NULL &&
	       !(mk_streq(code, "not-found") && rest != NULL && strncmp(rest, "DELETE", 6) == 0);
}

static void run_in_others(const struct mk_command *c, const json_t *args, const struct mk_cmd_asker *asker,
	json_t *answer, struct mk_store *st)
{
	const uint64_t others = mk_region_others();

	for (unsigned region = 1; region <= MK_REGION_MAX; region++) {
		char name[MK_REGION_NAME];
		json_t *theirs;

		if (!(others >> region & 1))
			continue;
		theirs = ask(region, c->name, args, asker, LIMIT_EACH_MS, st);
		mk_region_name(region, name);
		if (has_failed(c, theirs))
			add_warning(answer, json_sprintf("the users of region %s are missing (%s)", name,
				json_string_value(json_object_get(theirs, "error"))));
		json_decref(theirs);
	}
	mk_store_job_end(st);
}

static void run_outside_home(const struct mk_command *c, const json_t *args, const struct mk_cmd_asker *asker,
	json_t *answer, struct mk_store *st)
{
	const unsigned home = mk_cmd_region(c, args, asker);
	const uint64_t regions = mk_region_others() | (home != 0 ? UINT64_C(1) << mk_region_here() : 0);

	for (unsigned region = 1; region <= MK_REGION_MAX; region++) {
		char name[MK_REGION_NAME];
		json_t *theirs;

		if (!(regions >> region & 1) || region == home)
			continue;
		theirs = ask(region, c->name, args, asker, LIMIT_HOME_MS, st);
		mk_region_name(region, name);
		if (has_failed(c, theirs))
			add_warning(answer, json_sprintf("region %s is not covered (%s); repeat the command",
				name, json_string_value(json_object_get(theirs, "error"))));
		json_decref(theirs);
	}
	mk_store_job_end(st);
}

/* Whether c concerns people or their data, but not one account or room that lives here. */
static bool is_partial(const struct mk_command *c, const json_t *args)
{
	struct mk_jid *j = subject_of(c, args);
	bool is_whole = j != NULL && !mk_region_is_remote(j);
	bool is = (mk_cmd_place(c) & MK_CMD_NODES) != MK_CMD_HERE;

	mk_jid_unref(&j);
	for (const struct mk_arg *a = c->args; a != NULL && a->name != NULL; a++)
		is |= mk_arg_is_address(a);
	return is && !is_whole && !is_about_servers(c) &&
	       !(mk_cmd_place(c) & (MK_CMD_THIS_REGION | MK_CMD_NEW_ACCOUNT | MK_CMD_ASKERS_HOME));
}

void mk_cmd_cover_regions(const struct mk_command *c, const json_t *args, const struct mk_cmd_asker *asker,
	json_t *answer, struct mk_store *st)
{
	const char *code = json_string_value(json_object_get(answer, "code"));
	char name[MK_REGION_NAME];

	if (mk_region_others() == 0 || !json_is_object(answer))
		return;
	if ((mk_cmd_place(c) & MK_CMD_HOME_THEN_ALL) && code == NULL) {
		run_outside_home(c, args, asker, answer, st);
		return;
	}
	if (mk_cmd_region(c, args, asker) != 0)
		return;
	if (mk_cmd_place(c) & MK_CMD_EVERY_REGION) {
		if (!has_failed(c, answer))
			run_in_others(c, args, asker, answer, st);
	} else if ((code == NULL || mk_streq(code, "not-found")) && is_partial(c, args)) {
		mk_region_name(mk_region_here(), name);
		add_warning(answer, json_sprintf("this covers only the region %s", name));
	}
}

/* ---- commands of other regions -------------------------------------------------------- */

/*
 * A job of the regions' plugin waits for this one. It gives up when the plugin stops: the main thread then
 * waits for it, and the command may wait for the main thread. The later of the two frees the request.
 */
struct request {
	struct mk_job job;
	json_t *what;
	pthread_mutex_t lock;
	pthread_cond_t changed;
	char *answer;                  /* by json_dumps                         */
	bool is_answered, is_abandoned;
};

static void request_free(struct request *r)
{
	pthread_cond_destroy(&r->changed);
	pthread_mutex_destroy(&r->lock);
	free(r->answer);
	mk_free(r);
}

static void run(struct mk_job *j, void *thread_data)
{
	struct request *r = MK_CONTAINER(j, struct request, job);
	struct mk_caller from = { .file = -1, .connection = -1, .is_region = true };
	struct mk_jid *jids[2] = { NULL, NULL };
	json_t *answer = !mk_asker_read(json_object_get(r->what, "asker"), &from.asker, jids)
		? mk_cmd_refused("invalid", "the request is malformed")
		: mk_cmd_run(json_string_value(json_object_get(r->what, "command")),
			json_object_get(r->what, "args"), &from, thread_data);
	bool is_abandoned;

	r->answer = json_dumps(answer, JSON_COMPACT);
	json_decref(answer);
	json_decref(r->what);
	mk_jid_unref(&jids[0]);
	mk_jid_unref(&jids[1]);
	pthread_mutex_lock(&r->lock);
	r->is_answered = true;
	is_abandoned = r->is_abandoned;
	pthread_cond_signal(&r->changed);
	pthread_mutex_unlock(&r->lock);
	if (is_abandoned)
		request_free(r);
}

/* False: r is no longer the caller's. */
static bool wait_for(struct request *r, const struct mk_inst *carrier)
{
	bool is_answered;

	pthread_mutex_lock(&r->lock);
	while (!r->is_answered && atomic_load(&carrier->state) == MK_INST_RUNNING)
		mk_cond_wait(&r->changed, &r->lock, mk_now_usec() + STOP_CHECK_USEC);
	is_answered = r->is_answered;
	r->is_abandoned = !is_answered;
	pthread_mutex_unlock(&r->lock);
	return is_answered;
}

int mk_region_run_command(struct mk_store *st, struct mk_str request, struct mk_str *reply_out)
{
	json_t *what = json_loadb(request.p, request.n, JSON_REJECT_DUPLICATES, NULL);
	struct mk_inst *carrier;
	struct request *r;

	if (!json_is_string(json_object_get(what, "command")) ||
	    !json_is_object(json_object_get(what, "args"))) {
		json_decref(what);
		return -MK_EINVAL;
	}
	if (mk_carrier(&carrier) == NULL || mk_cmd_regions_pool == NULL) {
		json_decref(what);
		return -MK_EAGAIN;
	}
	r = mk_alloc(sizeof *r);
	r->job.run = run;
	r->what = what;
	pthread_mutex_init(&r->lock, NULL);
	pthread_cond_init(&r->changed, NULL);
	mk_pool_submit(mk_cmd_regions_pool, &r->job);
	if (!wait_for(r, carrier))
		return -MK_ETIMEOUT;
	*reply_out = mk_strz(mk_arena_strdup(mk_store_arena(st), r->answer != NULL ? r->answer : ""));
	request_free(r);
	return 0;
}
