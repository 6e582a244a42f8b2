/*
 * xml/rsm.c - pages of lists (XEP-0059) for plugins
 */
#include <meerkat/form.h>

#include <stdio.h>

#include "base/ban.h"

static const struct mk_elem *find_set(const struct mk_elem *parent)
{
	const struct mk_elem *set = mk_elem_child(parent, "set", MK_NS_RSM);

	return set != NULL ? set : mk_elem_child(parent, "set", mk_elem_xmlns(parent));
}

/* Children have the namespace of their <set/>, whichever that is. */
static const struct mk_elem *part(const struct mk_elem *set, const char *name)
{
	return mk_elem_child(set, name, mk_elem_xmlns(set));
}

static bool read_number(const struct mk_elem *set, const char *name, int64_t *out)
{
	const struct mk_elem *e = part(set, name);

	return e == NULL || mk_elem_text(e).n == 0 || mk_parse_int(mk_elem_text(e), 0, INT64_MAX, out) == 0;
}

uint16_t mk_rsm_read(const struct mk_elem *parent, struct mk_rsm *r)
{
	const struct mk_elem *set = find_set(parent), *after, *before;

	*r = (struct mk_rsm){ .size = r->size, .max = -1, .index = -1 };
	if (set == NULL)
		return 0;
	r->is_given = true;
	after = part(set, "after");
	before = part(set, "before");
	if (!read_number(set, "max", &r->max) || !read_number(set, "index", &r->index) ||
	    (r->index >= 0 && (after != NULL || before != NULL)))
		return MK_ERR_BAD_REQUEST;
	r->backward = before != NULL;
	if (after != NULL)
		r->after = mk_elem_text(after);
	if (before != NULL)
		r->before = mk_elem_text(before);
	return 0;
}

static bool find(struct mk_str wanted, uint32_t n, mk_rsm_id_fn *id, void *arg, uint32_t *out)
{
	for (uint32_t k = 0; k < n; k++)
		if (mk_str_eq(id(arg, k), wanted)) {
			*out = k;
			return true;
		}
	return false;
}

uint16_t mk_rsm_page(const struct mk_rsm *r, uint32_t n, uint32_t most, mk_rsm_id_fn *id,
	void *arg, uint32_t *from_out, uint32_t *to_out)
{
	uint32_t from = 0, to = n, at;
	uint32_t max = r->max >= 0 && r->max < most ? (uint32_t)r->max : most;

	if (r->after.n != 0) {
		if (!find(r->after, n, id, arg, &at))
			return MK_ERR_ITEM_NOT_FOUND;
		from = at + 1;
	}
	if (r->before.n != 0) {
		if (!find(r->before, n, id, arg, &at))
			return MK_ERR_ITEM_NOT_FOUND;
		to = at;
	}
	if (r->index >= 0)
		from = r->index < n ? (uint32_t)r->index : n;
	if (to < from)
		to = from;
	if (to - from > max) {
		if (r->backward)
			from = to - max;
		else
			to = from + max;
	}
	*from_out = from;
	*to_out = to;
	return 0;
}

void mk_rsm_write(struct mk_elem *parent, struct mk_str first, struct mk_str last, int64_t index,
	int64_t count)
{
	struct mk_elem *set = mk_elem_add(parent, "set", MK_NS_RSM);
	char text[24];
	int n;

	if (first.p != NULL) {
		struct mk_elem *e = mk_elem_add_text(set, "first", NULL, first);
		if (index >= 0)
			mk_elem_set_int(e, "index", index);
		mk_elem_add_text(set, "last", NULL, last);
	}
	if (count < 0)
		return;
	n = snprintf(text, sizeof text, "%lld", (long long)count);
	mk_elem_add_text(set, "count", NULL, (struct mk_str){ text, (size_t)n });
}
