/*
 * graphql/events.c - subscriptions: streams of answers, as Server-Sent Events
 *
 *	id: 1790412364800000001
 *	data: {"data": {"stanza": {"subscribeForMessages": {"sender": "alice@example.org"}}}}
 *
 * One event for each message that the account gets, or for each stanza (traffic.c). The field
 * selection is copied, because the stream outlives the document.
 */
#include "graphql.h"
#include "../lib/json-members/json_members.h"
#include "../lib/sse/sse.h"

#include <meerkat/audit.h>
#include <meerkat/carry.h>

struct form {
	struct sse_form sse;
	struct mk_arena *arena;        /* holds this struct                     */
	const char *group, *as;        /* "stanza", "subscribeForMessages"      */
	struct field { struct field *next; const char *as, *name; } *fields;
	bool hides_secrets;
};

/* ---- one event ---------------------------------------------------------------------------- */

struct message { const struct mk_elem *elem; int64_t id; bool hides_secrets; };

static struct mk_json *value(struct mk_arena *a, const char *name, const void *about)
{
	const struct mk_elem *m = ((const struct message *)about)->elem;
	int64_t id = ((const struct message *)about)->id;
	char time[32];

	if (strcmp(name, "sender") == 0)
		return mk_json_new_text(mk_strz(mk_elem_attr(m, "from")));
	if (strcmp(name, "stanza") == 0)
		return mk_json_new_text(((const struct message *)about)->hides_secrets
			? mk_xml_redact(a, mk_elem_write(a, m)) : mk_elem_write(a, m));
	if (strcmp(name, "stanza_id") == 0)
		return mk_json_new_text(mk_strz(mk_arena_printf(a, "%lld", (long long)id)));
	if (strcmp(name, "timestamp") != 0)
		return mk_json_new_text(MK_STR("StanzaMap"));  /* __typename */
	mk_time_format(time, mk_uid_time(id));
	return mk_json_new_text(mk_strz(time));
}

static struct mk_json *in(const char *name, struct mk_json *o)
{
	struct mk_json *outer = mk_json_object();

	mk_json_put(outer, name, o);
	return outer;
}

struct mk_str form_event(const struct form *f, struct mk_arena *a, int64_t id, form_value_fn *fn,
	const void *about)
{
	struct mk_json *o = mk_json_object();
	struct mk_str text;

	for (const struct field *x = f->fields; x != NULL; x = x->next)
		mk_json_put(o, x->as, fn(a, x->name, about));
	o = in("data", in(f->group, in(f->as, o)));
	text = json_finish(a, &o);
	return sse_event(a, id, NULL, text);
}

static struct mk_str event_of(const struct sse_form *sse, struct mk_arena *a, const struct mk_elem *m,
	int64_t id, bool is_kept)
{
	const struct form *f = (const struct form *)sse;

	return form_event(f, a, is_kept ? id : 0, value, &(struct message){ m, id, f->hides_secrets });
}

void form_free(struct form **f)
{
	struct mk_arena *a = (*f)->arena;

	*f = NULL;
	mk_arena_free(&a);
}

static void sse_form_free(struct sse_form *sse)
{
	struct form *f = (struct form *)sse;

	form_free(&f);
}

static struct form *form_new(struct run *x)
{
	struct mk_arena *a = mk_arena_new();
	struct form *f = mk_arena_alloc(a, sizeof *f);
	struct chosen *c = x->first->chosen;
	struct field **to = &f->fields;

	f->sse.event = event_of;
	f->sse.free = sse_form_free;
	f->arena = a;
	f->hides_secrets = x->asker.only_reads;
	f->group = mk_arena_strdup(a, x->first->group->as);
	f->as = mk_arena_strdup(a, c->as);
	for (const struct chosen *y = request_choose(&x->r, schema_inner(x->r.schema, c->field->type), c);
	     y != NULL; y = y->next) {
		*to = mk_arena_alloc(a, sizeof **to);
		(*to)->as = mk_arena_strdup(a, y->as);
		(*to)->name = mk_arena_strdup(a, y->field->name);
		to = &(*to)->next;
	}
	return f;
}

/* ---- whose, and whether ------------------------------------------------------------------------ */

static struct mk_jid *whose(const struct run *x)
{
	const struct gql_value *caller = value_named(x->first->args, "caller");
	struct mk_jid *j = NULL;

	if (x->is_for_users)
		return mk_jid_ref(x->me);
	return caller != NULL && mk_jid_parsez(caller->text.p, &j) == 0 ? j : NULL;
}

static bool is_of_traffic(const struct call *c)
{
	return strcmp(c->chosen->field->name, "subscribeForTraffic") == 0;
}

bool events_check(struct run *x)
{
	const struct call *c = x->first;
	struct mk_jid *j;

	if (run_disables(x, "stanza")) {
		x->r.problem = (struct problem){ "category_disabled",
			"The setting allowed_categories excludes these operations", NULL };
	} else if (c == NULL || c->next != NULL) {
		x->r.problem = (struct problem){ "unsupported_operation",
			"A subscription must select exactly one field", NULL };
	} else if (is_of_traffic(c) && !x->has_traffic) {
		x->r.problem = (struct problem){ "deps_not_loaded",
			"Watching traffic needs the setting traffic of the plugin graphql", NULL };
	} else if (x->asker.commands != NULL) {
		x->r.problem = (struct problem){ "no_permissions", "This token is for commands", NULL };
		x->is_refused = true;
	} else if (!is_of_traffic(c)) {
		j = whose(x);
		if (j != NULL && mk_region_of(j) != 0)
			x->r.problem = (struct problem){ "unsupported_operation",
				"The messages of an account can only be watched in its home region", NULL };
		mk_jid_unref(&j);
	}
	return x->r.problem.code == NULL;
}

void events_begin(struct run *x)
{
	struct mk_jid *j;

	write_end(x);
	if (is_of_traffic(x->first)) {
		traffic_open(x, form_new(x));
		return;
	}
	j = whose(x);
	if (sse_has_room(x->http, x->req, j, x->max_streams))
		sse_open(x->inst, x->http, x->req, j, &form_new(x)->sse);
	else
		run_refuse(x, 429, "too_many_streams",
			mk_arena_printf(x->r.arena, SSE_TOO_MANY, (long long)x->max_streams));
	mk_jid_unref(&j);
}
