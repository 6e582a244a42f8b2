/*
 * retention/delay.c - refreshes the delays of settings and domains, and reports them
 */
#include "retention/inner.h"

#include <pthread.h>
#include "base/metric.h"
#include "domain/domain.h"
#include "retention/rooms.h"
#include "retention/upgrade.h"
#include "base/ban.h"

/* Held during storage calls, so the main thread takes it only at the start. */
static pthread_mutex_t refreshing = PTHREAD_MUTEX_INITIALIZER;
static bool (*on_main)(void (*fn)(void *arg), void *arg);
static _Atomic bool is_running, is_stored;

static const struct mk_delay missing_rooms = {
	.key = MK_DELAY_ROOMS,
	.subject = MK_DELAY_ROOMS,
	.kept = "rooms have been in another backend or database, "
		"so no room is created at an address that has an archive",
	.then = "a new room erases the archive that its address has",
};

struct mk_delay *mk_delays_list(struct mk_arena *a, uint32_t most)
{
	struct mk_delay *first = NULL;
	struct mk_delay_list l = { a, &first, most };

	if (mk_rooms_may_be_missing())
		mk_delay_list_add(&l, missing_rooms);
	mk_delay_settings_list(&l);
	mk_delay_domains_list(&l);
	return first;
}

const char *mk_delay_text(struct mk_arena *a, const struct mk_delay *d)
{
	char time[32];

	if (d->until_ms == 0)
		return d->kept;
	mk_time_format(time, d->until_ms);
	return mk_arena_printf(a, "%s until %.10s; then %s", d->kept, time, d->then);
}

const char *mk_delay_advice(const struct mk_delay *d)
{
	return d->kind != 0
		? "correct the settings, or see 'meerkatctl retention pending' and 'retention apply'"
		: "go back to the former storage, or give up its rooms with "
		  "'meerkatctl retention apply " MK_DELAY_ROOMS "'";
}

void mk_delays_describe(struct mk_diag *out)
{
	struct mk_arena *a = mk_arena_new();

	for (const struct mk_delay *d = mk_delays_list(a, MK_DELAYS_SHOWN); d != NULL; d = d->next)
		mk_diag_add(out, "%s: warning: %s (%s)", d->subject, mk_delay_text(a, d), mk_delay_advice(d));
	mk_arena_free(&a);
}

static void log_changes(struct mk_arena *a)
{
	static uint64_t logged;
	const struct mk_delay *first = mk_delays_list(a, MK_DELAYS_SHOWN);
	uint64_t hash = 0;

	for (const struct mk_delay *d = first; d != NULL; d = d->next) {
		const char *text = mk_arena_printf(a, "%s %s", d->subject, mk_delay_text(a, d));

		hash += mk_hash_bytes(text, strlen(text));
	}
	if (hash == logged)
		return;
	logged = hash;
	if (first == NULL)
		mk_log(NULL, MK_NOTICE, "no deletion is delayed any more; the configured limits apply", NULL);
	for (const struct mk_delay *d = first; d != NULL; d = d->next)
		mk_log(NULL, MK_WARN, "a deletion is delayed", "subject=%s reason=%s advice=%s", d->subject,
			mk_delay_text(a, d), mk_delay_advice(d));
}

static void write_metric(struct mk_metrics *out)
{
	struct mk_arena *a = mk_arena_new();
	struct mk_buf labels = { 0 };

	mk_metrics_family(out, "meerkat_deletion_due_timestamp_seconds",
		"When a lowered limit begins to delete data, by setting or domain.", MK_GAUGE);
	for (const struct mk_delay *d = mk_delays_list(a, MK_DELAYS_SHOWN); d != NULL; d = d->next) {
		if (d->until_ms == 0)
			continue;
		mk_buf_clear(&labels);
		mk_metric_label(&labels, "subject", mk_strz(d->subject));
		mk_metrics_sample(out, mk_buf_z(&labels), d->until_ms * 1000);
	}
	mk_buf_free(&labels);
	mk_arena_free(&a);
}

bool mk_delays_are_stored(void)
{
	return is_stored;
}

int mk_delays_load(struct mk_store *st)
{
	struct mk_former *causes = NULL;

	mk_domains_need_check = true;
	return mk_delay_settings_refresh(st, &causes);
}

void mk_delays_start(struct mk_store *st, bool (*call_main)(void (*fn)(void *arg), void *arg))
{
	on_main = call_main;
	is_running = true;
	mk_metrics_on_write(write_metric);
	mk_delays_refresh(st, NULL);
}

int mk_delays_refresh(struct mk_store *st, struct mk_former **causes)
{
	struct mk_former *found = NULL;

	/* Before all plugins run, every host type would seem to keep everything. */
	if (!is_running)
		return -MK_EAGAIN;
	pthread_mutex_lock(&refreshing);
	/* No domain may begin to delete before the pause after an upgrade is stored. */
	const int upgrade = mk_retention_upgrade_retry(st);
	const int settings = upgrade < 0 ? upgrade : mk_delay_settings_refresh(st, &found);
	pthread_mutex_unlock(&refreshing);
	/* Plugins must have the greater values before deletions begin in a domain. */
	if (settings < 0 || (mk_delay_plugins_are_stale() && !on_main(mk_delay_update_plugins, NULL)))
		return -MK_EAGAIN;
	/* These tables may be in other backends, whose failure must not hold up the rest. They are read
	 * first, because a job that holds the entries of very many domains may not read more. */
	const bool lacks_rooms = mk_rooms_refresh(st) < 0;
	pthread_mutex_lock(&refreshing);
	const int domains = mk_delay_domains_refresh(st, &found);
	log_changes(mk_store_arena(st));
	pthread_mutex_unlock(&refreshing);
	if (settings == 0 && domains == 0)
		is_stored = true;
	if (causes != NULL)
		*causes = found;
	return domains < 0 ? domains : settings + domains + lacks_rooms;
}
