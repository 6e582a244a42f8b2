/*
 * xml/delay.c - when a stanza was sent first (XEP-0203), for plugins
 */
#include <meerkat/form.h>

#include "xml/delay.h"
#include "base/ban.h"

struct mk_elem *mk_delay_add(struct mk_elem *e, struct mk_str from, int64_t wall_ms)
{
	struct mk_elem *d = mk_elem_add(e, "delay", MK_NS_DELAY);
	char stamp[32];

	if (from.n != 0)
		mk_elem_set_str(d, "from", from);
	mk_time_format(stamp, wall_ms);
	mk_elem_set(d, "stamp", stamp);
	return d;
}

int mk_delay_find(const struct mk_elem *e, struct mk_str from, int64_t *wall_ms_out)
{
	for (struct mk_elem *d = mk_elem_first(e); d != NULL; d = mk_elem_next(d)) {
		const char *by = mk_elem_attr(d, "from"), *stamp = mk_elem_attr(d, "stamp");
		if (mk_elem_is(d, "delay", MK_NS_DELAY) && stamp != NULL &&
		    (from.n == 0 || (by != NULL && mk_str_eqz(from, by))) &&
		    mk_time_parse(mk_strz(stamp), wall_ms_out) == 0)
			return 0;
	}
	return -MK_ENOENT;
}

static bool is_by_server_of(const struct mk_elem *e, const struct mk_jid *to)
{
	const char *text = mk_elem_is(e, "delay", MK_NS_DELAY) ? mk_elem_attr(e, "from") : NULL;
	struct mk_jid *by;

	if (text == NULL || to == NULL || mk_jid_parsez(text, &by) < 0)
		return false;
	const bool is = mk_str_eq(mk_jid_bare(by), mk_jid_domain(to));
	mk_jid_unref(&by);
	return is;
}

void mk_delay_remove_forged(struct mk_stanza **sp)
{
	struct mk_elem *c = mk_elem_first((*sp)->root), *next;

	while (c != NULL && !is_by_server_of(c, (*sp)->to))
		c = mk_elem_next(c);
	if (c == NULL)
		return;
	struct mk_stanza *s = mk_stanza_edit_children(sp);

	for (c = mk_elem_first(s->root); c != NULL; c = next) {
		next = mk_elem_next(c);
		if (is_by_server_of(c, s->to))
			mk_elem_remove(s->root, c);
	}
}
