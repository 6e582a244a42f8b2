/*
 * portable/part.c - plugins that have parts of an account, and what they call
 */
#include "portable/inner.h"

#include <meerkat/hash.h>

#include "base/assert.h"
#include "portable/items.h"
#include "base/ban.h"

void mk_parts_each(const struct mk_domain *dom, bool (*fn)(struct mk_inst *i, const struct mk_portable_svc *s,
	void *arg), void *arg)
{
	const struct mk_dispatch *d = mk_dispatch(dom->type);
	bool goes_on = true;

	for (uint32_t k = 0; k < d->service_count && goes_on; k++) {
		const struct mk_reg_service *r = d->services[k].r;
		struct mk_inst *i = d->services[k].inst;
		if (r->version != 1 || strcmp(r->name, "portable") != 0 || !mk_inst_enter(i))
			continue;
		goes_on = fn(i, r->fns, arg);
		mk_inst_leave(i);
	}
}

/* ---- writing ------------------------------------------------------------------------------- */

void mk_portable_put(struct mk_portable *p, const struct mk_elem *e)
{
	if (p->into != NULL) {
		mk_items_add(p->into, e);
		return;
	}
	mk_elem_render(p->out, e, p->ns[p->open]);
	p->flush(p);
}

/* What it has already stands in it, too. */
void mk_portable_open(struct mk_portable *p, const struct mk_elem *e)
{
	size_t n = strlen(mk_elem_name(e));

	if (p->into != NULL) {
		p->into = mk_elem_add_copy(p->into, e);
		return;
	}
	mk_assert(p->open + 1 < sizeof p->ns / sizeof *p->ns);
	mk_elem_render(p->out, e, p->ns[p->open]);
	/* <name/> or ...</name> */
	if (p->out->n >= 2 && memcmp(p->out->p + p->out->n - 2, "/>", 2) == 0) {
		p->out->n -= 2;
		mk_buf_addc(p->out, '>');
	} else {
		p->out->n -= n + 3;
	}
	p->open++;
	p->ns[p->open] = mk_arena_strdup(p->arena, mk_elem_xmlns(e));
	p->name[p->open] = mk_arena_strdup(p->arena, mk_elem_name(e));
}

void mk_portable_close(struct mk_portable *p)
{
	if (p->into != NULL) {
		p->into = p->into->parent;
		mk_assert(p->into != NULL);
		return;
	}
	mk_assert(p->open > 0);
	MK_BUF_LIT(p->out, "</");
	mk_buf_addz(p->out, p->name[p->open--]);
	mk_buf_addc(p->out, '>');
	p->flush(p);
}

void *mk_portable_state(struct mk_portable *p, size_t bytes)
{
	if (p->state == NULL)
		p->state = mk_arena_alloc(p->arena, bytes);
	return p->state;
}

bool mk_portable_is_compared(const struct mk_portable *p) { return p->into != NULL; }

/* ---- reading ------------------------------------------------------------------------------- */

bool mk_portable_is_trial(const struct mk_portable *p) { return p->is_trial; }
bool mk_portable_is_new(const struct mk_portable *p) { return p->is_new; }
bool mk_portable_is_sync(const struct mk_portable *p) { return p->is_sync; }

void mk_portable_differs(struct mk_portable *p, const char *item, bool is_missing)
{
	p->differs(p, item, is_missing);
}

void mk_portable_took(struct mk_portable *p, uint32_t n) { p->took += n; }

void mk_portable_left(struct mk_portable *p, uint32_t n, const char *why)
{
	uint32_t k = 0, most = sizeof p->left / sizeof *p->left;

	if (n == 0)
		return;
	while (k < p->lefts && strcmp(p->left[k].why, why) != 0)
		k++;
	/* More reasons than fit count as the last one. */
	if (k == most)
		k--;
	if (k == p->lefts) {
		p->left[k].why = why;
		p->lefts++;
	}
	p->left[k].n += n;
}

void mk_parts_count(const struct mk_portable *p, const char *what, struct mk_tally *t)
{
	mk_parts_count_as(p, what, p->is_trial ? "would be stored" : "stored", t);
}

void mk_parts_count_as(const struct mk_portable *p, const char *what, const char *result, struct mk_tally *t)
{
	struct mk_buf b = { 0 };

	mk_tally_add(t, what, result, p->took, NULL);
	for (uint32_t k = 0; k < p->lefts; k++) {
		mk_buf_clear(&b);
		mk_buf_printf(&b, "left out: %s", p->left[k].why);
		mk_tally_add(t, what, mk_buf_z(&b), p->left[k].n, p->user);
	}
	mk_buf_free(&b);
}

int64_t mk_portable_uid(struct mk_portable *p, int64_t wall_ms, struct mk_str name)
{
	uint64_t h = mk_fnv64(MK_FNV64_INIT, name);
	int64_t first = mk_uid_at(wall_ms), uid;

	h ^= h >> 32;
	/* Other servers note seconds, and ids begin with 2020: what has the same time stays in its order. */
	if (first == p->last->first)
		uid = p->last->uid + 1 + (int64_t)(h & 63);
	else
		uid = first + 1 + (int64_t)(h & 0xfffff);
	*p->last = (struct mk_last_uid){ first, uid };
	return uid;
}
