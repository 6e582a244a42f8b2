/*
 * client-api/messages.c - messages to and from people
 */
#include "client-api.h"

#define READ   200                     /* entries in a step                     */
#define STEPS  25                      /* for one page                          */
#define TIES   1000                    /* beyond the limit, with the same time  */

/* ---- sending ------------------------------------------------------------------------------ */

void messages_send(struct ask *a)
{
	const char *to = body_text(a, "to"), *body = body_text(a, "body");
	struct mk_stanza *s;

	if (to == NULL || body == NULL || mk_jid_parsez(to, &a->other) < 0) {
		say_text(a, 400, "The body needs an address 'to' and a string 'body'");
		return;
	}
	s = mk_stanza_new(MK_MESSAGE, "chat", a->me, a->other);
	a->id = new_id(a->arena);
	mk_stanza_set_id(s, a->id);
	mk_elem_add_text(mk_stanza_root(s), "body", NULL, mk_strz(body));
	ask_send(a, &s, say_sent);
}

/* ---- reading ------------------------------------------------------------------------------ */

struct listing {
	struct ask *ask;
	struct mk_jid *owner, *with;           /* refs                                  */
	int64_t before, limit;
	message_json_fn *make;
	struct mk_json *item[PAGE + TIES];     /* the newest first                      */
	int64_t oldest_ms;                     /* the time of the last item             */
	uint32_t n;
	int err;
};
/* One batch of archive entries, oldest first. */
struct step { struct listing *l; struct mk_json *json[READ]; int64_t id[READ], oldest; uint32_t n; };

static void keep(void *arg, const struct mk_archive_entry *entry)
{
	struct step *s = arg;
	struct mk_json *o = entry->message != NULL
		? s->l->make(entry->message, entry->id, s->l->ask->is_mongooseim) : NULL;

	if (s->oldest == 0)
		s->oldest = entry->id;
	if (o != NULL) {
		s->id[s->n] = entry->id;
		s->json[s->n++] = o;
	}
}

/* The next page begins before the time of the oldest message, so a page must not end within a time. */
static bool has_room(const struct listing *l, int64_t id)
{
	return l->n < l->limit || (l->n != 0 && l->n < l->limit + TIES && mk_uid_time(id) == l->oldest_ms);
}

/* In a job. Entries without visible content don't count towards the page. */
static void read_archive(struct mk_inst *, struct mk_store *st, void *data)
{
	struct listing *l = data;
	struct mk_inst *giver;
	const struct mk_archive_svc *svc = sse_archive(l->ask->me, &giver);
	struct step *s = mk_arena_alloc(mk_store_arena(st), sizeof *s);
	bool has_more = true;

	l->err = svc == NULL ? -MK_ENOENT : 0;
	for (int k = 0; k < STEPS && has_more && l->err == 0 && has_room(l, l->before); k++) {
		/* Mostly all entries count, and one more shows that the page does not end within a time. */
		const uint32_t limit = k == 0 ? (uint32_t)l->limit + 1 : READ;

		*s = (struct step){ .l = l };
		const int n = svc->range(giver, st, l->owner, &(struct mk_archive_range){
			.size = sizeof(struct mk_archive_range), .before = l->before, .with = l->with,
			.limit = limit }, keep, s);

		has_more = n == (int)limit;
		l->err = n < 0 ? n : 0;
		l->before = s->oldest;
		for (; s->n > 0 && has_room(l, s->id[s->n - 1]); s->n--) {
			l->item[l->n++] = s->json[s->n - 1];
			l->oldest_ms = mk_uid_time(s->id[s->n - 1]);
		}
		while (s->n > 0)
			mk_json_free(&s->json[--s->n]);
	}
}

static void tell_archive(struct mk_inst *, void *data)
{
	struct listing *l = data;
	struct mk_json *all = mk_json_array();

	while (l->n > 0)
		mk_json_put(all, NULL, l->item[--l->n]);
	mk_jid_unref(&l->owner);
	mk_jid_unref(&l->with);
	if (l->err == 0) {
		say_json(l->ask, 200, all);
		return;
	}
	mk_json_free(&all);
	say_text(l->ask, l->err == -MK_ENOENT ? 501 : 503, l->err == -MK_ENOENT
		? "This server has no archive" : "The archive does not answer");
}

static bool has_unknown_parameter(const struct ask *a)
{
	for (const char *p = a->http->query(a->req); *p != '\0'; p += strcspn(p, "&"), p += *p == '&')
		if (strncmp(p, "limit=", 6) != 0 && strncmp(p, "before=", 7) != 0)
			return true;
	return false;
}

void archive_list(struct ask *a, const struct mk_jid *owner, const struct mk_jid *with,
	message_json_fn *make)
{
	int64_t limit = query_int(a, "limit", PAGE), before = query_int(a, "before", 0);
	struct listing *l;

	if (limit < 0 || before < 0) {
		say_text(a, 400, "limit and before are numbers");
		return;
	}
	if (a->is_mongooseim && has_unknown_parameter(a)) {
		say_text(a, 400, "The query takes only limit and before");
		return;
	}
	l = mk_arena_alloc(a->arena, sizeof *l);
	l->ask = a;
	l->owner = mk_jid_ref(owner);
	l->with = with != NULL ? mk_jid_to_bare(with) : NULL;
	l->before = before != 0 ? mk_uid_since(before) : 0;
	l->limit = limit < PAGE ? limit : PAGE;
	l->make = make;
	mk_job(a->inst, read_archive, tell_archive, l);
}

void messages_list(struct ask *a) { archive_list(a, a->me, a->other, message_json); }
