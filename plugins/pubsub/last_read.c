/*
 * pubsub/last_read.c - reads the nodes of several accounts in one round trip, and their last items in another
 */
#include "last_read.h"

#include <meerkat/array.h>
#include <meerkat/compact.h>
#include <meerkat/cursor.h>

#include "pubsub.h"

enum { MOST_NODES = 1000, ITEMS_AT_ONCE = 32 };

void *account_ref(void *account)
{
	((struct account *)account)->refs++;
	return account;
}

void account_unref(void *account)
{
	struct account *a = account;

	if (a == NULL || --a->refs != 0)
		return;
	for (uint32_t k = 0; k < a->n; k++) {
		mk_intern_release(&a->v[k].node);
		mk_stanza_unref(&a->v[k].message);
	}
	mk_jid_unref(&a->jid);
	mk_free(a);
}

static bool is_wanted(const struct last_read *r, const char *node)
{
	for (uint32_t k = 0; k < r->wanted_n; k++)
		if (strcmp(r->wanted[k], node) == 0)
			return true;
	return false;
}

void last_read_want(struct last_read *r, const char *node)
{
	if (is_wanted(r, node))
		return;
	MK_PUSH(r->wanted, r->wanted_n) = mk_strdup(node);
}

/* Items that are still to be read, and where their events belong. */
struct missing {
	uint32_t n;
	struct last_item item[ITEMS_AT_ONCE];
	struct account *account[ITEMS_AT_ONCE];
	struct last *last[ITEMS_AT_ONCE];
};

static bool read_missing(struct mk_store *st, struct missing *m)
{
	if (m->n == 0)
		return true;
	MK_SCRATCH(st);
	if (last_items_get(m->item, m->n) < 0)
		return false;
	for (uint32_t k = 0; k < m->n; k++) {
		const struct last_item *x = &m->item[k];

		if (!x->is_found)
			continue;
		struct mk_stanza *event = event_of_item(x->call, x->node, &x->item);

		m->last[k]->may_have_affils = x->may_have_affils;
		m->last[k]->message = mk_stanza_compact(event);
		m->account[k]->bytes += mk_stanza_bytes_now(m->last[k]->message);
		mk_stanza_unref(&event);
	}
	m->n = 0;
	return true;
}

static bool make_result(struct last_read *r, struct node_list *nodes, struct missing *m)
{
	const size_t bytes = sizeof(struct account) + nodes->n * sizeof(struct last);
	struct account *a = r->result = mk_alloc(bytes);

	*a = (struct account){ .refs = 1, .bytes = bytes, .jid = mk_jid_ref(r->jid) };
	for (const struct node *n = nodes->v; n < nodes->v + nodes->n; n++) {
		if (n->config.send_last != LAST_ON_PRESENCE || !n->config.notifies)
			continue;
		struct last *last = &a->v[a->n++];

		*last = (struct last){ mk_intern(mk_strz(n->name)), n->config.access, n->last,
			is_wanted(r, n->name), false, NULL };
		a->bytes += strlen(last->node);
		if (!last->is_loaded || n->last == 0 || n->last < oldest_seq(n))
			continue;
		m->item[m->n] = (struct last_item){ .call = &nodes->call, .node = n };
		m->account[m->n] = a;
		m->last[m->n++] = last;
		if (m->n == ITEMS_AT_ONCE && !read_missing(nodes->call.st, m))
			return false;
	}
	return true;
}

bool last_read_all(struct mk_inst *i, struct mk_store *st, struct last_read *const *reads, uint32_t n)
{
	struct node_list nodes[LAST_READS_MAX];
	struct last_read *served[LAST_READS_MAX];
	struct missing m;
	uint32_t count = 0;

	m.n = 0;
	mk_metric_add(i, LOOKED_UP, n);
	for (uint32_t k = 0; k < n; k++)
		if (call_begin(&nodes[count].call, i, st, reads[k]->jid, NULL))
			served[count++] = reads[k];
	bool is_read = count == 0 || node_lists_read(nodes, count, MOST_NODES) == 0;

	for (uint32_t k = 0; is_read && k < count; k++)
		is_read = make_result(served[k], &nodes[k], &m);
	if (is_read && read_missing(st, &m))
		return true;
	for (uint32_t k = 0; k < count; k++) {
		account_unref(served[k]->result);
		served[k]->result = NULL;
	}
	return false;
}
