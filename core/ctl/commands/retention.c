/*
 * ctl/commands/retention.c - lists, ends and begins delays of deletions, on all nodes (retention/delay.h)
 */
#include "ctl/commands/commands.h"

#include <meerkat/copies.h>
#include <poll.h>
#include <pthread.h>
#include "base/cluster_ops.h"
#include "domain/domain.h"
#include "retention/delay.h"
#include "retention/rooms.h"
#include "base/ban.h"

static int no_storage(struct mk_cmd *c)
{
	return mk_cmd_fail(c, -MK_EAGAIN, "storage does not answer");
}

/* c gets a warning for each node that has not answered. */
static void refresh_nodes(struct mk_cmd *c)
{
	if (mk_cluster != NULL)
		mk_cluster->admin_broadcast(c, "retention pending", json_object());
}

static void add_row(struct mk_cmd *c, const struct mk_delay *d)
{
	char until[32];

	mk_time_format(until, d->until_ms);
	mk_cmd_row(c);
	mk_cmd_str(c, "subject", d->subject);
	mk_cmd_str(c, "now", d->kept);
	mk_cmd_str(c, "until", d->until_ms != 0 ? until : NULL);
	mk_cmd_str(c, "then", d->then);
}

COMMAND(retention_pending, "retention pending", "GET /retention/pending",
	"Lists the lowered limits that do not delete data yet, and when they will.", NULL,
	.result = "[subject, now, until, then]")
{
	UNUSED;
	if (mk_delays_refresh(st, NULL) < 0)
		return no_storage(c);
	for (const struct mk_delay *d = mk_delays_list(mk_store_arena(st), UINT32_MAX); d != NULL;
		d = d->next)
		add_row(c, d);
	if (c->rows == NULL)
		mk_cmd_none(c, "no deletion is delayed");
	return 0;
}

/* The delays that `retention apply` ends. */
struct choice {
	const char *name;   /* NULL: all that would end by themselves */
	const char *domain; /* the same as the key of a pause, or NULL */
};

static struct choice choice_of(struct mk_arena *a, const char *name)
{
	struct choice c = { .name = name };
	struct mk_jid *domain = NULL;

	if (name == NULL)
		return c;
	/* `retention pending` adds the reason of a pause in brackets. */
	const char *reason = strstr(name, " (");

	if (reason != NULL)
		c.name = mk_arena_strndup(a, name, (size_t)(reason - name));
	if (mk_streq(c.name, MK_DELAY_ALL_DOMAINS))
		c.domain = MK_FORMER_ANY;
	else if (mk_jid_parsez(c.name, &domain) == 0 &&
		mk_domain_find_any(mk_jid_full(domain), strlen(mk_jid_full(domain))) != NULL)
		c.domain = mk_arena_strdup(a, mk_jid_full(domain));
	mk_jid_unref(&domain);
	return c;
}

static bool is_chosen(struct choice c, enum mk_former_kind kind, const char *key)
{
	if (c.name == NULL)
		return kind != 0;
	if (kind == MK_FORMER_SETTING)
		return mk_delay_setting_is_named(key, c.name);
	return mk_streq(key, kind == MK_FORMER_HOST_TYPE ? c.domain : c.name);
}

/* Adds a row for each chosen delay. Fails if the choice can't end what it names. */
static int list_chosen(struct mk_cmd *c, struct mk_arena *a, struct choice choice)
{
	const struct mk_delay *first = mk_delays_list(a, UINT32_MAX);
	const bool is_one_domain = choice.domain != NULL && !mk_streq(choice.domain, MK_FORMER_ANY);
	unsigned others = 0;

	if (choice.name != NULL && choice.domain == NULL && !mk_streq(choice.name, MK_DELAY_ROOMS) &&
		!mk_delay_setting_is_named(NULL, choice.name))
		return mk_cmd_fail(c, -MK_ENOENT,
			"'%.200s' is neither a domain of this server nor a setting that deletes; "
			"'retention pending' lists the subjects",
			choice.name);
	for (const struct mk_delay *d = first; is_one_domain && d != NULL; d = d->next)
		if (d->kind == MK_FORMER_HOST_TYPE && mk_streq(d->key, MK_FORMER_ANY))
			return mk_cmd_fail(c, -MK_ECONFLICT,
				"deletions are paused in all domains, and that can only end for all, "
				"with the subject '" MK_DELAY_ALL_DOMAINS "'");
	for (const struct mk_delay *d = first; d != NULL; d = d->next) {
		if (!is_chosen(choice, d->kind, d->key)) {
			others++;
			continue;
		}
		mk_cmd_row(c);
		mk_cmd_str(c, "subject", d->subject);
		mk_cmd_str(c, "effect", d->then);
	}
	if (c->rows == NULL)
		mk_cmd_none(c,
			others != 0 ? "no such deletion is delayed; 'retention pending' lists others"
				    : "no deletion is delayed");
	return 0;
}

/* Returns how many of the chosen rows stay because another node still has that value, or an error. */
static int delete_unused(struct mk_cmd *c, struct mk_store *st, struct choice choice,
	const struct mk_former *causes)
{
	int in_use = 0;

	/* Such a node clears the row's time when it refreshes, and others can only set a later one. */
	poll(NULL, 0, 2);
	refresh_nodes(c);
	mk_buf_clear(&c->warning); /* the second round reports the same nodes */
	for (const struct mk_former *f = causes; f != NULL; f = f->next) {
		if (!is_chosen(choice, f->kind, f->subject))
			continue;
		struct mk_former now = *f;
		int r = mk_cluster != NULL ? mk_former_get(st, &now) : 0;

		if (r == 0 && now.since_ms != f->since_ms)
			in_use++;
		else if (r == 0)
			r = mk_former_delete(st, f);
		if (r < 0 && r != -MK_ENOENT)
			return r;
	}
	return in_use;
}

static const struct mk_arg apply_args[] = {
	{ "subject", MK_ARG_TEXT, true,
		"only this domain or setting, such as mam.retention; " MK_DELAY_ROOMS " has to be named" },
	MK_ARG_DRY_RUN,
	{ 0 },
};

COMMAND(retention_apply, "retention apply", "DELETE /retention/pending",
	"Ends the delays that 'retention pending' lists, so that the configured limits delete data now.",
	apply_args, .result = "[subject, effect]")
{
	const struct choice choice = choice_of(mk_store_arena(st), mk_cmd_arg(c, "subject"));
	struct mk_former *causes = NULL;
	int in_use = 0;

	UNUSED;
	if (mk_delays_refresh(st, &causes) < 0)
		return no_storage(c);
	const int r = list_chosen(c, mk_store_arena(st), choice);

	if (r < 0 || mk_cmd_is_dry_run(c))
		return r;
	if (is_chosen(choice, 0, MK_DELAY_ROOMS) && mk_rooms_accept(st) < 0)
		return no_storage(c);
	if ((in_use = delete_unused(c, st, choice, causes)) < 0 || mk_delays_refresh(st, NULL) < 0)
		return no_storage(c);
	refresh_nodes(c);
	if (in_use != 0)
		return mk_cmd_fail(c, -MK_ECONFLICT,
			"another node still has settings that keep more, so 'retention pending' still "
			"lists those; 'cluster status' names the node");
	return 0;
}

const struct mk_command *const mk_commands_retention[] = { &command_retention_pending,
	&command_retention_apply, NULL };

int mk_domain_keep_imported(struct mk_store *st, struct mk_str domain)
{
	/* The import's other threads must wait until all nodes know. */
	static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
	struct mk_cmd c = { 0 };
	int r = 0;

	pthread_mutex_lock(&lock);
	const char *subject = mk_delay_import_subject(
		mk_arena_strndup(mk_store_arena(st), domain.p, domain.n));
	if (subject != NULL && (r = mk_former_put_unknown(st, subject)) == 0 &&
		(r = mk_delays_refresh(st, NULL)) >= 0)
		refresh_nodes(&c);
	pthread_mutex_unlock(&lock);
	if (c.warning.n != 0)
		mk_log(NULL, MK_WARN, "a node may expire imported history without a delay", "reason=%s",
			mk_buf_z(&c.warning));
	mk_buf_free(&c.warning);
	return r < 0 ? -MK_EAGAIN : 0;
}
