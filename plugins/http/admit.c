/*
 * http/admit.c - which requests are served now
 *
 * An account may open many connections. Its further requests wait here after their head, with their bodies
 * unread, so they take neither memory nor threads from others. A request stops counting when its answer
 * begins, because event streams last. Administrators are not limited.
 *
 * A request also needs room in storage's queue. It counts as a message unless its method is a safe one. Some
 * routes take messages by GET, so the rows that such requests cause are charged to their sender.
 */
#include "http.h"

#include <meerkat/admission.h>
#include <meerkat/hash.h>
#include <meerkat/map.h>

#define IN_PROGRESS_MAX 8

struct http_admission {
	struct mk_map_item item;       /* by account                            */
	struct mk_inst *inst;
	struct mk_jid *account;
	unsigned in_progress;
	struct mk_list waiting;        /* of mk_http_req                        */
};

static _Thread_local struct mk_map accounts;

static struct http_admission *admission_of(struct mk_inst *i, const struct mk_jid *account)
{
	struct http_admission *a = MK_MAP_GET(&accounts, mk_strz(mk_jid_full(account)),
		struct http_admission, item);

	if (a != NULL)
		return a;
	a = mk_alloc(sizeof *a);
	a->inst = i;
	a->account = mk_jid_ref(account);
	mk_list_init(&a->waiting);
	mk_map_add(&accounts, &a->item, mk_strz(mk_jid_full(a->account)));
	return a;
}

bool http_admit(struct mk_inst *i, struct mk_http_req *r)
{
	struct http_admission *a;

	if (r->asker.account == NULL || r->admission != NULL)
		return true;
	a = admission_of(i, r->asker.account);
	if (a->in_progress == IN_PROGRESS_MAX) {
		mk_list_push(&a->waiting, &r->waiting);
		return false;
	}
	a->in_progress++;
	r->admission = a;
	return true;
}

static void admitted(struct mk_inst *, void *data)
{
	http_known(data);
}

void http_release(struct mk_http_req *r)
{
	struct http_admission *a = r->admission;
	struct mk_list *next;

	if (a == NULL)
		return;
	r->admission = NULL;
	if ((next = mk_list_pop(&a->waiting)) != NULL) {
		r = MK_CONTAINER(next, struct mk_http_req, waiting);
		r->admission = a;
		/* Not at once: its handler may be the one that is calling us. */
		mk_worker_ask(a->inst, mk_worker_here(), admitted, r);
	} else if (--a->in_progress == 0) {
		mk_map_remove(&accounts, &a->item.node);
		if (accounts.count == 0)
			mk_map_fini(&accounts);
		mk_jid_unref(&a->account);
		mk_free(a);
	}
}

/* ---- room in storage's queue ---------------------------------------------------------------- */

static bool is_safe(const struct mk_http_req *r)
{
	return r->method & (MK_HTTP_GET | MK_HTTP_HEAD | MK_HTTP_OPTIONS);
}

/* One who is refused at a route can still read at the others. */
static uint64_t sender_of(const struct mk_http_req *r)
{
	const struct mk_link *link = http_functions.link(r);

	if (r->asker.account != NULL && !is_safe(r))
		return mk_jid_hash(r->asker.account);
	const char *who = r->asker.name != NULL ? r->asker.name : link != NULL ? mk_link_remote(link) : "";

	return mk_hash_str(mk_strz(r->route->path)) + 3 * mk_hash_str(mk_strz(who)) + r->method;
}

bool http_has_room(struct mk_http_req *r, size_t bytes)
{
	if (r->route->flags & MK_HTTP_ALWAYS_ADMITTED)
		return true;
	const uint64_t sender = sender_of(r);

	r->payer = mk_storage_is_behind() ? sender : 0;
	return mk_admit_input(sender, bytes, !is_safe(r));
}

void http_charged(struct mk_http_req *r, void (*fn)(struct mk_http_req *r, void *arg), void *arg)
{
	const uint64_t payer = r->payer, previous = payer != 0 ? mk_charge_to(payer) : 0;

	fn(r, arg);
	if (payer != 0)
		mk_charge_to(previous);
}
