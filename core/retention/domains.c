/*
 * retention/domains.c - pauses the deletions in a domain whose data was kept under other settings
 *
 * A plugin has one value for all domains of a host type. Raising that for one domain would keep the data of
 * all the others, and for ever on a site whose tenants often change their host type.
 */
#include "retention/inner.h"

#include <meerkat/retention.h>
#include <pthread.h>
#include "domain/domain.h"
#include "base/ban.h"

#define RENEW_MS 3600000 /* a long import begins the days anew so often */
/* Each pause costs a refresh. If imports have paused so many domains within RENEW_MS, they pause all. */
#define MANY_IMPORTS 20

static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
static struct mk_arena *arena; /* both under the lock */
static struct mk_former *pauses;
static _Atomic int64_t resumed;

int64_t mk_domains_resumed(void)
{
	return resumed;
}

/* Under the lock. */
static void add_pause(const char *domain, const char *former_type, int64_t since_ms)
{
	if (arena == NULL)
		arena = mk_arena_new();
	struct mk_former *f = mk_arena_alloc(arena, sizeof *f);
	*f = (struct mk_former){ pauses, MK_FORMER_HOST_TYPE, mk_arena_strdup(arena, domain),
		mk_arena_strdup(arena, former_type), since_ms };
	pauses = f;
}

/* This is only for the reload's report. The new host type itself has stopped the deletions. */
void mk_delay_domain(const char *domain, const char *former_type, const char *type)
{
	pthread_mutex_lock(&lock);
	for (struct mk_former **f = &pauses; *f != NULL;)
		if (mk_streq((*f)->subject, domain) && mk_streq((*f)->value, type))
			*f = (*f)->next;
		else
			f = &(*f)->next;
	if (mk_delay_type_keeps_less(type, former_type))
		add_pause(domain, former_type, mk_retention_start_ms());
	pthread_mutex_unlock(&lock);
}

const char *mk_delay_import_subject(const char *domain)
{
	const int64_t recent_ms = mk_retention_start_ms() - RENEW_MS;
	bool is_covered = false;
	unsigned n = 0;

	pthread_mutex_lock(&lock);
	for (const struct mk_former *f = pauses; f != NULL; f = f->next)
		if (mk_streq(f->value, MK_FORMER_ANY) && f->since_ms > recent_ms) {
			is_covered |= mk_streq(f->subject, domain) || mk_streq(f->subject, MK_FORMER_ANY);
			n++;
		}
	pthread_mutex_unlock(&lock);
	return is_covered ? NULL : n < MANY_IMPORTS ? domain : MK_FORMER_ANY;
}

/* A domain with the host type that it had when the refresh began. */
struct served {
	struct served *next;
	struct mk_domain *domain;
	const struct mk_host_type *type;
	bool is_paused;
};

struct refresh {
	struct mk_store *st;
	struct mk_map own;
	struct served *first, all;
};

static bool collect(struct mk_domain *d, void *refresh)
{
	struct refresh *x = refresh;
	struct served *s = mk_arena_alloc(mk_store_arena(x->st), sizeof *s);

	*s = (struct served){ .next = x->first, .domain = d, .type = d->type };
	x->first = s;
	mk_former_own(x->st, &x->own, mk_jid_full(d->jid), s->type->name, s);
	return true;
}

static void take_rows(struct refresh *x, struct mk_former *others, struct mk_former **causes)
{
	pthread_mutex_lock(&lock);
	mk_arena_free(&arena);
	pauses = NULL;
	while (others != NULL) {
		struct mk_former *f = others;
		struct mk_own_value *own = MK_MAP_GET(&x->own, mk_strz(f->subject), struct mk_own_value,
			item);

		others = f->next;
		if (own == NULL ||
			(!mk_streq(f->value, MK_FORMER_ANY) &&
				!mk_delay_type_keeps_less(own->value, f->value)))
			continue;
		((struct served *)own->data)->is_paused = true;
		add_pause(f->subject, f->value, f->since_ms);
		f->next = *causes;
		*causes = f;
	}
	pthread_mutex_unlock(&lock);
}

static void update_domains(const struct refresh *x)
{
	bool has_resumed = false;

	for (const struct served *s = x->first; s != NULL; s = s->next) {
		const bool is_paused = s->is_paused || x->all.is_paused;

		has_resumed |= s->domain->is_paused && !is_paused;
		s->domain->is_paused = is_paused;
		s->domain->checked_type = s->type;
	}
	/* Until the first refresh, all domains have kept everything. */
	resumed += has_resumed || resumed == 0;
}

int mk_delay_domains_refresh(struct mk_store *st, struct mk_former **causes)
{
	struct refresh x = { .st = st };
	struct mk_former *others = NULL;

	mk_former_own(st, &x.own, MK_FORMER_ANY, MK_FORMER_NONE, &x.all);
	mk_domain_each(collect, &x);
	const int r = mk_former_sync(st, MK_FORMER_HOST_TYPE, &x.own, &others);
	if (r >= 0) {
		take_rows(&x, others, causes);
		update_domains(&x);
	}
	mk_map_fini(&x.own);
	return r;
}

static struct mk_delay describe(struct mk_arena *a, const struct mk_former *f)
{
	const char *domain = mk_streq(f->subject, MK_FORMER_ANY) ? MK_DELAY_ALL_DOMAINS : f->subject;

	return (struct mk_delay){
		.kind = MK_FORMER_HOST_TYPE,
		.key = mk_arena_strdup(a, f->subject),
		.subject = mk_streq(f->value, MK_FORMER_ANY)
			? mk_arena_printf(a, "%s (imported, or kept under unknown settings)", domain)
			: mk_arena_printf(a, "%s (had host type %s)", domain, f->value),
		.kept = "everything is kept",
		.then = "data beyond the host type's retention and limits is deleted",
		.until_ms = f->since_ms + MK_FORMER_MS,
	};
}

void mk_delay_domains_list(struct mk_delay_list *l)
{
	pthread_mutex_lock(&lock);
	for (const struct mk_former *f = pauses; f != NULL && l->room != 0; f = f->next)
		mk_delay_list_add(l, describe(l->arena, f));
	pthread_mutex_unlock(&lock);
}
