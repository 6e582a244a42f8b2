/*
 * retention/settings.c - the value in force of each setting that deletes
 *
 * Here and in the database, a greater value keeps more, and INT64_MAX stands for no limit. A subject is
 * "TYPE PLUGIN.KEY". A row whose subject is only a host type says that it has run.
 */
#include "retention/inner.h"

#include <meerkat/retention.h>
#include <pthread.h>
#include <stdlib.h>
#include "conf/fill.h"
#include "conf/show.h"
#include "plugin/dispatch.h"
#include "base/ban.h"

#define NO_VALUE INT64_MIN

struct setting {
	struct mk_map_item entry;
	struct setting *next;
	const char *type, *name;
	const struct mk_conf_item *item; /* NULL unless its plugin runs here; code is never unloaded */
	int64_t configured, given;       /* the second is in the plugin's struct */
	int64_t greatest;                /* of the last seven days */
	int64_t since_ms;                /* since when that is out of use */
	bool is_unset;                   /* MK_KEEP_UNSET stands for `configured` */
	bool is_new;                     /* the database may lack it */
};

static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
static struct mk_arena *arena; /* all under the lock, and never freed */
static struct mk_map by_subject;
static struct setting *settings;
static uint64_t changes; /* by the main thread; a refresh that overlaps with one is repeated */

static struct setting *setting_of(const char *subject)
{
	struct setting *s = MK_MAP_GET(&by_subject, mk_strz(subject), struct setting, entry);

	if (s != NULL)
		return s;
	if (arena == NULL)
		arena = mk_arena_new();
	subject = mk_arena_strdup(arena, subject);
	const char *space = strrchr(subject, ' ');
	s = mk_arena_alloc(arena, sizeof *s);
	*s = (struct setting){
		.next = settings,
		.type = space != NULL ? mk_arena_strndup(arena, subject, (size_t)(space - subject)) : subject,
		.name = space != NULL ? space + 1 : NULL,
		.greatest = NO_VALUE,
	};
	mk_map_add(&by_subject, &s->entry, mk_strz(subject));
	return settings = s;
}

static struct setting *setting_of_item(const char *type, const struct mk_plugin *p,
	const struct mk_conf_item *item)
{
	struct mk_buf subject = { 0 };

	mk_buf_printf(&subject, "%s %s.%s", type, p->name, item->key);
	struct setting *s = setting_of(mk_buf_z(&subject));
	mk_buf_free(&subject);
	return s;
}

static int64_t *field(void *values, const struct mk_conf_item *item)
{
	return (int64_t *)(void *)((char *)values + item->offset);
}

static bool is_unset(void *values, const struct mk_conf_item *item)
{
	return (item->flags & MK_CONF_MAY_BE_UNSET) && *field(values, item) == MK_KEEP_UNSET;
}

static int64_t value_of(void *values, const struct mk_conf_item *item)
{
	const int64_t value = *field(values, item);

	if (is_unset(values, item))
		return -MK_KEEP_UNSET;
	return value == 0 && (item->flags & MK_CONF_ZERO_KEEPS_ALL) ? INT64_MAX : value;
}

/* The reverse of value_of. */
static int64_t for_plugin(const struct setting *s, const struct mk_conf_item *item, int64_t value)
{
	if (s->is_unset && value == s->configured)
		return MK_KEEP_UNSET;
	return value == INT64_MAX && (item->flags & MK_CONF_ZERO_KEEPS_ALL) ? 0 : value;
}

static void give(struct setting *s, void *values)
{
	s->given = s->greatest;
	*field(values, s->item) = for_plugin(s, s->item, s->given);
}

void mk_delay_settings(const struct mk_plugin *p, const char *type, void *values)
{
	pthread_mutex_lock(&lock);
	changes++;
	setting_of(type);
	for (const struct mk_conf_item *it = NULL; (it = mk_conf_next_deleting(p->conf, it)) != NULL;) {
		struct setting *s = setting_of_item(type, p, it);
		const int64_t known = s->greatest;

		s->item = it;
		s->configured = value_of(values, it);
		s->is_unset = is_unset(values, it);
		/* While the plugin was off, nothing limited what other plugins have stored. */
		if (s->greatest == NO_VALUE && setting_of(type)->greatest != NO_VALUE &&
			(it->flags & MK_CONF_ZERO_KEEPS_ALL) && mk_streq(it->dflt, "0"))
			s->greatest = INT64_MAX;
		if (s->configured >= s->greatest) {
			s->greatest = s->configured;
			s->since_ms = 0;
		} else if (s->since_ms == 0) {
			s->since_ms = mk_retention_start_ms();
		}
		s->is_new |= s->greatest != known;
		give(s, values);
	}
	pthread_mutex_unlock(&lock);
}

void mk_delay_forget(const struct mk_inst *i)
{
	const struct mk_plugin *p = i->module->plugin;

	pthread_mutex_lock(&lock);
	changes++;
	for (const struct mk_conf_item *it = NULL; (it = mk_conf_next_deleting(p->conf, it)) != NULL;)
		setting_of_item(i->type->name, p, it)->item = NULL;
	pthread_mutex_unlock(&lock);
}

/* Other threads may be reading the struct, so a copy replaces it. The next reload frees both. */
static void update_plugin(struct mk_inst *i)
{
	const struct mk_plugin *p = i->module->plugin;
	void *values = NULL;

	for (const struct mk_conf_item *it = NULL; (it = mk_conf_next_deleting(p->conf, it)) != NULL;) {
		struct setting *s = setting_of_item(i->type->name, p, it);

		if (s->item == NULL || s->given == s->greatest)
			continue;
		if (values == NULL)
			values = memcpy(mk_arena_alloc(i->conf_arena, p->conf->struct_size), mk_inst_conf(i),
				p->conf->struct_size);
		give(s, values);
	}
	if (values != NULL)
		atomic_store(&i->conf, values);
}

void mk_delay_update_plugins(void *)
{
	pthread_mutex_lock(&lock);
	MK_LIST_EACH(m, &mk_modules)
		MK_LIST_EACH(n, &MK_CONTAINER(m, struct mk_module, node)->insts)
			update_plugin(MK_CONTAINER(n, struct mk_inst, module_node));
	pthread_mutex_unlock(&lock);
}

bool mk_delay_plugins_are_stale(void)
{
	bool is_stale = false;

	pthread_mutex_lock(&lock);
	for (const struct setting *s = settings; s != NULL; s = s->next)
		is_stale |= s->item != NULL && s->given != s->greatest;
	pthread_mutex_unlock(&lock);
	return is_stale;
}

int64_t mk_conf_configured(const struct mk_inst *i, const char *key)
{
	const struct mk_plugin *p = i->module->plugin;
	const struct mk_conf_item *it = NULL;

	while ((it = mk_conf_next_deleting(p->conf, it)) != NULL && !mk_streq(it->key, key))
		;
	if (it == NULL)
		return -1;
	pthread_mutex_lock(&lock);
	const struct setting *s = setting_of_item(i->type->name, p, it);
	const int64_t value = for_plugin(s, it, s->configured);
	pthread_mutex_unlock(&lock);
	return value;
}

bool mk_conf_waits(const struct mk_inst *i)
{
	const struct mk_plugin *p = i->module->plugin;
	bool waits = false;

	for (const struct mk_conf_item *it = NULL; (it = mk_conf_next_deleting(p->conf, it)) != NULL;) {
		pthread_mutex_lock(&lock);
		const struct setting *s = setting_of_item(i->type->name, p, it);
		waits |= s->given > s->configured;
		pthread_mutex_unlock(&lock);
	}
	return waits;
}

bool mk_delay_type_keeps_less(const char *type, const char *former)
{
	struct mk_buf subject = { 0 };
	bool keeps_less = false;

	pthread_mutex_lock(&lock);
	for (const struct setting *s = settings; s != NULL && !keeps_less; s = s->next) {
		if (s->item == NULL || s->configured == INT64_MAX || !mk_streq(s->type, type))
			continue;
		mk_buf_clear(&subject);
		mk_buf_printf(&subject, "%s %s", former, s->name);
		const int64_t before = setting_of(mk_buf_z(&subject))->greatest;
		keeps_less = before == NO_VALUE || before > s->configured;
	}
	pthread_mutex_unlock(&lock);
	mk_buf_free(&subject);
	return keeps_less;
}

/* ---- the database ---- */

static const char *decimal(struct mk_store *st, int64_t n)
{
	return mk_arena_printf(mk_store_arena(st), "%lld", (long long)n);
}

static struct setting *count_value(const char *subject, const char *text, int64_t since_ms)
{
	struct setting *s = setting_of(subject);
	const int64_t value = strtoll(text, NULL, 10);

	if (value > s->greatest) {
		s->greatest = value;
		s->since_ms = since_ms;
	}
	return s;
}

/* Under the lock. */
static void take_rows(struct mk_former *others, bool is_stored, struct mk_former **causes)
{
	for (struct setting *s = settings; s != NULL; s = s->next) {
		s->greatest = s->item != NULL ? s->configured : s->name == NULL ? 0 : NO_VALUE;
		s->since_ms = 0;
		s->is_new &= !is_stored;
	}
	while (others != NULL) {
		struct mk_former *f = others;
		const struct setting *s = count_value(f->subject, f->value, f->since_ms);

		others = f->next;
		if (s->item != NULL && strtoll(f->value, NULL, 10) > s->configured) {
			f->next = *causes;
			*causes = f;
		}
	}
}

/* Under the lock. Returns the greatest values that have been replaced before they were stored. */
static struct mk_former *collect(struct mk_store *st, struct mk_map *own)
{
	struct mk_former *unstored = NULL;

	for (const struct setting *s = settings; s != NULL; s = s->next) {
		if (s->name == NULL || s->item != NULL)
			mk_former_own(st, own, s->entry.key.p,
				s->name != NULL ? decimal(st, s->configured) : MK_FORMER_NONE, NULL);
		if (s->is_new && s->greatest > s->configured) {
			struct mk_former *f = mk_arena_alloc(mk_store_arena(st), sizeof *f);

			*f = (struct mk_former){ unstored, MK_FORMER_SETTING, s->entry.key.p,
				decimal(st, s->greatest), 0 };
			unstored = f;
		}
	}
	return unstored;
}

int mk_delay_settings_refresh(struct mk_store *st, struct mk_former **causes)
{
	bool is_current = false;
	int r = 0;

	while (r >= 0 && !is_current) {
		struct mk_map own = { 0 };
		struct mk_former *others = NULL;

		pthread_mutex_lock(&lock);
		const uint64_t seen = changes;
		const struct mk_former *f = collect(st, &own);
		pthread_mutex_unlock(&lock);
		for (; r >= 0 && f != NULL; f = f->next)
			r = mk_former_put(st, f);
		if (r >= 0)
			r = mk_former_sync(st, MK_FORMER_SETTING, &own, &others);
		mk_map_fini(&own);
		pthread_mutex_lock(&lock);
		is_current = seen == changes;
		if (r >= 0 && is_current)
			take_rows(others, r == 0, causes);
		pthread_mutex_unlock(&lock);
	}
	return r;
}

/* ---- for people ---- */

static const char *shown(struct mk_arena *a, const struct setting *s, int64_t value)
{
	struct mk_buf b = { 0 };

	mk_conf_show_number(&b, s->item, value);
	const char *text = mk_arena_strdup(a, mk_buf_z(&b));
	mk_buf_free(&b);
	return text;
}

/* A lifetime with a derived default is stored with the data when that arrives. */
static const char *effect(struct mk_arena *a, const struct setting *s)
{
	const char *value = shown(a, s, s->configured);

	if (s->item->flags & MK_CONF_MAY_BE_UNSET)
		return mk_arena_printf(a,
			"data stored since the change is deleted at %s %s; older data keeps its expiry",
			s->is_unset ? "its default age, which is at least" : "an age of", value);
	if (s->item->type == MK_CONF_DURATION)
		return mk_arena_printf(a, "data is deleted at an age of %s", value);
	return mk_arena_printf(a, "the oldest entries beyond %s are deleted", value);
}

static struct mk_delay describe(struct mk_arena *a, const struct setting *s)
{
	return (struct mk_delay){
		.kind = MK_FORMER_SETTING,
		.key = s->entry.key.p,
		.subject = mk_arena_printf(a, "host_types.%s.plugins.%s", s->type, s->name),
		.kept = s->greatest == INT64_MAX
			? "everything is kept"
			: mk_arena_printf(a, "%s stays in force", shown(a, s, s->greatest)),
		.then = effect(a, s),
		.until_ms = s->since_ms + MK_FORMER_MS,
	};
}

void mk_delay_settings_list(struct mk_delay_list *l)
{
	pthread_mutex_lock(&lock);
	for (const struct setting *s = settings; s != NULL && l->room != 0; s = s->next)
		if (s->item != NULL && s->greatest > s->configured)
			mk_delay_list_add(l, describe(l->arena, s));
	pthread_mutex_unlock(&lock);
}

bool mk_delay_setting_is_named(const char *key, const char *name)
{
	struct mk_buf path = { 0 };
	bool is = false;

	pthread_mutex_lock(&lock);
	for (const struct setting *s = settings; s != NULL && !is; s = s->next) {
		if (s->item == NULL || (key != NULL && !mk_streq(s->entry.key.p, key)))
			continue;
		mk_buf_clear(&path);
		mk_buf_printf(&path, "host_types.%s.plugins.%s", s->type, s->name);
		is = mk_streq(name, s->name) || mk_streq(name, mk_buf_z(&path));
	}
	pthread_mutex_unlock(&lock);
	mk_buf_free(&path);
	return is;
}

void mk_delay_preview(const struct mk_inst *i, void *values, struct mk_diag *out)
{
	const struct mk_plugin *p = i->module->plugin;
	struct mk_arena *a = mk_arena_new();

	pthread_mutex_lock(&lock);
	for (const struct mk_conf_item *it = NULL; (it = mk_conf_next_deleting(p->conf, it)) != NULL;) {
		struct setting s = *setting_of_item(i->type->name, p, it);

		s.item = it;
		s.configured = value_of(values, it);
		s.is_unset = is_unset(values, it);
		if (s.since_ms == 0)
			s.since_ms = mk_retention_start_ms();
		if (s.configured >= s.greatest)
			continue;
		const struct mk_delay d = describe(a, &s);
		mk_diag_add(out, "%s: warning: %s", d.subject, mk_delay_text(a, &d));
	}
	pthread_mutex_unlock(&lock);
	mk_arena_free(&a);
}
