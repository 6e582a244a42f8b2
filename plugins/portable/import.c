/*
 * portable/import.c - reads accounts from XML (XEP-0227)
 *
 * One thread reads the document. What an account has goes to a pool of threads as a piece, or as
 * several, one after the other; there plugins store their parts. After some accounts it waits until
 * all is durable, and then makes these accounts: so every account that exists is complete, and an
 * interrupted import resumes by skipping them.
 */
#include "import.h"

#include <errno.h>
#include <meerkat/document.h>
#include <meerkat/domains.h>
#include <meerkat/form.h>
#include <meerkat/memory.h>
#include <meerkat/removal.h>
#include <meerkat/status.h>
#include <meerkat/svc/groups.h>
#include <stdio.h>
#include <unistd.h>

#define PIECE_BYTES (256u << 10)
#define WAITING     64                 /* pieces that nobody works at yet       */
#define ROWS        60000              /* in the queue of write-behind: others need it, too */
#define TRIES       40
#define TRY_USEC    250000
#define NOTE_USEC   (60 * 1000000)     /* then mk_import_note is renewed        */
#define NS_PROSODY  "http://prosody.im/protocol/extended-xep0227"
#define NS_XINCLUDE "http://www.w3.org/2001/XInclude"

struct piece {
	struct importing *x;
	struct account *a;
	struct mk_arena *arena;
	struct mk_elem *all;           /* an element that has the others        */
	uint64_t from;                 /* mk_document_used                      */
	bool is_last;
};

/* ---- storing, on threads of the pool ------------------------------------------------------------ */

bool import_takes(const struct mk_portable_svc *s, const struct mk_elem *e, uint32_t *cut_out)
{
	for (const struct mk_portable_takes *t = s->takes; t != NULL && t->name != NULL; t++)
		if (mk_elem_is(e, t->name, t->xmlns)) {
			*cut_out = t->cut;
			return true;
		}
	return false;
}

struct mk_jid *import_claim_domain(const struct mk_jid *j)
{
	struct mk_str name = mk_claim_domain(j);
	struct mk_jid *domain;

	return name.n != 0 && mk_jid_parse(name, &domain) == 0 ? domain : NULL;
}

static bool is_host(const struct mk_inst *i, const struct account *a)
{
	return a->is_claimed && mk_claim_is_of(i, a->user);
}

/* Whether this plugin makes the room. */
static bool makes(const struct account *a, const struct mk_inst *i, const struct mk_portable_svc *s)
{
	return is_host(i, a) && !a->is_service && s->make != NULL;
}

/* Whether it has something of such accounts, or of rooms. */
static bool has_part(const struct account *a, const struct mk_inst *i, const struct mk_portable_svc *s)
{
	if (a->is_service || s->of_services)
		return a->is_service && is_host(i, a) && s->of_services;
	return !a->is_claimed || s->of_rooms;
}

bool import_owns(const struct account *a, const struct mk_inst *i, const struct mk_portable_svc *s)
{
	return makes(a, i, s) || (s->read != NULL && has_part(a, i, s));
}

bool import_retries(int r, int k)
{
	bool is_again = k < TRIES && (r == -MK_EAGAIN || r == -MK_EIO);

	if (is_again && k != 0)
		usleep(TRY_USEC);
	return is_again;
}

/* Whether those that are here stay as they are. */
static bool passes_over(const struct importing *x, const struct account *a)
{
	return !x->c->update && !x->c->sync && x->c->differs == NULL && !import_is_addition(a);
}

static void wants_end(struct account *a, const struct mk_portable_svc *s)
{
	uint32_t k = 0;

	while (k < a->ends && a->end[k] != s)
		k++;
	if (k == a->ends && k < sizeof a->end / sizeof *a->end)
		a->end[a->ends++] = s;
}

static bool had(const struct account *a, const struct mk_portable_svc *s)
{
	for (uint32_t k = 0; k < a->ends; k++)
		if (a->end[k] == s)
			return true;
	return false;
}

static bool store_part(struct mk_inst *i, const struct mk_portable_svc *s, void *arg)
{
	struct storing *t = arg;
	struct account *a = t->a;
	const struct last_uid last = a->last;
	struct mk_portable p;
	uint32_t cut;
	int r = 0;

	if (!has_part(a, i, s) || (t->e == NULL ? !had(a, s) : !import_takes(s, t->e, &cut)))
		return true;
	if (t->e != NULL && s->end != NULL)
		wants_end(a, s);
	/* Only one plugin stores an element, but later ones may want the end. */
	if (t->e != NULL && (s->read == NULL || t->is_taken))
		return true;
	uint32_t expired;

	for (int k = 0; k < TRIES; k++) {
		a->last = last;
		p = (struct mk_portable)HANDLE(.user = a->user, .is_trial = t->x->c->is_trial,
			.is_new = a->state == IS_NEW, .is_sync = t->x->c->sync && a->state == IS_HERE,
			.last = &a->last, .comparison = a->comparison, .part = s,
			.displaced = compare_displaced);
		if ((r = limits_prepare(i, s, t, &expired)) == 0)
			r = t->e != NULL ? s->read(i, t->st, a->user, t->e, &p)
				: s->end(i, t->st, a->user, &p);
		if (r >= 0)
			parts_count(&p, s->what, &t->x->tally);
		if (r >= 0 && p.took != 0 && t->e != NULL)
			tally_add(&t->x->tally, s->what, "deleted in seven days: they are older than mam's "
				"retention; raise it to keep them", expired, a->user);
		a->has_changes |= r >= 0 && p.took != 0;
		mk_store_job_end(t->st);
		if (r != -MK_EAGAIN && r != -MK_EIO)
			break;
		usleep(TRY_USEC);
	}
	t->is_taken = true;
	if (r < 0 && r != -MK_EAGAIN && r != -MK_EIO) {
		marks_refuse(t);
		tally_add(&t->x->tally, s->what, "left out: the plugin does not take them", 1, a->user);
	} else if (r < 0) {
		t->result = r;
		pthread_mutex_lock(&t->x->lock);
		snprintf(t->x->why, sizeof t->x->why, "%s: the %s can't be stored: %s", mk_jid_full(a->user),
			s->what, mk_strerror(-r));
		pthread_mutex_unlock(&t->x->lock);
	}
	return t->result == 0;
}

static void not_taken(struct storing *t)
{
	marks_refuse(t);
	if (mk_elem_is(t->e, "tokens", NS_FAST) && mk_elem_first(t->e) == NULL)
		return;
	/* The shipped configuration lacks this plugin, and operators do not know the element. */
	if (mk_elem_is(t->e, "groups", MK_NS_PORTABLE_GROUPS)) {
		tally_add(&t->x->tally, "members of shared roster groups",
			"left out: enable the plugin groups, and repeat with --sync", 1, t->a->user);
		return;
	}
	struct mk_arena *a = mk_arena_new();

	tally_add(&t->x->tally, mk_arena_printf(a, "<%.60s xmlns='%.150s'>", mk_elem_name(t->e),
		mk_elem_xmlns(t->e)), "left out: no plugin of this domain takes it", 1, t->a->user);
	mk_arena_free(&a);
}

/* Before its data is stored, because another region may have the name. */
static int reserve_name(struct storing *t)
{
	const struct mk_jid *user = t->a->user;
	int r = -MK_EAGAIN;

	for (int k = 0; k < TRIES && r == -MK_EAGAIN; k++) {
		if (k != 0)
			usleep(TRY_USEC);
		r = mk_region_reserve(t->st, user);
		mk_store_job_end(t->st);
	}
	if (r == 0 || r == -MK_EAGAIN)
		return r;
	t->a->state = IS_REFUSED;
	tally_add(&t->x->tally, "accounts", r == -MK_EEXIST ? "left out: another region has them"
		: "left out: their domain is placed in another region", 1, user);
	return 0;
}

/* Whether it is here already, or can't be. */
static int ask(struct storing *t)
{
	struct account *a = t->a;
	enum mk_auth_answer answer = MK_AUTH_LATER;

	if (mk_claim_domain(a->user).n != 0) {
		a->state = IS_REFUSED;
		tally_add(&t->x->tally, "accounts", "left out: a plugin has the address", 1, a->user);
		return 0;
	}
	for (int k = 0; k < TRIES && answer == MK_AUTH_LATER; k++) {
		if (k != 0)
			usleep(TRY_USEC);
		answer = mk_account_exists(t->st, a->user);
		/* Now, because its data is imported before the account is created. */
		if (answer == MK_AUTH_UNKNOWN && !t->x->c->is_trial && mk_removal_finish(t->st, a->user) < 0)
			answer = MK_AUTH_LATER;
		mk_store_job_end(t->st);
	}
	a->state = answer == MK_AUTH_UNKNOWN ? IS_NEW : IS_HERE;
	if (a->state == IS_NEW && a->must_exist) {
		a->state = IS_REFUSED;
		tally_add(&t->x->tally, "accounts", "left out: they don't exist here, and the source has "
			"only additions to them; import the accounts first", !a->is_absent, a->user);
	}
	if (a->state == IS_NEW && source_has_lost(t->x, "suspensions")) {
		a->state = IS_REFUSED;
		tally_add(&t->x->tally, "accounts", "left out: they are new, and may be suspended in a table "
			"that can't be read", 1, a->user);
	}
	if (a->state == IS_NEW && a->password == NULL && t->x->c->differs == NULL &&
	    !mk_account_can_add(mk_jid_domain(a->user))) {
		a->state = IS_REFUSED;
		tally_add(&t->x->tally, "accounts",
			"left out: no credential source of the domain can create "
			"them", 1, a->user);
	}
	if (answer == MK_AUTH_LATER)
		return -MK_EAGAIN;
	return a->state == IS_NEW && !t->x->c->is_trial ? reserve_name(t) : 0;
}

/* For a room that is known to be here, it offers the plugin to discard it. */
static bool find_room(struct mk_inst *i, const struct mk_portable_svc *s, void *arg)
{
	struct storing *t = arg;
	struct account *a = t->a;
	struct mk_portable p;

	if (!makes(a, i, s))
		return true;
	t->result = -MK_EAGAIN;
	for (int k = 0; import_retries(t->result, k); k++) {
		p = (struct mk_portable)HANDLE(.user = a->user, .is_trial = t->x->c->is_trial,
			.is_new = a->state == IS_HERE, .last = &a->last);
		t->result = s->find(i, t->st, a->user, &p);
		mk_store_job_end(t->st);
	}
	a->state = t->result == 0 ? IS_NEW : t->result > 0 ? IS_HERE : IS_REFUSED;
	if (t->result == -MK_ECONFLICT)
		tally_add(&t->x->tally, "rooms", "left out: people are in a temporary room of this name",
			1, a->user);
	if (t->result == -MK_EPERM)
		tally_add(&t->x->tally, "rooms", "left out: their addresses have archives of rooms that may "
			"only be missing; see 'retention pending'", 1, a->user);
	if (t->result > 0 || t->result == -MK_ECONFLICT || t->result == -MK_EPERM)
		t->result = 0;
	t->is_taken = true;
	return false;
}

/* Finds out whether the room exists already. */
static int ask_for_room(struct storing *t)
{
	struct account *a = t->a;

	a->state = IS_REFUSED;
	parts_each(a->domain, find_room, t);
	if (a->state == IS_HERE && !a->must_exist && t->x->c->differs == NULL) {
		const int r = compare_has_baseline(t);

		if (r < 0)
			return r;
		if (r == 0)
			parts_each(a->domain, find_room, t);
	}
	if (!t->is_taken)
		tally_add(&t->x->tally, "rooms", "left out: the plugin at their address takes none", 1,
			a->user);
	if (a->state == IS_NEW && a->must_exist) {
		a->state = IS_REFUSED;
		tally_add(&t->x->tally, "rooms", "left out: they don't exist here, and the source has "
			"only their archives; import the rooms first", 1, a->user);
	}
	return t->result;
}

static bool is_wanted(const struct importing *x, const struct account *a)
{
	return !a->is_cut && ((a->state == IS_NEW && x->c->differs == NULL) ||
		(a->state == IS_HERE && !passes_over(x, a)));
}

/* With its first piece. */
static int begin(struct storing *t)
{
	struct account *a = t->a;
	int r = 0;

	if (t->x->c->senders || (r = holder_was_removed(t)) != 0)
		a->state = IS_REFUSED;
	else if (a->is_service)
		a->state = IS_HERE;
	else
		r = a->is_claimed ? ask_for_room(t) : ask(t);
	if (r > 0)
		return 0;
	if (r == 0 && a->state == IS_NEW && t->x->c->differs != NULL)
		compare_report(t->x, a->user, import_kind(a), NULL, "missing");
	if (r == 0 && a->state == IS_HERE && passes_over(t->x, a))
		return compare_pass_over(t);
	if (r == 0 && is_wanted(t->x, a))
		r = compare_begin(t);
	return r == 0 && is_wanted(t->x, a) ? holder_check(t) : r;
}

/* A name that has a new holder is then as free as before the first import. */
static int begin_with_holder(struct storing *t)
{
	const int r = begin(t);

	if (r <= 0)
		return r;
	compare_free(&t->a->comparison);
	t->is_taken = false;
	t->a->state = NOT_ASKED;
	return begin(t);
}

/* With its last one. */
static int finish(struct storing *t)
{
	struct account *a = t->a;

	if (a->mark.after != 0)
		compare_keep_times(a);
	if (!a->is_service)
		holder_note_census(t->x, a);
	t->result = compare_end(t);
	a->is_finished = t->result == 0;
	/* An earlier room of this name may have left a baseline, so this one can't be appended. It is written
	 * again when the room is made: from then on, a missing room has been removed here. */
	if (t->result == 0 && a->state == IS_NEW && a->has_new_baseline && a->is_claimed) {
		a->baseline.is_suspended = true;
		t->result = compare_remember(t->st, a);
		a->baseline.is_suspended = a->has_new_baseline = false;
	}
	return t->result;
}

/* Before data of a new account is stored, so that nobody else gets it with the name. */
static int note_running(struct storing *t)
{
	struct account *a = t->a;
	int r = -MK_EAGAIN;

	if (a->state != IS_NEW || a->is_claimed || t->x->c->is_trial || !is_wanted(t->x, a) ||
	    (a->has_note && mk_now_usec() - a->noted < NOTE_USEC))
		return 0;
	a->has_note = true;
	a->noted = mk_now_usec();
	for (int k = 0; import_retries(r, k); k++)
		r = mk_import_note(t->st, a->user, MK_IMPORT_RUNNING);
	return r;
}

static bool add_senders(struct mk_inst *i, const struct mk_portable_svc *s, void *arg)
{
	struct storing *t = arg;
	const struct last_uid last = t->a->last;
	uint32_t cut;

	if (s->add_senders == NULL || !import_takes(s, t->e, &cut))
		return true;
	t->result = -MK_EAGAIN;
	for (int k = 0; import_retries(t->result, k); k++) {
		struct mk_portable p = HANDLE(.user = t->a->user, .is_trial = t->x->c->is_trial,
			.last = &t->a->last);

		t->a->last = last;
		t->result = s->add_senders(i, t->st, t->a->user, t->e, &p);
		if (t->result == 0)
			parts_count(&p, "senders", &t->x->tally);
		mk_store_job_end(t->st);
	}
	return false;
}

static void count_children(struct account *a, const struct mk_elem *all)
{
	for (const struct mk_elem *e = mk_elem_first(all); e != NULL; e = mk_elem_next(e))
		census_add(&a->census, NULL, e);
}

static void piece_run(struct mk_inst *, struct mk_store *st, void *piece)
{
	struct piece *p = piece;
	struct importing *x = p->x;
	struct storing t = { .x = x, .a = p->a, .st = st };

	if (x->failed == 0 && p->a->state == NOT_ASKED)
		t.result = begin_with_holder(&t);
	if (t.result == 0 && x->failed == 0 && mk_elem_first(p->all) != NULL)
		t.result = note_running(&t);
	if (x->c->senders && !p->a->is_claimed && x->failed == 0)
		for (t.e = mk_elem_first(p->all); t.e != NULL && t.result == 0; t.e = mk_elem_next(t.e))
			parts_each(p->a->domain, add_senders, &t);
	if (!p->a->is_claimed)
		suspension_take(p->all, &p->a->suspended);
	if (is_wanted(x, p->a) && t.result == 0 && x->failed == 0) {
		count_children(p->a, p->all);
		if (p->is_last && p->a->room != NULL)
			count_children(p->a, p->a->room);
		compare_elements(&t, p->all);
	}
	if (p->is_last && is_wanted(x, p->a) && t.result == 0 && x->failed == 0)
		compare_remove_gone(&t);
	if (is_wanted(x, p->a))
		for (struct mk_elem *e = mk_elem_first(p->all); e != NULL && t.result == 0 && x->failed == 0;
		     e = mk_elem_next(e)) {
			t.e = e;
			t.is_taken = false;
			parts_each(p->a->domain, store_part, &t);
			if (!t.is_taken)
				not_taken(&t);
		}
	t.e = NULL;
	if (p->is_last && p->a->ends != 0 && t.result == 0 && x->failed == 0)
		parts_each(p->a->domain, store_part, &t);
	if (p->is_last && is_wanted(x, p->a) && t.result == 0 && x->failed == 0)
		t.result = finish(&t);
	if (p->is_last)
		compare_free(&p->a->comparison);
	mk_arena_free(&p->arena);
	pthread_mutex_lock(&x->lock);
	p->a->is_at_work = false;
	x->at_work--;
	if (t.result < 0 && x->failed == 0)
		x->failed = t.result;
	pthread_cond_broadcast(&x->done);
	pthread_mutex_unlock(&x->lock);
	mk_free(p);
}

/* ---- pieces --------------------------------------------------------------------------------------- */

static struct piece *piece_new(struct importing *x, struct account *a)
{
	struct piece *p = mk_alloc(sizeof *p);

	p->x = x;
	p->a = a;
	p->arena = mk_arena_new();
	p->all = mk_elem_new(p->arena, "user", NS_PIE);
	p->from = mk_document_used(x->doc);
	return p;
}

/* Rows can be large, so their number does not bound their memory. They take a few times the bytes of their
 * XML, and write-behind may have an eighth of the limit. */
static void wait_for_rows(struct importing *x)
{
	int r = -MK_EAGAIN;

	while (mk_append_queued() > ROWS)
		usleep(2000);
	if (x->c->is_trial || x->failed < 0 ||
	    mk_document_used(x->doc) - x->flushed < (uint64_t)mk_memory_limit() / 64)
		return;
	x->flushed = mk_document_used(x->doc);
	for (int k = 0; import_retries(r, k); k++)
		r = mk_store_code(mk_append_flush());
	if (r < 0)
		x->failed = r;
}

static void piece_send(struct piece **pp, bool is_last)
{
	struct piece *p = *pp;
	struct importing *x = p->x;

	p->is_last = is_last;
	x->c->progress(x->c->arg, x->begun, mk_document_used(x->doc));
	wait_for_rows(x);
	pthread_mutex_lock(&x->lock);
	while (p->a->is_at_work || x->at_work >= WAITING)
		pthread_cond_wait(&x->done, &x->lock);
	p->a->is_at_work = true;
	x->at_work++;
	pthread_mutex_unlock(&x->lock);
	*pp = is_last ? NULL : piece_new(x, p->a);
	mk_job_in(x->c->inst, mk_inst_data(x->c->inst), piece_run, NULL, p);
}

/* Elements that are open in a piece, with their start tags in the account's arena. */
struct path { const struct mk_elem *tag[2]; struct mk_elem *e[2]; uint32_t n; };

/* Goes on in a new piece if this one is full. */
static void path_cut(struct piece **p, struct path *h)
{
	if (mk_document_used((*p)->x->doc) - (*p)->from < PIECE_BYTES)
		return;
	piece_send(p, false);
	for (uint32_t k = 0; k < h->n; k++) {
		struct mk_elem *e = mk_elem_copy((*p)->arena, h->tag[k]);
		mk_elem_adopt(k == 0 ? (*p)->all : h->e[k - 1], e);
		h->e[k] = e;
	}
}

static void too_large(struct importing *x, const struct account *a, const struct mk_elem *e, int r)
{
	struct mk_arena *t = mk_arena_new();

	tally_add(&x->tally,
		mk_arena_printf(t, "<%.60s xmlns='%.150s'>", mk_elem_name(e), mk_elem_xmlns(e)),
		r == -MK_ELIMIT ? "left out: larger than 4 MB, or more than 65536 elements"
		: "left out: its namespaces are wrong", 1, a->user);
	mk_arena_free(&t);
}

/* Reads the current element whole, and appends it to `into`. */
static int read_whole(struct importing *x, struct account *a, struct mk_arena *arena,
	const struct mk_elem *shown, struct mk_elem *into)
{
	struct mk_elem *e;
	int r = mk_document_read(x->doc, arena, &e);

	if (r == 0)
		mk_elem_adopt(into, e);
	else if (r == -MK_ELIMIT || r == -MK_EINVAL)
		too_large(x, a, shown, r);
	else
		return r;
	return 0;
}

/* Reads an element that may be split at the depth `cut`. */
static int read_in_pieces(struct importing *x, struct account *a, struct piece **p, const struct mk_elem *tag,
	uint32_t cut)
{
	struct path h = { .n = 0 };
	struct mk_elem *e;
	int r;

	for (;;) {
		h.tag[h.n] = tag;
		h.e[h.n] = mk_elem_copy((*p)->arena, tag);
		mk_elem_adopt(h.n == 0 ? (*p)->all : h.e[h.n - 1], h.e[h.n]);
		h.n++;
		mk_document_enter(x->doc);
		/* Read its children, and then the elements that follow it. */
		for (;;) {
			path_cut(p, &h);
			r = mk_document_next(x->doc, h.n < cut ? a->arena : (*p)->arena, &e);
			if (r < 0 || (r == 0 && --h.n == 0))
				return r;
			if (r == 0)
				continue;
			if (h.n < cut)
				break;
			r = read_whole(x, a, (*p)->arena, e, h.e[h.n - 1]);
			if (r < 0)
				return r;
		}
		tag = e;
	}
}

/* ---- accounts --------------------------------------------------------------------------------------- */

struct cutting { const struct account *a; const struct mk_elem *e; uint32_t cut; bool is_kept; };

static bool find_cut(struct mk_inst *i, const struct mk_portable_svc *s, void *arg)
{
	struct cutting *c = arg;
	uint32_t cut;

	if (makes(c->a, i, s) && import_takes(s, c->e, &cut))
		c->is_kept = true;
	return !c->is_kept && (s->read == NULL || !has_part(c->a, i, s) ||
		!import_takes(s, c->e, &c->cut));
}

static void read_credentials(struct importing *x, struct account *a, const struct mk_elem *e)
{
	const char *why = credentials_read(e, a->keys, &a->keys_n);
	struct mk_arena *t = mk_arena_new();

	census_add(&a->census, NULL, e);
	if (why != NULL)
		tally_add(&x->tally, "passwords", mk_arena_printf(t, "left out: %s", why), 1, a->user);
	mk_arena_free(&t);
}

static void read_password(struct importing *x, struct account *a, const struct mk_elem *tag)
{
	const char *text = mk_elem_attr(tag, "password"), *why;

	if (text == NULL || *text == '\0')
		return;
	if ((why = suspension_in_password(text)) != NULL) {
		a->suspended = mk_strdup(why);
		return;
	}
	/* Openfire writes the name if it can't tell the password: everybody could log in with that. */
	if (mk_streq(text, mk_elem_attr(tag, "name")) &&
	    !mk_streq(mk_elem_attr(tag, MK_PORTABLE_REAL_PASSWORD), "true")) {
		a->has_name_as_password = true;
		return;
	}
	if (strncmp(text, "scram:", 6) != 0) {
		a->password = text;
		a->has_secret = true;
		return;
	}
	census_add_password(&a->census, text);
	why = credentials_read_old(mk_strz(text), a->keys, &a->keys_n);
	if (why != NULL)
		tally_add(&x->tally, "passwords", "left out: these SCRAM keys can't be read", 1, a->user);
}

static int read_children(struct importing *x, struct account *a, struct piece **p)
{
	struct mk_elem *e;
	int r;

	while ((r = mk_document_next(x->doc, a->arena, &e)) > 0) {
		struct cutting c = { .a = a, .e = e };
		if (mk_elem_is(e, "include", NS_XINCLUDE))
			return mk_document_refuse(x->doc,
				"this leads to another file (%s), which 'meerkatctl import' "
				"reads", mk_elem_attr(e, "href"));
		if (!a->is_claimed && !a->must_exist && mk_elem_is(e, "scram-credentials", NS_SCRAM)) {
			r = mk_document_read(x->doc, a->arena, &e);
			if (r == 0)
				read_credentials(x, a, e);
			else if (r != -MK_ELIMIT && r != -MK_EINVAL)
				return r;
			continue;
		}
		if (mk_elem_is(e, "damaged", MK_PORTABLE_NS_ACCOUNT)) {
			a->is_damaged = true;
			tally_add(&x->tally, "damaged files", "left as they are: nothing of their owners is "
				"removed", 1, a->user);
			continue;
		}
		if (marks_read(a, e))
			continue;
		parts_each(a->domain, find_cut, &c);
		r = c.is_kept ? read_whole(x, a, a->arena, e, a->room)
			: c.cut == 0 ? read_whole(x, a, (*p)->arena, e, (*p)->all)
			: read_in_pieces(x, a, p, e, c.cut);
		if (r < 0)
			return r;
		path_cut(p, &(struct path){ .n = 0 });
	}
	return r;
}

static void account_free(struct account *a)
{
	mk_jid_unref(&a->user);
	mk_jid_unref(&a->domain);
	explicit_bzero(a->keys, sizeof a->keys);
	compare_free(&a->comparison);
	baseline_fini(&a->baseline);
	if (a->has_secret)
		mk_arena_wipe(a->arena);
	mk_arena_free(&a->arena);
	mk_free(a->suspended);
	mk_free(a);
}

static struct account *account_new(const struct importing *x, const struct mk_jid *user,
	const struct mk_jid *domain)
{
	struct account *a = mk_alloc(sizeof *a);

	a->user = mk_jid_ref(user);
	a->domain = mk_jid_ref(domain);
	a->arena = mk_arena_new();
	a->last.first = -1;
	a->holder.domain = domains_number(&x->tenants, domain);
	return a;
}

/* Reads the children of the current element into the account. Takes a. */
static int read_account(struct importing *x, struct account *a, const struct mk_elem *tag)
{
	int r;

	x->begun++;
	if (x->c->sync || x->c->differs != NULL)
		gone_note(&x->seen, a);
	if (x->c->sends_marks && mk_elem_attr(tag, MK_PORTABLE_UNCHANGED) != NULL) {
		tally_add(&x->tally, import_kind(a), x->c->sync ? "unchanged" : "compared", 1, NULL);
		account_free(a);
		return 0;
	}
	mk_document_enter(x->doc);
	struct piece *p = piece_new(x, a);
	x->account[x->n++] = a;
	r = read_children(x, a, &p);
	if (r < 0) {
		mk_arena_free(&p->arena);
		mk_free(p);
		a->is_cut = true;
		return r;
	}
	piece_send(&p, true);
	return x->n == ACCOUNTS || !mk_cmd_goes_on(x->c->cmd) ? import_settle(x) : 0;
}

int import_absent(struct importing *x, const struct mk_jid *user, const struct mk_jid *domain)
{
	struct account *a = x->account[x->n++] = account_new(x, user, domain);
	struct piece *p = piece_new(x, a);

	holder_read(x, &a->holder, NULL);
	a->is_absent = true;
	a->must_exist = mk_jid_local(user).n != 0;
	a->is_claimed = a->is_service = !a->must_exist;
	piece_send(&p, true);
	return x->n == ACCOUNTS || !mk_cmd_goes_on(x->c->cmd) ? import_settle(x) : 0;
}

static int read_user(struct importing *x, const struct mk_elem *shown)
{
	const struct mk_jid *only = x->c->only;
	const char *name = mk_elem_attr(shown, "name");
	struct mk_jid *user;

	if (name == NULL ||
	    mk_jid_make(mk_strz(name), mk_jid_domain(x->domain), MK_STR_NONE, &user) < 0 ||
	    mk_jid_local(user).n == 0) {
		tally_add(&x->tally, "accounts",
			"left out: their names can't be those of addresses", 1, NULL);
		return 0;
	}
	if (only != NULL && mk_jid_local(only).n != 0 && !mk_jid_eq(user, only)) {
		mk_jid_unref(&user);
		return 0;
	}
	struct account *a = account_new(x, user, x->domain);
	mk_jid_unref(&user);
	a->must_exist = mk_streq(mk_elem_attr(shown, MK_PORTABLE_EXISTING), "true");
	holder_read(x, &a->holder, shown);
	if (!a->must_exist) {
		domains_add(&x->listed, x->domain);
		read_password(x, a, mk_elem_copy(a->arena, shown));
	}
	const char *disabled = mk_elem_attr_ns(shown, "disabled", NS_PROSODY);
	if (disabled != NULL && strcmp(disabled, "false") != 0 && a->suspended == NULL)
		a->suspended = mk_strdup("");
	return read_account(x, a, shown);
}

bool import_is_passed_over(const struct importing *x, const struct mk_jid *address, const struct mk_jid *d)
{
	const struct mk_jid *only = x->c->only;

	return only != NULL && !mk_jid_eq(only, address) && (mk_jid_local(only).n != 0 ||
		(!mk_str_eq(mk_jid_domain(only), mk_jid_domain(address)) && !mk_jid_eq(only, d)));
}

static int read_room(struct importing *x, const struct mk_elem *shown)
{
	const char *jid = mk_elem_attr(shown, "jid");
	struct mk_jid *room = NULL, *domain = NULL;
	int r = 0;

	if (jid == NULL || mk_jid_parsez(jid, &room) < 0 || mk_jid_local(room).n == 0 ||
	    !mk_jid_is_bare(room)) {
		tally_add(&x->tally, "rooms", "left out: their names can't be those of addresses", 1,
			NULL);
	} else if ((domain = import_claim_domain(room)) == NULL) {
		struct mk_arena *t = mk_arena_new();
		tally_add(&x->tally, "rooms", mk_arena_printf(t, "left out: no plugin has rooms at %.*s; "
			"set 'host' of muc or muc-light, restart, and import again",
			(int)mk_jid_domain(room).n, mk_jid_domain(room).p), 1, room);
		mk_arena_free(&t);
	} else if (!import_is_passed_over(x, room, domain)) {
		struct account *a = account_new(x, room, domain);
		a->is_claimed = true;
		a->room = mk_elem_copy(a->arena, shown);
		holder_read(x, &a->holder, shown);
		a->must_exist = mk_streq(mk_elem_attr(shown, MK_PORTABLE_EXISTING), "true");
		r = read_account(x, a, shown);
	}
	mk_jid_unref(&room);
	mk_jid_unref(&domain);
	return r;
}

static int read_service(struct importing *x, const struct mk_elem *shown)
{
	const char *jid = mk_elem_attr(shown, "jid");
	struct mk_jid *service = NULL, *domain = NULL;
	int r = 0;

	if (jid == NULL || mk_jid_parsez(jid, &service) < 0 || !mk_jid_is_bare(service)) {
		tally_add(&x->tally, "services", "left out: their names can't be those of addresses", 1,
			NULL);
	} else if ((domain = import_claim_domain(service)) == NULL) {
		struct mk_arena *t = mk_arena_new();
		tally_add(&x->tally, "services", mk_arena_printf(t, "left out: no plugin at %s",
			mk_jid_full(service)), 1, service);
		mk_arena_free(&t);
	} else if (!import_is_passed_over(x, service, domain)) {
		struct account *a = account_new(x, service, domain);
		a->is_claimed = true;
		a->is_service = true;
		r = read_account(x, a, shown);
	}
	mk_jid_unref(&service);
	mk_jid_unref(&domain);
	return r;
}

/* ---- making them ------------------------------------------------------------------------------------- */

static void wait_for_all(struct importing *x)
{
	pthread_mutex_lock(&x->lock);
	while (x->at_work > 0)
		pthread_cond_wait(&x->done, &x->lock);
	pthread_mutex_unlock(&x->lock);
}

static int wait_for_pieces(struct importing *x)
{
	wait_for_all(x);
	if (x->failed < 0)
		explain(x->error, "%s", x->why[0] != '\0' ? x->why : "storage does not answer");
	return x->failed;
}

static const char *stored(const struct importing *x, const struct account *a)
{
	if (x->c->differs != NULL)
		return "compared";
	if (a->state == IS_HERE && x->c->sync && !a->has_changes)
		return "unchanged";
	/* A service is always here, also before its first import. */
	return a->state == IS_HERE && (!a->is_service || x->c->sync)
		? x->c->is_trial ? "would be changed" : "changed"
		: x->c->is_trial ? "would be stored" : "stored";
}

static void count_account(struct importing *x, struct account *a)
{
	bool has_none = a->state == IS_NEW && a->keys_n == 0 && a->password == NULL;

	a->is_made = true;
	tally_add(&x->tally, "accounts", stored(x, a), 1, NULL);
	if (a->has_name_as_password && a->keys_n == 0)
		tally_add(&x->tally, "passwords", "left out: they are the account's name, which Openfire "
			"writes for one that it can't tell; set them by 'account password'", 1, a->user);
	else if (has_none)
		tally_add(&x->tally, "passwords",
			"left out: there are none, so set them by 'account password'", 1,
			a->user);
}

/* A step for one account, on a thread of the pool. A result below 0 ends the import. */
typedef int step_fn(struct importing *x, struct mk_store *st, struct account *a);
struct step { step_fn *fn; struct importing *x; struct account *a; };

static void step_run(struct mk_inst *, struct mk_store *st, void *step)
{
	struct step *s = step;
	struct importing *x = s->x;
	int r = s->fn(x, st, s->a);

	mk_free(s);
	pthread_mutex_lock(&x->lock);
	x->at_work--;
	if (r < 0)
		x->failed = r;
	pthread_cond_broadcast(&x->done);
	pthread_mutex_unlock(&x->lock);
}

static void submit(struct importing *x, struct account *a, step_fn *fn)
{
	struct step *s = mk_alloc(sizeof *s);

	*s = (struct step){ fn, x, a };
	pthread_mutex_lock(&x->lock);
	x->at_work++;
	pthread_mutex_unlock(&x->lock);
	mk_job_in(x->c->inst, mk_inst_data(x->c->inst), step_run, NULL, s);
}

/* A password is hashed, which takes a while. */
static int password_run(struct importing *x, struct mk_store *st, struct account *a)
{
	int r = -MK_EAGAIN;

	for (int k = 0; import_retries(r, k); k++) {
		r = a->state == IS_HERE ? import_replace_password(st, x, a)
			: mk_account_add_imported(st, a->user, mk_strz(a->password));
		mk_store_job_end(st);
	}
	a->has_new_baseline = r == 0;
	if (r == 0)
		count_account(x, a);
	else if (r != -MK_EAGAIN && r != -MK_EIO)
		tally_add(&x->tally, "accounts", r == -MK_EEXIST ? "left out: they are here already"
			: r == -MK_EINVAL ? "left out: their passwords have characters that no "
				"password may have"
			: "left out: no credential source of the domain can create them", 1, a->user);
	return r == -MK_EAGAIN || r == -MK_EIO ? r : 0;
}

static void set_passwords(struct importing *x)
{
	for (uint32_t k = 0; k < x->n; k++) {
		struct account *a = x->account[k];
		if (is_wanted(x, a) && a->keys_n == 0 && a->password != NULL)
			submit(x, a, password_run);
	}
}

/* After make, because a room refuses to lose its last member. */
static int remove_outsiders(struct mk_inst *i, const struct mk_portable_svc *s, const struct storing *t)
{
	const bool is_trial = t->x->c->is_trial;
	int r = 0;

	for (struct mk_elem *e = mk_elem_first(t->a->outsiders); e != NULL && r == 0; e = mk_elem_next(e)) {
		struct mk_portable p = HANDLE(.user = t->a->user, .is_trial = is_trial);

		if ((r = s->remove(i, t->st, t->a->user, e, &p)) == 0)
			parts_count_as(&p, s->what, is_trial ? "would be removed" : "removed", &t->x->tally);
	}
	return r;
}

/* Rooms appear when all that they have is durable; a trial only counts. */
static bool make_room(struct mk_inst *i, const struct mk_portable_svc *s, void *arg)
{
	struct storing *t = arg;
	struct account *a = t->a;

	if (!makes(a, i, s))
		return true;
	t->result = -MK_EAGAIN;
	for (int k = 0; import_retries(t->result, k); k++) {
		struct mk_portable p = HANDLE(.user = a->user, .is_trial = t->x->c->is_trial,
			.is_new = a->state == IS_NEW, .last = &a->last);

		t->result = s->make(i, t->st, a->user, a->room, &p);
		if (t->result >= 0 && a->outsiders != NULL)
			t->result = remove_outsiders(i, s, t);
		if (t->result >= 0)
			parts_count(&p, s->what, &t->x->tally);
		mk_store_job_end(t->st);
	}
	return false;
}

static int room_run(struct importing *x, struct mk_store *st, struct account *a)
{
	struct storing t = { .x = x, .a = a, .st = st, .result = -MK_ECLOSED };

	parts_each(a->domain, make_room, &t);
	if (t.result == -MK_EAGAIN || t.result == -MK_EIO)
		return t.result;
	a->has_new_baseline |= t.result >= 0 && a->state == IS_NEW && !x->c->is_trial;
	if (t.result >= 0)
		tally_add(&x->tally, "rooms", stored(x, a), 1, NULL);
	else
		tally_add(&x->tally, "rooms", "left out: rooms here can't be like them", 1, a->user);
	return 0;
}

static void make_rooms(struct importing *x)
{
	for (uint32_t k = 0; k < x->n; k++) {
		if (!x->account[k]->is_claimed || !is_wanted(x, x->account[k]))
			continue;
		const struct account *a = x->account[k];
		bool is_settled = a->state == IS_HERE && x->c->sync && !a->is_service &&
			mk_elem_first(a->room) == NULL;
		if (import_is_addition(a) || is_settled || x->c->differs != NULL) {
			tally_add(&x->tally, import_kind(a), stored(x, a), 1, NULL);
			continue;
		}
		submit(x, x->account[k], room_run);
	}
}

static int replace_keys(struct importing *x, struct mk_source_account *s, struct account **whose, uint32_t n)
{
	int r = 0;

	for (uint32_t k = 0; r == 0 && k < n; k++)
		r = import_before_password(x->st, x, whose[k]);
	if (r == 0)
		r = mk_account_add_many(x->st, s, n, true);
	for (uint32_t k = 0; r == 0 && k < n; k++)
		r = import_after_password(x->st, x, whose[k]);
	return r;
}

static int add_accounts(struct importing *x, struct mk_source_account *s, struct account **whose, uint32_t n,
	bool replace)
{
	int r = -MK_EAGAIN;

	if (n == 0)
		return 0;
	for (int k = 0; import_retries(r, k); k++) {
		r = replace ? replace_keys(x, s, whose, n) : mk_account_add_many(x->st, s, n, false);
		mk_store_job_end(x->st);
	}
	for (uint32_t k = 0; r == 0 && k < n; k++) {
		if (s[k].result == 0)
			count_account(x, whose[k]);
		else
			tally_add(&x->tally, "accounts", "left out: they are here already", 1, s[k].user);
	}
	if (r < 0)
		explain(x->error, "accounts can't be created: %s", mk_strerror(-r));
	return r;
}

static int make_accounts(struct importing *x)
{
	static const char none[] = { 1 };      /* a value without keys                  */
	struct mk_source_account *s = mk_alloc(ACCOUNTS * sizeof *s);
	struct account **whose = mk_alloc(ACCOUNTS * sizeof *whose);
	int r = 0;

	set_passwords(x);
	for (int replace = 0; replace < 2 && r == 0; replace++) {
		uint32_t n = 0;
		for (uint32_t k = 0; k < x->n; k++) {
			struct account *a = x->account[k];
			if (a->is_claimed || !is_wanted(x, a) || (a->state == IS_HERE) != replace ||
			    (a->keys_n == 0 && a->password != NULL))
				continue;
			if (replace && a->keys_n == 0) {
				count_account(x, a);
				continue;
			}
			s[n] = (struct mk_source_account){ .user = a->user,
				.keys = { a->keys_n != 0 ? (const char *)a->keys : none,
					a->keys_n != 0 ? a->keys_n : 1 } };
			whose[n++] = a;
		}
		r = add_accounts(x, s, whose, n, replace);
	}
	mk_free(whose);
	mk_free(s);
	int e = wait_for_pieces(x);
	return r < 0 ? r : e;
}

/* Before they are made, so that they can't log in for a moment. */
static int suspend_accounts(struct importing *x)
{
	for (uint32_t k = 0; k < x->n; k++) {
		const struct account *a = x->account[k];
		int r = x->c->is_trial ? 0 : -MK_EAGAIN;

		if (a->suspended == NULL || !is_wanted(x, a))
			continue;
		for (int tries = 0; tries < TRIES && r < 0; tries++) {
			if (tries != 0)
				usleep(TRY_USEC);
			r = mk_suspended_put(x->st, a->user, a->suspended);
			mk_store_job_end(x->st);
		}
		if (r < 0) {
			explain(x->error, "%s can't be suspended: %s", mk_jid_full(a->user),
				mk_strerror(-r));
			return r;
		}
		tally_add(&x->tally, "suspensions", x->c->is_trial ? "would be stored" : "stored", 1,
			a->user);
	}
	return 0;
}

/* Before they are made, so that no client picks a mechanism for which its account has no keys. */
static int note_missing_keys(struct importing *x)
{
	for (uint32_t k = 0; k < x->n; k++) {
		const struct account *a = x->account[k];
		int r = a->keys_n != 0 && is_wanted(x, a) ? -MK_EAGAIN : 0;

		for (int tries = 0; import_retries(r, tries); tries++) {
			r = mk_domain_expect_keys(x->c->cmd, x->st, a->domain,
				(struct mk_str){ (const char *)a->keys, a->keys_n });
			mk_store_job_end(x->st);
		}
		if (r < 0) {
			explain(x->error, "storage does not answer");
			return r;
		}
	}
	return 0;
}

static int remember_run(struct importing *, struct mk_store *st, struct account *a)
{
	return compare_remember(st, a);
}

/* Last of all, so that the next --sync repeats what an interrupted one may not have stored. */
static int remember_accounts(struct importing *x)
{
	for (uint32_t k = 0; k < x->n; k++)
		if (x->account[k]->has_new_baseline && is_wanted(x, x->account[k]))
			submit(x, x->account[k], remember_run);
	if (wait_for_pieces(x) < 0)
		return x->failed;
	marks_digest_pending(x);
	for (uint32_t k = 0; k < x->n; k++)
		if (marks_are_due(x, x->account[k]) && is_wanted(x, x->account[k]))
			submit(x, x->account[k], marks_remember);
	return wait_for_pieces(x);
}

/* If this fails, the note that the import runs stays, and ends by itself. */
static int end_note_run(struct importing *x, struct mk_store *st, struct account *a)
{
	const bool exists = a->is_made || (!x->cannot_note && mk_account_exists(st, a->user) == MK_AUTH_YES);

	if (!exists)
		mk_log(x->c->inst, MK_WARN, "an import has left data under a free name; a repeated import "
			"completes it, and a registration erases it", "name=%s", mk_jid_full(a->user));
	if (!x->cannot_note && mk_import_note(st, a->user, exists ? MK_IMPORT_DONE : MK_IMPORT_FAILED) < 0)
		x->cannot_note = true;
	return 0;
}

/* Rooms need no note: whoever creates one erases what its name has. */
static void release_accounts(struct importing *x)
{
	wait_for_all(x);
	x->cannot_note = false;
	for (uint32_t k = 0; k < x->n; k++)
		if (x->account[k]->has_note)
			submit(x, x->account[k], end_note_run);
	wait_for_all(x);
	while (x->n > 0)
		account_free(x->account[--x->n]);
	tally_forget_left(&x->tally);
}

int import_settle(struct importing *x)
{
	int r = wait_for_pieces(x);

	for (int k = 0; r == 0 && !x->c->is_trial && mk_append_flush() != MK_STORE_OK; k++)
		if (k == 4) {
			explain(x->error, "storage does not answer");
			r = -MK_EAGAIN;
		}
	if (r == 0 && x->c->differs == NULL)
		r = suspend_accounts(x);
	if (r == 0 && !x->c->is_trial)
		r = note_missing_keys(x);
	if (r == 0)
		make_rooms(x);
	if (r == 0 && !x->c->is_trial)
		r = make_accounts(x);
	else if (r == 0)
		r = wait_for_pieces(x);
	if (r == 0)
		r = remember_accounts(x);
	for (uint32_t k = 0; k < x->n; k++)
		if (r == 0 && x->c->is_trial && !x->account[k]->is_claimed && is_wanted(x, x->account[k]))
			count_account(x, x->account[k]);
	release_accounts(x);
	if (r == 0 && !mk_cmd_goes_on(x->c->cmd)) {
		explain(x->error, CANCELLED);
		r = -MK_ECLOSED;
	}
	return r;
}

/* ---- the document ----------------------------------------------------------------------- */

/* A reference, or NULL if name is no domain name. */
static struct mk_jid *parse_domain(const char *name)
{
	struct mk_jid *j = NULL;

	if (name != NULL && mk_jid_parsez(name, &j) == 0 && (!mk_jid_is_bare(j) || mk_jid_local(j).n != 0))
		mk_jid_unref(&j);
	return j;
}

static int read_host(struct importing *x, const struct mk_elem *shown)
{
	const char *jid = mk_elem_attr(shown, "jid");
	struct mk_jid *d = parse_domain(jid);
	struct mk_arena *a = mk_arena_new();
	const char *why = mk_arena_printf(a, "left out: this server has no enabled domain %.200s",
		jid != NULL ? jid : "");
	bool is_asked = x->c->only == NULL ||
		(d != NULL && mk_str_eq(mk_jid_domain(x->c->only), mk_jid_domain(d)));
	struct mk_elem *e;
	int r;

	x->domain = d;
	mk_document_enter(x->doc);
	do {
		struct mk_arena *tag = mk_arena_new();
		r = mk_document_next(x->doc, tag, &e);
		if (r > 0 && mk_elem_is(e, "include", NS_XINCLUDE))
			r = mk_document_refuse(x->doc,
				"this leads to another file (%s), which 'meerkatctl import' reads",
				mk_elem_attr(e, "href"));
		else if (r > 0 && mk_elem_is(e, "room", MK_NS_PORTABLE_ROOM))
			r = (r = read_room(x, e)) == 0 ? 1 : r;
		else if (r > 0 && mk_elem_is(e, "service", MK_NS_PORTABLE_SERVICE))
			r = (r = read_service(x, e)) == 0 ? 1 : r;
		else if (r > 0 && !mk_streq(mk_elem_name(e), "user"))
			tally_add(&x->tally, "other elements", "left out: they are no accounts", 1, NULL);
		else if (r > 0 && (d == NULL || mk_domain_type(d) == NULL))
			tally_add(&x->tally, "accounts", why, is_asked, NULL);
		else if (r > 0 && is_asked && (r = read_user(x, e)) == 0)
			r = 1;
		mk_arena_wipe(tag);
		mk_arena_free(&tag);
	} while (r > 0);
	mk_arena_free(&a);
	mk_jid_unref(&x->domain);
	/* A batch of accounts must belong to one domain. */
	return r < 0 ? r : import_settle(x);
}

/* Counts the accounts and rooms of the current host, without reading them. */
static int count_host(struct importing *x, const struct mk_jid *host, const char *result)
{
	int r;

	mk_document_enter(x->doc);
	do {
		struct mk_arena *a = mk_arena_new();
		struct mk_elem *e;

		if ((r = mk_document_next(x->doc, a, &e)) > 0)
			tally_add(&x->tally, mk_streq(mk_elem_name(e), "user") ? "accounts"
				: mk_streq(mk_elem_name(e), "room") ? "rooms" : "services", result, 1, host);
		mk_arena_wipe(a);
		mk_arena_free(&a);
	} while (r > 0);
	return r;
}

static bool is_skipped(const struct importing *x, const struct mk_jid *host)
{
	if (host == NULL || (x->c->only != NULL && mk_str_eq(mk_jid_domain(x->c->only), mk_jid_domain(host))))
		return false;
	return domains_get(&x->skipped, mk_jid_domain(host)) != NULL ||
		(!mk_domain_is_disabled(host) && tenant_of(&x->skipped, host) != NULL);
}

/* read_host, also for a domain that the document has added or disabled. */
static int read_any_host(struct importing *x, const struct mk_elem *shown)
{
	struct mk_jid *host = parse_domain(mk_elem_attr(shown, "jid"));
	const bool was_disabled = host != NULL && mk_streq(mk_elem_attr(shown, MK_PORTABLE_DISABLED), "true");
	int r = was_disabled ? tenant_read_disabled(x, host) : 0;
	const struct mk_jid *disabled = tenant_of(&x->disabled, host);

	if (r < 0 || is_skipped(x, host)) {
		/* Its content is passed over. */
	} else if (tenant_of(&x->planned, host) != NULL) {
		r = count_host(x, host, "would be stored with their new domain");
	} else if (disabled == NULL) {
		r = read_host(x, shown);
	} else if (x->c->is_trial) {
		r = count_host(x, host, "not compared: their domain is disabled");
	} else if ((r = tenant_enable(x, disabled, true)) == 0) {
		if ((r = read_host(x, shown)) < 0)
			release_accounts(x);
		int closed = tenant_enable(x, disabled, false);
		r = r < 0 ? r : closed;
	}
	mk_jid_unref(&host);
	return r;
}

static bool is_format(const struct mk_elem *e, const char *name)
{
	return mk_elem_is(e, name, NS_PIE) || mk_elem_is(e, name, NS_PIE_OLD);
}

static int read_document(struct importing *x)
{
	struct mk_arena *a = mk_arena_new();
	struct mk_elem *e;
	int r = mk_document_next(x->doc, a, &e);

	if (r > 0)
		source_read(x, e);
	if (r > 0 && is_format(e, "host")) {
		r = read_host(x, e);
	} else if (r > 0 && is_format(e, "server-data")) {
		mk_document_enter(x->doc);
		if ((r = mk_document_next(x->doc, a, &e)) >= 0) {
			const int checked = check_source(x,
				r > 0 && mk_elem_is(e, MK_PORTABLE_SURVEY, MK_PORTABLE_NS_ACCOUNT));

			r = checked < 0 ? checked : r;
		}
		for (; r > 0; r = mk_document_next(x->doc, a, &e)) {
			if (mk_elem_is(e, "include", NS_XINCLUDE))
				r = mk_document_refuse(x->doc,
					"this leads to another file (%s), which 'meerkatctl "
					"import' reads", mk_elem_attr(e, "href"));
			else if (mk_streq(mk_elem_name(e), "host"))
				r = read_any_host(x, e);
			else if (mk_elem_is(e, "domain", MK_NS_PORTABLE_DOMAIN) && !x->c->senders)
				r = tenant_read(x);
			if (r < 0)
				break;
		}
	} else if (r > 0) {
		r = mk_document_refuse(x->doc, "this is <%s/>, and not a <server-data/> of "
			"XEP-0227", mk_elem_name(e));
	}
	/* Nothing may follow. */
	if (r == 0)
		r = mk_document_next(x->doc, a, &e);
	mk_arena_free(&a);
	return r;
}

static ssize_t read_file(void *arg, void *p, size_t n)
{
	ssize_t r;

	do
		r = read(*(const int *)arg, p, n);
	while (r < 0 && errno == EINTR);
	return r;
}

int portable_import(struct mk_store *st, int fd, const struct portable_conf *c, struct mk_buf *error)
{
	struct importing *x = mk_alloc(sizeof *x);
	int r;

	x->c = c;
	x->st = st;
	x->error = error;
	x->doc = mk_document_new(read_file, &fd);
	pthread_mutex_init(&x->lock, NULL);
	pthread_cond_init(&x->done, NULL);
	tally_begin(&x->tally);
	r = c->sends_marks ? marks_send(x, fd) : 0;
	if (r == 0)
		r = read_document(x);
	if (r == 0)
		r = gone_report(x);
	if (r == 0)
		r = closing_domains(x);
	if (r < 0 && error->n == 0)
		explain(error, "%s", mk_document_error(x->doc));
	if (r == -MK_EXML)
		r = -MK_EINVAL;
	/* The accounts before the point of failure are complete. */
	if (x->n != 0 && x->failed == 0 && import_settle(x) < 0 && r == 0)
		r = -MK_EIO;
	release_accounts(x);
	tally_end(&x->tally, c->row, c->arg);
	gone_fini(&x->seen);
	domains_free(&x->listed);
	domains_free(&x->tenants);
	domains_free(&x->skipped);
	mk_free(x->lacks);
	mk_free(x->unread);
	domains_free(&x->disabled);
	domains_free(&x->planned);
	mk_document_free(&x->doc);
	pthread_mutex_destroy(&x->lock);
	pthread_cond_destroy(&x->done);
	mk_free(x);
	return r;
}
