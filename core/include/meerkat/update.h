/*
 * meerkat/update.h - changing a row that other jobs change too
 *
 * Requests that succeed one after the other must also succeed together. So a job that reads a row, and
 * writes it with the version that it has read, repeats both in this loop:
 *
 *	MK_UPDATE(&polls, domain, user, s == MK_STORE_CONFLICT) {
 *		s = mk_get(st, &polls, key, &row);
 *		if (s == MK_STORE_OK)
 *			s = mk_put(st, &polls, with_vote(&row), row.version);
 *	}
 *
 * The body runs once, and again while the last argument is true. It may be left by break or return. Nobody
 * waits as long as there is no conflict. After one, the jobs that name the same table and the same two
 * strings take turns: first within the node, and then, if that is not enough, within the cluster.
 *
 * The version still decides, so the loop is correct beside writers that take no turns. It gives up after 100
 * passes, which leaves the conflict as the result. Loops may be nested, if all jobs nest them in the same
 * order. Jobs only.
 */
#ifndef MK_UPDATE_H
#define MK_UPDATE_H

#include <meerkat/store.h>

MK_BEGIN_DECLS

#define MK_UPDATE(table, scope, name, has_conflict)                                  \
	for (struct mk_update * mk_update_ __attribute__((cleanup(mk_update_end))) = \
			mk_update_begin((table), (scope), (name));                   \
		mk_update_ != NULL; mk_update_next(&mk_update_, (has_conflict)))

/* For the macro. mk_update_next ends the update unless the body has to run again; an end clears *u. */
struct mk_update;
MK_API struct mk_update *mk_update_begin(const struct mk_table *t, struct mk_str scope, struct mk_str name);
MK_API void mk_update_next(struct mk_update **u, bool has_conflict);
MK_API void mk_update_end(struct mk_update **u);

MK_END_DECLS
#endif
