/*
 * events/copies.c - takes the text of deleted messages out of waiting events (mk_copies_delete). In jobs.
 *
 * The event itself is still delivered. If that happens while its row is rewritten, it is delivered twice.
 */
#include <meerkat/svc/archive.h>

#include "events.h"

#define EVERY_MS 2000
#define MESSAGES 1000                  /* how far back a retracted one is looked for */
#define EARLY_MS (60 * 1000)           /* a room gives its id within this time  */

/* One deletion in one table. */
struct search {
	struct mk_store *st;
	struct mk_arena *arena;        /* outlasts the walks                    */
	const struct mk_deletion *d;
	const struct mk_table *table;
	int64_t after;
	uint64_t *removed;
	int result;
	/* For a retraction: the newest messages, from `first` on. */
	struct mk_retractable *messages;
	uint32_t first;
	/* For one in a room: the author's account, and the id that he gave the message. */
	struct mk_str author;
	const char *author_id;
};

struct event {
	const struct mk_value *row;
	struct mk_json *json;
	struct mk_stored_copy copy;
	struct mk_elem *outline;       /* NULL if an older version has written the row */
	bool is_sent;
};
/* 0: go on; 1: stop; or an error. */
typedef int event_fn(struct search *s, const struct event *e);

static const char *field(const struct event *e, const char *key)
{
	return mk_json_text(mk_json_get(e->json, key), "");
}

/* The table is that of another plugin, and may end before the outlines. */
static bool has_outlines(const struct mk_table *t) { return t->columns[MK_EVENT_OUTLINE].name != NULL; }

static int visit(struct search *s, const struct mk_value *row, event_fn *fn)
{
	struct event e = { .row = row };

	if (mk_json_read(mk_value_str(&row[MK_EVENT_BODY]), NULL, &e.json) < 0)
		return 0;
	e.is_sent = mk_streq(field(&e, "event"), "sent");
	e.copy = (struct mk_stored_copy){ mk_value_str(&row[MK_EVENT_DOMAIN]),
		mk_strz(field(&e, e.is_sent ? "to_user_id" : "from_user_id")), row[MK_EVENT_ID].as.i,
		mk_streq(field(&e, "type"), "groupchat") };
	if (s->d->retraction != NULL && has_outlines(s->table) && row[MK_EVENT_OUTLINE].type != 0)
		mk_elem_read(mk_store_arena(s->st), mk_value_str(&row[MK_EVENT_OUTLINE]), &e.outline);
	int r = e.copy.peer.n != 0 ? fn(s, &e) : 0;
	mk_json_free(&e.json);
	return r;
}

/* Calls fn for the events of messages in one domain, the newest first. */
static int walk(struct search *s, const struct mk_value *domain, event_fn *fn)
{
	const struct mk_value after[] = { mk_int(s->after), mk_int(INT64_MAX) };
	const struct mk_value before[] = { mk_int(s->d->until + 1), mk_int(-1) };
	struct mk_value equals[MK_EVENT_COLUMNS] = { 0 };
	struct mk_cursor c = { .table = s->table, .partition = domain, .after = after, .before = before,
		.backward = true };
	int r;

	if (s->d->owner != NULL && !mk_deletion_is_of_room(s->d)) {
		equals[MK_EVENT_USER] = mk_text(mk_jid_bare(s->d->owner));
		c.equals = equals;
	}
	MK_EACH_ROW(row, s->st, &c)
		if ((r = visit(s, row->v, fn)) != 0)
			return r < 0 ? r : 0;
	return mk_store_code(c.status);
}

static bool copy_field(void *to, const char *key, const struct mk_json *value)
{
	mk_json_put(to, key, mk_json_share(value));
	return true;
}

/* What history shows of this message or edit once it is deleted (meerkat/chat.h). */
static struct mk_json *deleted_form(const struct mk_json *data)
{
	struct mk_json *form = mk_json_object();

	mk_json_each(data, copy_field, form);
	mk_json_put(form, "text", mk_json_new_null());
	mk_json_put(form, "reply_to", mk_json_new_null());
	mk_json_put(form, "data", mk_json_new_null());
	mk_json_put(form, "files", mk_json_array());
	mk_json_put(form, "encrypted", mk_json_new_bool(false));
	mk_json_put(form, "deleted", mk_json_new_bool(true));
	return form;
}

static int remove_text(struct search *s, const struct event *e)
{
	const struct mk_json *data = mk_json_get(e->json, "data");
	struct mk_value row[MK_EVENT_COLUMNS];

	if (*field(e, "message") != '\0')
		mk_json_put(e->json, "message", mk_json_new_text(MK_STR("")));
	else if (!mk_json_bool(mk_json_get(data, "deleted"), true))
		mk_json_put(e->json, "data", deleted_form(data));
	else
		return 0;
	++*s->removed;
	memcpy(row, e->row, (has_outlines(s->table) ? MK_EVENT_COLUMNS : MK_EVENT_OUTLINE) * sizeof *row);
	row[MK_EVENT_BODY] = mk_text(mk_json_write(mk_store_arena(s->st), e->json));
	return s->d->is_dry_run ? 0 : mk_store_code(mk_put(s->st, s->table, row, MK_ANY));
}

static bool is_sent_to_room(const struct search *s, const struct event *e, struct mk_str author)
{
	return e->is_sent && e->copy.is_groupchat && mk_deletion_is_of_room(s->d) &&
	       mk_str_eq(e->copy.peer, mk_jid_bare(s->d->owner)) &&
	       mk_str_eq(mk_value_str(&e->row[MK_EVENT_USER]), author);
}

static int remove_if_covered(struct search *s, const struct event *e)
{
	/* The room's archive has the message under another id, so it can't tell this event's author. */
	int r = is_sent_to_room(s, e, s->d->peer) ? 1 : mk_deletion_covers(s->st, s->d, &e->copy);

	return r > 0 ? remove_text(s, e) : r;
}

/* ---- retractions ----------------------------------------------------------------------------- */

/* Several events can be about one message. */
static int collect(struct search *s, const struct event *e)
{
	if (e->outline == NULL || (e->is_sent && e->copy.is_groupchat) ||
	    mk_deletion_covers(s->st, s->d, &e->copy) <= 0 ||
	    (s->first < MESSAGES && s->messages[s->first].uid == e->copy.uid))
		return 0;
	s->messages[--s->first] = (struct mk_retractable){ mk_elem_copy(s->arena, e->outline), e->copy.uid,
		false };
	return s->first == 0;
}

static bool is_version_of(const struct mk_elem *outline, const char *id)
{
	const struct mk_elem *replace = mk_elem_child(outline, "replace", "urn:xmpp:message-correct:0");

	return id != NULL && (mk_streq(mk_elem_attr(outline, "id"), id) ||
		(replace != NULL && mk_streq(mk_elem_attr(replace, "id"), id)));
}

static int remove_if_retracted(struct search *s, const struct event *e)
{
	const bool is_original = e->outline != NULL && is_sent_to_room(s, e, s->author);

	if (is_original && is_version_of(e->outline, s->author_id))
		return remove_text(s, e);
	for (const struct mk_retractable *m = s->messages + s->first; m < s->messages + MESSAGES; m++)
		if (m->is_retracted && (m->uid == e->copy.uid ||
		    (is_original && is_version_of(e->outline, mk_elem_attr(m->message, "id")))))
			return remove_text(s, e);
	return s->first == 0 && e->copy.uid < s->messages[0].uid && s->author_id == NULL;
}

/* A retraction names the room's id for the message, which the sender's event does not have. */
static bool find_original(struct mk_inst *archive, const void *fns, void *search)
{
	struct search *s = search;
	struct mk_archive_entry e;
	int r = ((const struct mk_archive_svc *)fns)->get(archive, s->st, s->d->owner,
		mk_retraction_target_uid(s->d->retraction), &e);

	if (r == 0 && e.message != NULL && (s->author.n == 0 || mk_str_eq(s->author, e.with))) {
		s->author = e.with;
		s->author_id = mk_elem_attr(e.message, "id");
	}
	s->result = r == -MK_ENOENT ? 0 : r;
	return false;
}

/* ---- all tables ------------------------------------------------------------------------------ */

static int remove_in_domain(struct search *s, const struct mk_value *domain)
{
	if (s->d->retraction == NULL)
		return walk(s, domain, remove_if_covered);
	s->arena = mk_store_arena(s->st);
	s->messages = mk_arena_alloc(s->arena, MESSAGES * sizeof *s->messages);
	s->first = MESSAGES;
	int r = walk(s, domain, collect);
	if (r < 0 || (!mk_retraction_select(s->d->retraction, s->messages + s->first, MESSAGES - s->first) &&
	    s->author_id == NULL))
		return r;
	return walk(s, domain, remove_if_retracted);
}

static int remove_in_table(struct search *s)
{
	struct mk_cursor domains = { .table = s->table, .first_of_partitions = true };
	const struct mk_jid *owner = s->d->owner;
	int r;

	if (owner != NULL && mk_append_wait(s->st, s->table, mk_append_mark(s->table)) != MK_STORE_OK)
		return -MK_EAGAIN;
	if (owner != NULL && !mk_deletion_is_of_room(s->d))
		return remove_in_domain(s, (struct mk_value[]){ mk_text(mk_jid_domain(owner)) });
	MK_EACH_ROW(first, s->st, &domains)
		if ((r = remove_in_domain(s, first->v)) < 0)
			return r;
	return mk_store_code(domains.status);
}

static bool remove_for_system(struct mk_inst *, const void *fns, void *search)
{
	struct search *s = search;

	s->table = ((const struct mk_events_to *)fns)->table;
	if (remove_in_table(s) < 0)
		s->result = -MK_EAGAIN;
	return true;
}

static int remove_copies(struct mk_inst *, struct mk_store *st, const struct mk_deletion *d, uint64_t *n)
{
	struct search s = { .st = st, .d = d, .after = INT64_MIN, .removed = n };

	if (d->retraction != NULL && mk_deletion_is_of_room(d)) {
		s.after = mk_uid_at(mk_uid_wall_ms(mk_retraction_target_uid(d->retraction)) - EARLY_MS);
		s.author = d->retraction->author;
		if (s.author.n != 0 && mk_retraction_target_uid(d->retraction) == 0)
			s.author_id = mk_retraction_target(d->retraction->message, NULL);
		mk_deletion_each_service(d, "archive", find_original, &s);
	}
	mk_deletion_each_service(d, MK_EVENTS_TO, remove_for_system, &s);
	return s.result;
}

static void step(struct mk_inst *, struct mk_store *st)
{
	mk_copies_catch_up(st);
}

int copies_start(struct mk_inst *i)
{
	static const struct mk_copy_holder holder = { sizeof holder,
		MK_DELETE_EXPIRED | MK_DELETE_PURGED | MK_DELETE_RETRACTED, remove_copies, NULL };
	int r = mk_copies_hold(i, &holder);

	return r < 0 ? r : mk_every(i, EVERY_MS, step);
}
