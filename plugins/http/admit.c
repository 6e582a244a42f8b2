/*
 * http/admit.c - how many requests of one account a worker has in progress
 *
 * An account may open many connections. Its further requests wait here after their head, with their bodies
 * unread, so they take neither memory nor threads from others. A request stops counting when its answer
 * begins, because event streams last. Administrators are not limited.
 */
#include "http.h"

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

static void admitted(struct mk_inst *i, void *data)
{
	(void)i;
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
