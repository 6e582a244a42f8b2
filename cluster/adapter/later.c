/*
 * adapter/later.c - ends the pending work of a worker that stops
 */
#include "cluster/adapter/adapter.h"

#include "base/ban.h"

static _Thread_local struct mk_list pending;

void mk_adapter_later(struct mk_adapter_later *l, void (*drop)(struct mk_adapter_later *l))
{
	if (pending.next == NULL)
		mk_list_init(&pending);
	l->drop = drop;
	mk_list_push(&pending, &l->node);
}

void mk_adapter_later_drop_all(void)
{
	struct mk_list *n;

	while (pending.next != NULL && (n = mk_list_pop(&pending)) != NULL) {
		struct mk_adapter_later *l = MK_CONTAINER(n, struct mk_adapter_later, node);
		l->drop(l);
	}
}
