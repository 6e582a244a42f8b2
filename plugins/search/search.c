/*
 * search - who has an account here (XEP-0055), found by vCards
 *
 * A service at an address of its own. It takes simple queries and data forms, and gives pages
 * (XEP-0059). Questions run in jobs; nothing is kept.
 */
#include "people.h"

#include <meerkat/address_state.h>
#include <meerkat/check.h>
#include <meerkat/workaround.h>
#include <strings.h>

#include "../lib/text/order.h"

#define NS "jabber:iq:search"
#define FORBIDDEN "Only the users of this domain can search it."
#define PARTIAL "Some people can't be found now, because their region of this server can't be reached."

struct search_conf { const char *host, *name; int64_t matches; };

static struct mk_workaround wa_paging = MK_WORKAROUND("search.paging", 0,
	"A paged search has a count and takes `<index/>`, among the first 10,000 people found.");
static struct mk_workaround wa_form = MK_WORKAROUND("search.form", 0,
	"The form is MongooseIM's, without `FORM_TYPE`, a search must submit it, and the service's vCard "
	"has a description.");
static struct mk_workaround *const workarounds[] = { &wa_paging, &wa_form, NULL };

static const struct mk_conf_item items[] = {
	MK_CONF_FIELD(struct search_conf, host, const char *, MK_CONF_STRING, 0, "vjud.@HOST@",
		MK_SYNTAX_DOMAIN,
		"The address of the service. @HOST@ stands for the domain."),
	MK_CONF_FIELD(struct search_conf, name, const char *, MK_CONF_STRING, 0, "User Search", NULL,
		"What clients call it."),
	MK_CONF_I(struct search_conf, matches, "30", "1..1000",
		"The most people in one answer. Who asks for pages gets the others, too."),
	{ 0 }
};
static const struct mk_conf_schema schema = MK_CONF_SCHEMA(struct search_conf, items);

enum { ASKED, FOUND };
static const struct mk_metric m_asked = { sizeof m_asked, MK_COUNTER, "asked_total", "Searches." };
static const struct mk_metric m_found = { sizeof m_found, MK_COUNTER, "found_total",
	"People that were found." };
static const struct mk_metric *const metrics[] = { &m_asked, &m_found, NULL };

#define FIELD(id, name, label) { name, label },
static const struct { const char *name, *label; } fields[] = { MK_VCARD_FIELDS(FIELD) };

/* The fixed fields of XEP-0055, which older clients know. */
static const enum mk_vcard_field simple[] = { MK_VCARD_FIRST, MK_VCARD_LAST, MK_VCARD_NICK,
	MK_VCARD_EMAIL };
enum { SIMPLE = sizeof simple / sizeof *simple };

static const char *label_of(const struct mk_inst *i, int field)
{
	return field == MK_VCARD_FIRST && mk_workaround(i, &wa_form) ? "Name" : fields[field].label;
}

/* ---- who may ask ------------------------------------------------------------------------------ */

static bool is_from_domain(struct mk_iq_req *r)
{
	return mk_iq_from(r) != NULL && mk_str_eq(mk_jid_domain(mk_iq_from(r)), mk_claim_domain(mk_iq_to(r)));
}

struct guest_query { struct mk_store *st; const struct mk_jid *user; int result; };

static bool ask_for_guest(struct mk_inst *giver, const void *fns, void *arg)
{
	const struct mk_guests_svc *svc = fns;
	struct guest_query *q = arg;

	q->result = svc->is_guest != NULL ? svc->is_guest(giver, q->st, q->user) : 0;
	return q->result == 0;
}

/* 1, 0 or an error. Any stranger can become a guest of the domain. */
static int may_search(struct mk_iq_req *r, struct mk_store *st)
{
	struct guest_query q = { st, mk_iq_from(r), 0 };

	if (!is_from_domain(r))
		return 0;
	mk_service_each_stored(mk_jid_domain(q.user), MK_GUESTS, 1, ask_for_guest, &q);
	return q.result < 0 ? q.result : q.result == 0;
}

/* ---- what can be asked ------------------------------------------------------------------------ */

static enum mk_verdict on_get(struct mk_inst *i, struct mk_iq_req *r)
{
	struct mk_elem *q = mk_elem_new(mk_iq_arena(r), "query", NS), *x;

	if (!is_from_domain(r)) {
		mk_iq_error(r, MK_ERR_FORBIDDEN, FORBIDDEN);
		return MK_DONE;
	}
	mk_elem_add_text(q, "instructions", NULL, MK_STR("Fill in one or more fields. The beginning of a "
		"word is enough."));
	for (int k = 0; k < SIMPLE; k++)
		mk_elem_add(q, fields[simple[k]].name, NULL);
	x = mk_form_add(q, "form", mk_workaround(i, &wa_form) ? NULL : NS);
	mk_elem_add_text(x, "title", NULL, MK_STR("User Search"));
	mk_elem_add_text(x, "instructions", NULL, MK_STR("Fill in one or more fields. The beginning of a "
		"word is enough."));
	for (int f = 0; f < MK_VCARD_FIELD_COUNT; f++)
		mk_form_add_field(x, fields[f].name, "text-single", label_of(i, f), NULL);
	mk_iq_result(r, q);
	return MK_DONE;
}

/* ---- searching -------------------------------------------------------------------------------- */

struct page {
	struct mk_iq_req *r;
	struct mk_elem **person;
	const char **id;
	uint32_t n;
	bool is_form, is_partial;
	int64_t index, count;          /* of all that were found; count -1: only the page was read */
};

static void add(struct page *page, const struct mk_vcard_person *p)
{
	struct mk_str user = p->field[MK_VCARD_USER];
	struct mk_elem *item = mk_elem_new(mk_iq_arena(page->r), "item",
		page->is_form ? MK_NS_FORM : NS);

	if (page->is_form) {
		mk_form_add_field(item, "jid", "jid-single", NULL, p->jid);
		for (int f = 0; f < MK_VCARD_FIELD_COUNT; f++)
			mk_form_add_value(mk_form_add_field(item, fields[f].name, NULL, NULL, NULL),
				p->field[f]);
	} else {
		mk_elem_set(item, "jid", p->jid);
		for (int k = 0; k < SIMPLE; k++)
			mk_elem_add_text(item, fields[simple[k]].name, NULL, p->field[simple[k]]);
	}
	page->person[page->n] = item;
	page->id[page->n++] = mk_arena_strndup(mk_iq_arena(page->r), user.p, user.n);
}

static void read_query(const struct mk_elem *query, const struct mk_elem *form, struct mk_vcard_search *s)
{
	if (form != NULL) {
		for (int f = 0; f < MK_VCARD_FIELD_COUNT; f++)
			s->field[f] = mk_form_value(form, fields[f].name, 0);
		return;
	}
	for (int k = 0; k < SIMPLE; k++)
		s->field[simple[k]] = mk_elem_child_text(query, fields[simple[k]].name, NULL);
}

/* "anna" of a whole address, or of the beginning of one. */
static struct mk_str without_domain(struct mk_str asked, struct mk_str domain)
{
	const char *at = asked.n != 0 ? memchr(asked.p, '@', asked.n) : NULL;
	const size_t n = at != NULL ? (size_t)(asked.p + asked.n - at - 1) : 0;

	if (at != NULL && n <= domain.n && strncasecmp(at + 1, domain.p, n) == 0)
		asked.n -= n + 1;
	return asked;
}

/* The results of a backward search are also returned in list order. */
static void write_answer(struct mk_inst *i, struct mk_iq_req *r, const struct page *p,
	const struct mk_rsm *rsm, bool more)
{
	struct mk_elem *q = mk_elem_new(mk_iq_arena(r), "query", NS), *x = q;
	bool is_all = !more && !p->is_partial && rsm->after.n == 0 && rsm->before.n == 0;

	if (rsm->max == 0 && p->count < 0) {
		/* XEP-0059 2.6: how many there are. */
		mk_rsm_write(q, MK_STR_NONE, MK_STR_NONE, -1, more ? -1 : (int64_t)p->n);
		mk_iq_result(r, q);
		return;
	}

	if (p->is_partial)
		mk_elem_add_text(q, "instructions", NULL, MK_STR(PARTIAL));
	if (p->is_form) {
		x = mk_form_add(q, "result", NS);
		struct mk_elem *reported = mk_elem_add(x, "reported", NULL);
		mk_form_add_field(reported, "jid", "jid-single", "Jabber ID", NULL);
		for (int f = 0; f < MK_VCARD_FIELD_COUNT; f++)
			mk_form_add_field(reported, fields[f].name, "text-single", label_of(i, f), NULL);
	}
	for (uint32_t k = 0; k < p->n; k++)
		mk_elem_adopt(x, p->person[rsm->backward ? p->n - 1 - k : k]);
	/* XEP-0059 2.1: an answer that is not whole says so, also if no page was asked for. */
	if (rsm->is_given || more) {
		const char *first = p->n != 0 ? p->id[rsm->backward ? p->n - 1 : 0] : NULL;
		const char *last = p->n != 0 ? p->id[rsm->backward ? 0 : p->n - 1] : NULL;
		if (p->count >= 0)
			mk_rsm_write(q, mk_strz(first), mk_strz(last), p->index, p->count);
		else
			mk_rsm_write(q, mk_strz(first), mk_strz(last), is_all && p->n != 0 ? 0 : -1,
				is_all ? (int64_t)p->n : -1);
	}
	mk_iq_result(r, q);
}

/* Leaves of everybody who was found the page that was asked for, in the order of a search for that page. */
static void cut_page(struct people *all, const struct mk_rsm *rsm, uint32_t most, struct page *p)
{
	uint32_t from = 0, to = all->n;

	while (rsm->after.n != 0 && from < to &&
		str_order(all->v[from].field[MK_VCARD_USER], rsm->after) <= 0)
		from++;
	while (rsm->before.n != 0 && from < to &&
	       str_order(all->v[to - 1].field[MK_VCARD_USER], rsm->before) >= 0)
		to--;
	if (rsm->index > 0)
		from = rsm->index < to ? (uint32_t)rsm->index : to;
	if (to - from > most && rsm->backward)
		from = to - most;
	else if (to - from > most)
		to = from + most;
	p->index = from;
	p->count = all->n;
	for (uint32_t x = from, y = to; rsm->backward && x + 1 < y; x++, y--) {
		struct mk_vcard_person t = all->v[x];

		all->v[x] = all->v[y - 1];
		all->v[y - 1] = t;
	}
	if (from != 0)
		all->v += from;
	all->n = to - from;
}

static bool is_submitted(const struct mk_elem *query, const struct mk_elem *form)
{
	if (form != NULL)
		return mk_streq(mk_elem_attr(form, "type"), "submit");
	for (int k = 0; k < SIMPLE; k++)
		if (mk_elem_child(query, fields[simple[k]].name, NULL) != NULL)
			return true;
	return false;
}

static int search(struct mk_inst *i, struct mk_iq_req *r, struct mk_store *st)
{
	const struct search_conf *c = mk_inst_conf(i);
	const struct mk_elem *query = mk_iq_payload(r), *form = mk_form_find(query, NULL);
	struct mk_rsm rsm = { .size = sizeof rsm };
	struct mk_vcard_search s = { .size = sizeof s, .limit = (uint32_t)c->matches,
		.asker = mk_iq_from(r) };
	struct page p = { .r = r, .is_form = form != NULL, .count = -1 };
	uint16_t error = mk_rsm_read(query, &rsm);
	/* MongooseIM counts, and pages by index, so everybody is read. */
	bool reads_all = mk_workaround(i, &wa_paging) && rsm.is_given;
	struct people found;
	int err = may_search(r, st);

	if (err == 0)
		mk_iq_error(r, MK_ERR_FORBIDDEN, FORBIDDEN);
	if (err <= 0)
		return err;
	if (error == 0 && mk_workaround(i, &wa_form) && !is_submitted(query, form))
		error = MK_ERR_BAD_REQUEST;
	if (error != 0 || (rsm.index >= 0 && !reads_all)) {
		mk_iq_error(r, error != 0 ? error : MK_ERR_FEATURE_NOT_IMPLEMENTED, NULL);
		return 0;
	}
	if (rsm.max >= 0 && rsm.max < c->matches)
		s.limit = rsm.max != 0 ? (uint32_t)rsm.max : PEOPLE_MAX;
	if (reads_all) {
		s.limit = PEOPLE_MAX;
	} else {
		s.after = rsm.after;
		s.before = rsm.before;
		s.backward = rsm.backward;
	}
	read_query(query, form, &s);
	s.field[MK_VCARD_USER] = without_domain(s.field[MK_VCARD_USER], mk_claim_domain(mk_iq_to(r)));
	err = people_find(i, st, mk_claim_domain(mk_iq_to(r)), &s, &found);
	if (err == -MK_ELIMIT) {
		mk_iq_error(r, MK_ERR_RESOURCE_CONSTRAINT, "The search takes too long. Use longer words.");
		return 0;
	}
	if (err < 0)
		return err;
	/* "Nobody" would be wrong. */
	if (found.is_partial && (found.n == 0 || rsm.max == 0)) {
		mk_iq_error(r, MK_ERR_REMOTE_SERVER_TIMEOUT, PARTIAL);
		return 0;
	}
	if (reads_all)
		cut_page(&found, &rsm,
			(uint32_t)(rsm.max >= 0 && rsm.max < c->matches ? rsm.max : c->matches), &p);
	p.is_partial = found.is_partial;
	p.person = mk_arena_alloc(mk_iq_arena(r), (found.n + 1) * sizeof *p.person);
	p.id = mk_arena_alloc(mk_iq_arena(r), (found.n + 1) * sizeof *p.id);
	for (uint32_t k = 0; k < found.n; k++)
		add(&p, &found.v[k]);
	mk_metric_add(i, ASKED, 1);
	mk_metric_add(i, FOUND, p.n);
	write_answer(i, r, &p, &rsm, found.has_more);
	return 0;
}

static enum mk_verdict on_vcard(struct mk_inst *i, struct mk_iq_req *r)
{
	const struct search_conf *c = mk_inst_conf(i);
	struct mk_elem *vcard = mk_elem_new(mk_iq_arena(r), "vCard", "vcard-temp");

	mk_elem_add_text(vcard, "FN", NULL, mk_strz(c->name));
	if (mk_workaround(i, &wa_form))
		mk_elem_add_text(vcard, "DESC", NULL, MK_STR("Directory of users"));
	mk_iq_result(r, vcard);
	return MK_DONE;
}

static const struct mk_iq iqs[] = {
	{ .size = sizeof(struct mk_iq), .xmlns = NS, .name = "query", .fn = on_get,
		.flags = MK_IQ_GET | MK_IQ_SERVICE | MK_IQ_UNORDERED },
	{ .size = sizeof(struct mk_iq), .xmlns = NS, .name = "query", .stored_fn = search,
		.flags = MK_IQ_SET | MK_IQ_SERVICE | MK_IQ_UNORDERED },
	{ .size = sizeof(struct mk_iq), .xmlns = "vcard-temp", .name = "vCard", .fn = on_vcard,
		.flags = MK_IQ_GET | MK_IQ_SERVICE | MK_IQ_UNORDERED },
};

/* ---- life --------------------------------------------------------------------------------------- */

static int check(const struct mk_conf_view *v, struct mk_diag *d)
{
	const struct search_conf *c = mk_conf_view_values(v);

	if (mk_claim_host_ok(c->host))
		return 0;
	mk_conf_refuse(v, d, "host", "'%s' is not an address below @HOST@, such as vjud.@HOST@", c->host);
	return -MK_EINVAL;
}

static enum mk_verdict on_stanza(struct mk_inst *, struct mk_ev_stanza *)
{
	return MK_NEXT;
}

static int start(struct mk_inst *i)
{
	const struct search_conf *c = mk_inst_conf(i);
	const struct mk_claim claim = { .size = sizeof claim, .host = c->host, .stanza = on_stanza,
		.name = c->name };
	int r;

	if ((r = people_start(i)) < 0 || (r = mk_claim_add(i, &claim)) < 0 ||
	    (r = mk_iq_handle(i, &iqs[0])) < 0 || (r = mk_iq_handle(i, &iqs[1])) < 0 ||
	    (r = mk_iq_handle(i, &iqs[2])) < 0 ||
	    (r = mk_disco_identity(i, MK_DISCO_SERVICE, "directory", "user", c->name)) < 0)
		return r;
	return mk_disco_feature(i, MK_DISCO_SERVICE, NS);
}

static const char *const needs[] = { "svc:vcard/1", NULL };
static const struct mk_checks checks = { .size = sizeof checks, .is_service_local = true };

MK_PLUGIN(search, "search", .flags = MK_PLUGIN_PER_TYPE, .version = "1.0", .license = "BSD-2-Clause",
	.summary = "Lets people find each other by their vCards (XEP-0055).", .needs = needs,
	.workarounds = workarounds,
	.conf = &schema, .metrics = metrics, .check = check, .start = start, .checks = &checks)
