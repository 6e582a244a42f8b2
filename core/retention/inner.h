/*
 * retention/inner.h - what the files of this folder share
 */
#ifndef MK_RETENTION_INNER_H
#define MK_RETENTION_INNER_H

#include "retention/delay.h"

struct mk_delay_list {
	struct mk_arena *arena;
	struct mk_delay **tail;
	uint32_t room;
};
/* Takes the strings, which are in the list's arena. */
static inline void mk_delay_list_add(struct mk_delay_list *l, struct mk_delay d)
{
	*l->tail = memcpy(mk_arena_alloc(l->arena, sizeof d), &d, sizeof d);
	l->tail = &(*l->tail)->next;
	l->room--;
}

/* The two _refresh functions add to *causes, and return as mk_former_sync. One call runs at a time. */

/* settings.c */
int mk_delay_settings_refresh(struct mk_store *st, struct mk_former **causes);
void mk_delay_settings_list(struct mk_delay_list *l);
/* Whether a plugin does not have the values in force. The second function, on the main thread, mends that. */
bool mk_delay_plugins_are_stale(void);
void mk_delay_update_plugins(void *unused);
/* Whether `type` deletes something that `former` has kept. */
bool mk_delay_type_keeps_less(const char *type, const char *former);

/* domains.c */
int mk_delay_domains_refresh(struct mk_store *st, struct mk_former **causes);
void mk_delay_domains_list(struct mk_delay_list *l);

#endif
