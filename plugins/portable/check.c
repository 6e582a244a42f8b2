/*
 * portable/check.c - decides whether an import or a sync may go on, before it changes anything
 *
 * The baselines tell what the source had, and the converter's survey what it has. They are compared a hundred
 * names at a time. On the thread that reads the document.
 */
#include "import.h"

#include <meerkat/array.h>
#include <meerkat/document.h>
#include <meerkat/retention.h>
#include <meerkat/svc/archive.h>

#include "aside.h"

#define DAY_MS INT64_C(86400000)
#define NAMES 100

/* An account or a room of the survey. */
struct name {
	struct mk_jid *address, *domain;
	uint64_t created, version;
	int64_t newest_ms, active_ms, keys;
	uint32_t n[CENSUS_KINDS];
	bool is_revision, has_baseline;
};

struct losses {
	int64_t had[CENSUS_KINDS], lost[CENSUS_KINDS];
};

/* Data that a setting would delete. */
struct expiry {
	struct mk_jid *owner; /* of the oldest, or NULL */
	int64_t age_ms, limit_ms;
};

struct findings {
	struct importing *x;
	struct name names[NAMES]; /* that are not compared yet */
	uint32_t n;
	struct domains hosts;             /* of all names */
	int64_t oldest_ms, newest_ms;     /* of all their messages */
	bool is_known, has_other;         /* this source, or another named one, has brought something */
	int64_t compared, recreated;      /* names */
	int64_t shortened;                /* archives that have lost their newest messages, but not all */
	int64_t shortened_ms, emptied_ms; /* the newest message that such an archive, or an empty one, had */
	int64_t active_ms;                /* the newest last activity of all */
	int64_t undone_ms;                /* the newest one that an older one has replaced */
	struct mk_buf reverted;           /* the first name that is as it was before, and how */
	struct domains domains;           /* each with its place in `losses`, plus 1 */
	struct losses *losses;
	size_t losses_n;
	struct mk_buf mass_removal; /* the first one that was found */
	struct expiry messages, files;
};

static int64_t number_of(const struct mk_elem *e, const char *attribute)
{
	int64_t n;

	return mk_parse_int(mk_strz(mk_elem_attr(e, attribute)), 0, INT64_MAX, &n) < 0 ? 0 : n;
}

static int64_t earlier(int64_t a_ms, int64_t b_ms)
{
	return a_ms <= 0 || (b_ms > 0 && b_ms < a_ms) ? b_ms : a_ms;
}

/* ---- what the settings would delete ---- */

struct limits {
	const struct mk_jid *owner;
	int64_t retention_ms, keep_ms;
};

static bool ask_archive(struct mk_inst *i, const void *fns, void *limits)
{
	const struct mk_archive_svc *svc = fns;
	struct limits *l = limits;

	if (svc->configured_retention != NULL)
		l->retention_ms = svc->configured_retention(i, l->owner);
	return false;
}

/* Unless `keep` is set, files stay as long as messages, and at least for 30 days. */
static bool ask_upload(struct mk_inst *i, const struct mk_portable_svc *, void *limits)
{
	struct limits *l = limits;

	if (!mk_streq(mk_inst_plugin(i), "upload"))
		return true;
	l->keep_ms = mk_conf_configured(i, "keep");
	if (l->keep_ms == MK_KEEP_UNSET)
		l->keep_ms = l->retention_ms == 0 || l->retention_ms > -MK_KEEP_UNSET ? l->retention_ms
										      : -MK_KEEP_UNSET;
	return false;
}

/* What has been imported before does not count, so that an import can be repeated. */
static int note_expiry(struct importing *x, struct expiry *e, struct baseline_key key, int64_t oldest_ms,
	int64_t limit_ms)
{
	const int64_t age_ms = mk_wall_ms() - oldest_ms;
	struct baseline b = { 0 };

	if (oldest_ms <= 0 || limit_ms <= 0 || age_ms <= limit_ms || age_ms <= e->age_ms)
		return 0;
	const int r = baseline_read(x->st, key, &b);

	if (r == 0 || (key.is_addition && r > 0 && !baseline_is_of(&b, &x->source))) {
		mk_jid_unref(&e->owner);
		*e = (struct expiry){ mk_jid_ref(key.user), age_ms, limit_ms };
	}
	baseline_fini(&b);
	mk_store_job_end(x->st);
	return r < 0 ? r : 0;
}

static int check_ages(struct findings *f, struct baseline_key key, int64_t message_ms, int64_t file_ms)
{
	struct mk_jid *domain = import_claim_domain(key.user);
	struct limits l = { .owner = key.user };
	int r = domain != NULL ? 0 : mk_jid_parse(mk_jid_domain(key.user), &domain);

	key.domain = domain;
	if (r == 0 && !import_is_passed_over(f->x, key.user, domain)) {
		mk_service_each_stored(mk_jid_domain(domain), "archive", 1, ask_archive, &l);
		if (file_ms != 0)
			parts_each(domain, ask_upload, &l);
		if ((r = note_expiry(f->x, &f->messages, key, message_ms, l.retention_ms)) == 0)
			r = note_expiry(f->x, &f->files, key, file_ms, l.keep_ms);
	}
	mk_jid_unref(&domain);
	return r;
}

/* ---- the baselines ---- */

static int find_source(struct baseline_key, const struct baseline *b, void *findings)
{
	struct findings *f = findings;
	struct source from;
	size_t first, end;

	for (size_t k = 0; baseline_section(b, k, &from, &first, &end); k++) {
		f->is_known |= from.id == f->x->source.id;
		f->has_other |= source_is_named(&from);
	}
	return f->is_known;
}

/* Fills in the keys up to CENSUS_LAST. False if the name is not asked for, or not from this source. */
static bool read_former(const struct importing *x, struct baseline_key key, const struct baseline *b,
	uint64_t *of)
{
	const struct account a = { .state = IS_HERE, .must_exist = key.is_addition };
	struct source from;
	size_t k, end;
	uint64_t name, value;

	if (import_is_passed_over(x, key.user, key.domain) ||
		!baseline_section(b, source_find_section(x, &a, b), &from, &k, &end))
		return false;
	for (; k < end && baseline_item(b, k, &name, &value); k++)
		if (name <= CENSUS_LAST)
			of[name] = value;
	return true;
}

static struct losses *losses_of(struct findings *f, const struct mk_jid *domain)
{
	uint64_t *place = domains_add(&f->domains, domain);

	if (*place == 0) {
		MK_PUSH(f->losses, f->losses_n) = (struct losses){ 0 };
		*place = f->losses_n;
	}
	return &f->losses[*place - 1];
}

static void compare_times(struct findings *f, const struct name *now, const uint64_t *former)
{
	const int64_t newest_ms = (int64_t)former[CENSUS_NEWEST];
	const bool is_shortened = now->newest_ms != 0 && now->newest_ms < newest_ms;
	const bool is_emptied = now->newest_ms == 0 && now->created != 0 &&
		now->created == former[HOLDER_CREATED];

	f->shortened += is_shortened;
	if (is_shortened && newest_ms > f->shortened_ms)
		f->shortened_ms = newest_ms;
	if (is_emptied && newest_ms > f->emptied_ms)
		f->emptied_ms = newest_ms;
	const int64_t active_ms = (int64_t)former[CENSUS_ACTIVE];

	if (now->active_ms != 0 && now->active_ms < active_ms && active_ms > f->undone_ms)
		f->undone_ms = active_ms;
}

static void note_reverted(struct findings *f, const struct name *now, const char *how)
{
	if (f->reverted.n == 0)
		mk_buf_printf(&f->reverted, "%s %s", mk_jid_full(now->address), how);
}

static void compare_versions(struct findings *f, const struct name *now, const uint64_t *former)
{
	for (int k = CENSUS_VERSION + 1; now->version != 0 && k <= CENSUS_LAST; k++)
		if (former[k] == now->version)
			note_reverted(f, now,
				now->keys != 0 ? "has the keys of a replaced password again"
					       : "is in a replaced version again");
}

/* An account that was only suspended still has its baseline, and may come back. */
static int compare_with_closed(struct findings *f, const struct name *now)
{
	if (now->has_baseline || f->reverted.n != 0 || import_is_passed_over(f->x, now->address, now->domain))
		return 0;
	const int r = aside_has_keys(f->x->st, now->address, now->keys);

	if (r > 0)
		note_reverted(f, now, "was closed, and is back with the same keys");
	mk_store_job_end(f->x->st);
	return r < 0 ? -MK_EAGAIN : 0;
}

/* sign: -1 takes back what 1 has counted. */
static void count_losses(struct findings *f, const struct mk_jid *domain, const uint32_t *now,
	const uint64_t *former, int sign)
{
	struct losses *l = losses_of(f, domain);

	for (int k = 0; k < CENSUS_KINDS; k++) {
		const int64_t had = (int64_t)former[CENSUS_FIRST + k];

		l->had[k] += sign * had;
		if (had > now[k] && !source_lacks(f->x, census_kinds[k].element))
			l->lost[k] += sign * (had - now[k]);
	}
}

/* An account or a room that is gone is not emptied. A user without an account is. count_addition takes all of
 * those for gone, and compare_name takes that back for those that the survey has. */
static void count_as_gone(struct findings *f, const struct mk_jid *domain, const uint64_t *former, int sign)
{
	static const uint32_t nothing[CENSUS_KINDS];

	if (f->x->unread != NULL)
		return;
	f->compared += sign;
	count_losses(f, domain, nothing, former, sign);
}

static int count_addition(struct baseline_key key, const struct baseline *b, void *findings)
{
	struct findings *f = findings;
	uint64_t former[CENSUS_LAST + 1] = { 0 };

	if (key.is_addition && (f->hosts.n == 0 || domains_get(&f->hosts, mk_jid_domain(key.user)) != NULL) &&
		read_former(f->x, key, b, former))
		count_as_gone(f, key.domain, former, 1);
	return 0;
}

/* Each name has two keys. */
static struct baseline_key key_at(const struct findings *f, uint32_t at)
{
	return (struct baseline_key){ f->names[at / 2].domain, f->names[at / 2].address, at % 2 != 0 };
}

static void compare_name(uint32_t at, const struct baseline *b, void *findings)
{
	struct findings *f = findings;
	struct name *now = &f->names[at / 2];
	uint64_t former[CENSUS_LAST + 1] = { 0 };

	now->has_baseline = true;
	if (!read_former(f->x, key_at(f, at), b, former))
		return;
	const bool is_recreated = !now->is_revision && now->created != 0 && former[HOLDER_CREATED] != 0 &&
		now->created != former[HOLDER_CREATED];

	if (key_at(f, at).is_addition)
		count_as_gone(f, now->domain, former, -1);
	f->compared++;
	f->recreated += is_recreated;
	compare_times(f, now, former);
	compare_versions(f, now, former);
	if (!is_recreated)
		count_losses(f, now->domain, now->n, former, 1);
}

static int compare_names(struct findings *f)
{
	struct baseline_key keys[2 * NAMES];

	for (uint32_t k = 0; k < 2 * f->n; k++)
		keys[k] = key_at(f, k);
	int r = baseline_each_of(f->x->st, keys, 2 * f->n, compare_name, f);

	for (uint32_t k = 0; r == 0 && k < f->n; k++)
		r = compare_with_closed(f, &f->names[k]);
	while (f->n > 0) {
		mk_jid_unref(&f->names[--f->n].address);
		mk_jid_unref(&f->names[f->n].domain);
	}
	return r;
}

static bool are_many(int64_t gone, int64_t all)
{
	return gone > 0 && all > 0 && import_are_many((uint64_t)gone, (uint64_t)all);
}

static void note_losses(struct findings *f, const struct losses *l, const char *where)
{
	for (int k = 0; k < CENSUS_KINDS && f->mass_removal.n == 0; k++)
		if (are_many(l->lost[k], l->had[k]))
			mk_buf_printf(&f->mass_removal, "%lld of the %lld %s of %s", (long long)l->lost[k],
				(long long)l->had[k], census_kinds[k].what, where);
}

static int read_baselines(struct findings *f, bool has_survey)
{
	struct domains all = domains_find(NULL);
	struct losses of_site = { 0 };
	int r = 0;

	for (size_t d = 0; r == 0 && f->x->has_named_source && d < all.n; d++)
		r = baseline_each_row(f->x->st, all.v[d], find_source, f);
	for (size_t d = 0; r >= 0 && has_survey && d < all.n; d++) {
		r = baseline_each_row(f->x->st, all.v[d], count_addition, f);
		const struct losses *l = losses_of(f, all.v[d]);

		note_losses(f, l, mk_jid_full(all.v[d]));
		for (int k = 0; k < CENSUS_KINDS; k++) {
			of_site.had[k] += l->had[k];
			of_site.lost[k] += l->lost[k];
		}
	}
	note_losses(f, &of_site, "all domains");
	domains_free(&all);
	mk_store_job_end(f->x->st);
	return r < 0 ? r : 0;
}

/* ---- the survey ---- */

static int read_name(struct findings *f, const struct mk_elem *e)
{
	struct mk_jid *address = NULL, *host = NULL;
	struct holder h = { 0 };
	int r = 0;

	if (mk_jid_parse(mk_strz(mk_elem_attr(e, "jid")), &address) < 0)
		return 0;
	holder_read(f->x, &h, e);
	const int64_t oldest_ms = earlier(h.oldest_ms, number_of(e, "oldest"));
	struct name name = { .created = h.created,
		.version = holder_version(&h, number_of(e, "keys")),
		.keys = number_of(e, "keys"),
		.active_ms = number_of(e, "active"),
		.is_revision = h.is_revision,
		.newest_ms = h.newest_ms >= 0 ? h.newest_ms : number_of(e, "newest") };

	for (int k = 0; k < CENSUS_KINDS; k++)
		name.n[k] = (uint32_t)number_of(e, census_kinds[k].attribute);
	if (!f->x->c->sync) {
		const bool is_addition = mk_streq(mk_elem_attr(e, MK_PORTABLE_EXISTING), "true");

		r = check_ages(f, (struct baseline_key){ NULL, address, is_addition }, oldest_ms,
			number_of(e, "oldest-file"));
	} else if (mk_jid_parse(mk_jid_domain(address), &host) == 0) {
		name.address = mk_jid_ref(address);
		if ((name.domain = import_claim_domain(address)) == NULL)
			name.domain = mk_jid_ref(host);
		f->names[f->n++] = name;
		domains_add(&f->hosts, host);
		f->oldest_ms = earlier(f->oldest_ms, h.oldest_ms);
		f->newest_ms = name.newest_ms > f->newest_ms ? name.newest_ms : f->newest_ms;
		f->active_ms = name.active_ms > f->active_ms ? name.active_ms : f->active_ms;
	}
	mk_jid_unref(&host);
	mk_jid_unref(&address);
	return f->n == NAMES ? compare_names(f) : r;
}

static int read_survey(struct findings *f)
{
	int r;

	mk_document_enter(f->x->doc);
	do {
		struct mk_arena *a = mk_arena_new();
		struct mk_elem *e;

		if ((r = mk_document_next(f->x->doc, a, &e)) > 0 && (r = read_name(f, e)) == 0)
			r = 1;
		mk_arena_free(&a);
	} while (r > 0);
	const int compared = compare_names(f);

	return r < 0 ? r : compared;
}

/* ---- the decision ---- */

static void explain_expiry(struct mk_buf *why, const struct expiry *e, const char *what, const char *setting)
{
	if (e->owner != NULL)
		explain(why,
			"%s has %s that are %lld days old, and %s deletes them after %lld. "
			"Raise it, or set it to 0. To accept the loss, add --accept expiry",
			mk_jid_full(e->owner), what, (long long)(e->age_ms / DAY_MS), setting,
			(long long)(e->limit_ms / DAY_MS));
}

/* Of all messages, and no removal or retention explains that. An archive that can't be read looks empty. */
static bool has_lost_newest(const struct findings *f)
{
	return f->shortened_ms > f->newest_ms ||
		(f->emptied_ms > f->newest_ms && f->oldest_ms != 0 && f->x->unread == NULL &&
			!holder_may_have_expired(f->oldest_ms, f->emptied_ms));
}

/* The sign that the source is older than at the last import, or NULL. An administrator can set a last
 * activity back, so that counts only if the source has nothing newer. */
static const char *sign_of_age(struct findings *f)
{
	if (has_lost_newest(f) || (f->shortened > IMPORT_FEW && f->shortened > f->compared / 100))
		return "it lacks the newest messages that it had before";
	if (f->reverted.n != 0)
		return mk_buf_z(&f->reverted);
	if (f->undone_ms > f->active_ms && f->undone_ms > f->newest_ms)
		return "its users' last activity is older than before";
	return NULL;
}

/* Adds a line to `why` for each doubt that the operator has not settled. */
static void decide(struct findings *f, struct mk_buf *why)
{
	const unsigned accepts = f->x->c->accepts;
	const char *older = sign_of_age(f);

	if (!(accepts & ACCEPT_OTHER_SOURCE) && !f->is_known && f->has_other)
		explain(why,
			"no import has read this source: it has another kind, cluster id or database name. "
			"If it replaces the former one, add --accept other-source. If it is a further one, "
			"import it without --sync first");
	else if (!(accepts & ACCEPT_OTHER_SOURCE) && are_many(f->recreated, f->compared))
		explain(why,
			"%llu of %llu accounts and rooms were created at other times than the imported ones, "
			"so this may be another site. If it is the right one, add --accept other-source",
			(unsigned long long)f->recreated, (unsigned long long)f->compared);
	if (!(accepts & ACCEPT_OLDER_SOURCE) && older != NULL)
		explain(why,
			"the source has gone back in time: %s. "
			"If that is meant, as after a restore, add --accept older-source",
			older);
	if (!(accepts & ACCEPT_REMOVALS) && f->mass_removal.n != 0)
		explain(why,
			"the source has lost %.*s, so it may be incomplete. To remove them here too, "
			"add --accept removals",
			(int)f->mass_removal.n, f->mass_removal.p);
	if (!(accepts & ACCEPT_EXPIRY)) {
		explain_expiry(why, &f->messages, "messages",
			f->messages.owner != NULL && mk_claim_domain(f->messages.owner).n != 0
				? "`retention` or `room_retention` of mam"
				: "`retention` of mam");
		explain_expiry(why, &f->files, "files", "`keep` of upload");
	}
}

int check_source(struct importing *x, bool has_survey)
{
	const struct portable_conf *c = x->c;
	struct findings f = { .x = x };
	struct mk_buf why = { 0 };
	int r = has_survey ? read_survey(&f) : 0;

	if (r == 0 && (c->sync || c->differs != NULL))
		r = read_baselines(&f, has_survey && c->sync);
	if (r == 0)
		decide(&f, &why);
	if (x->unread != NULL)
		tally_add(&x->tally, "sources", "left out: the parts that can't be read", 1, NULL);
	if (r == -MK_EAGAIN) {
		explain(x->error, "storage does not answer");
	} else if (why.n != 0 && c->differs != NULL) {
		tally_add(&x->tally, "sources", "in doubt: no import has read this one", 1, NULL);
	} else if (why.n != 0 && c->is_trial) {
		mk_cmd_warn(c->cmd, "without --dry-run, this stops: %.*s", (int)why.n - 1, why.p);
	} else if (why.n != 0) {
		explain(x->error, "%sNothing was changed.", mk_buf_z(&why));
		r = -MK_EPERM;
	}
	mk_buf_free(&why);
	mk_buf_free(&f.mass_removal);
	mk_buf_free(&f.reverted);
	mk_jid_unref(&f.messages.owner);
	mk_jid_unref(&f.files.owner);
	domains_free(&f.hosts);
	domains_free(&f.domains);
	mk_free(f.losses);
	return r;
}
