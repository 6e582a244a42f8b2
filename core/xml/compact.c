/*
 * xml/compact.c - stanzas without a tree (meerkat/compact.h)
 *
 * A compact stanza is one allocation: the struct, its id and its language. Its text is the `wire` that
 * stanza.c renders for many recipients, so it is shared with the original and with all clones. Any thread.
 */
#include <meerkat/compact.h>

#include <meerkat/list.h>
#include <meerkat/log.h>

#include "xml/stanza.h"
#include "base/ban.h"

struct compact {
	struct mk_stanza stanza;
	uint32_t xmlns_bits;           /* xmlns_bit of each child of the root   */
	uint32_t expanded_bytes;       /* mk_stanza_bytes of the original       */
	char strings[];
};

struct mk_arena mk_stanza_no_arena;

static bool has_tree(const struct mk_stanza *s)
{
	return __atomic_load_n(&s->root, __ATOMIC_ACQUIRE) != NULL;
}

static const struct compact *compact_of(const struct mk_stanza *s)
{
	return MK_CONTAINER(s, struct compact, stanza);
}

/* The length and the last byte are a cheap hash that tells the usual namespaces apart. Nodes exchange these
 * bits (mk_stanza_summary), so it must not change. */
static uint32_t xmlns_bit(const char *xmlns)
{
	size_t n = strlen(xmlns);

	return UINT32_C(1) << (n != 0 ? (n + (uint8_t)xmlns[n - 1]) % 32 : 0);
}

static uint32_t xmlns_bits(const struct mk_stanza *s)
{
	uint32_t bits = 0;

	if (mk_stanza_is_compact(s))
		return compact_of(s)->xmlns_bits;
	for (const struct mk_elem *e = mk_elem_first(s->root); e != NULL; e = mk_elem_next(e))
		bits |= xmlns_bit(mk_elem_xmlns(e));
	return bits;
}

static struct mk_stanza *compact_new(const struct mk_stanza *s)
{
	size_t id_n = s->id != NULL ? strlen(s->id) + 1 : 0;
	size_t lang_n = s->lang != NULL ? strlen(s->lang) + 1 : 0, bytes = mk_stanza_bytes(s);
	struct compact *all = mk_realloc(NULL, sizeof *all + id_n + lang_n);
	struct mk_stanza *c = &all->stanza;

	all->xmlns_bits = xmlns_bits(s);
	all->expanded_bytes = bytes < UINT32_MAX ? (uint32_t)bytes : UINT32_MAX;
	*c = (struct mk_stanza){ .refs = 1, .kind = s->kind, .type = s->type, .flags = s->flags,
		.match = s->match, .arena = &mk_stanza_no_arena, .time_ms = s->time_ms,
		.message_class = s->message_class,
		.uid = mk_stanza_uid(s), .wire = mk_shared_ref(mk_stanza_wire(s)) };
	if (s->from != NULL)
		c->from = mk_jid_ref(s->from);
	if (s->to != NULL)
		c->to = mk_jid_ref(s->to);
	if (s->id != NULL)
		c->id = memcpy(all->strings, s->id, id_n);
	if (s->lang != NULL)
		c->lang = memcpy(all->strings + id_n, s->lang, lang_n);
	return c;
}

struct mk_stanza *mk_stanza_compact(struct mk_stanza *s)
{
	struct mk_stanza *c, *found = NULL;

	if (!has_tree(s))
		return mk_stanza_ref(s);
	if (!(s->flags & MK_STANZA_SEALED)) {
		s->flags |= MK_STANZA_FANOUT;
		mk_stanza_seal(s);
	}
	/* The journal and the tracking of delivery know these by their object. */
	if (s->kind == MK_IQ || (s->flags & (MK_STANZA_STORABLE | MK_STANZA_SECRET)) || mk_stanza_is_kept(s))
		return mk_stanza_ref(s);
	c = atomic_load_explicit(&s->compact, memory_order_acquire);
	if (c != NULL)
		return has_tree(c) ? compact_new(s) : mk_stanza_ref(c);
	c = compact_new(s);
	/* If another thread was first, ours is the caller's alone. */
	if (atomic_compare_exchange_strong_explicit(&s->compact, &found, c, memory_order_acq_rel,
	                                            memory_order_acquire))
		mk_stanza_ref(c);
	return c;
}

struct mk_stanza *mk_stanza_clone(const struct mk_stanza *s)
{
	return mk_stanza_is_compact(s) ? compact_new(s) : mk_stanza_ref(s);
}

uint64_t mk_stanza_summary(const struct mk_stanza *s)
{
	if (!mk_stanza_is_compact(s) || s->from == NULL || s->to != NULL || s->lang != NULL ||
	    s->type != (s->kind == MK_PRESENCE ? MK_TYPE_NONE : MK_TYPE_HEADLINE) || mk_streq(s->id, ""))
		return 0;
	return (uint64_t)compact_of(s)->expanded_bytes << 32 | compact_of(s)->xmlns_bits;
}

static bool skip_prefix(struct mk_str *s, struct mk_str prefix)
{
	if (s->n <= prefix.n || memcmp(s->p, prefix.p, prefix.n) != 0)
		return false;
	*s = (struct mk_str){ s->p + prefix.n, s->n - prefix.n };
	return true;
}

struct mk_stanza *mk_stanza_from_summary(uint64_t summary, struct mk_str xml, const struct mk_jid *from,
	struct mk_str id)
{
	const bool is_presence = skip_prefix(&xml, MK_STR("<presence xmlns='jabber:client'"));
	struct compact *c;

	if ((!is_presence && !skip_prefix(&xml, MK_STR("<message xmlns='jabber:client'"))) ||
	    xml.p[xml.n - 1] != '>')
		return NULL;
	c = mk_realloc(NULL, sizeof *c + id.n + 1);
	c->xmlns_bits = (uint32_t)summary;
	c->expanded_bytes = (uint32_t)(summary >> 32);
	c->stanza = (struct mk_stanza){ .refs = 1, .kind = is_presence ? MK_PRESENCE : MK_MESSAGE,
		.type = is_presence ? MK_TYPE_NONE : MK_TYPE_HEADLINE,
		.match = is_presence ? MK_M_PRESENCE : MK_M_MESSAGE,
		.flags = MK_STANZA_SEALED | MK_STANZA_FANOUT | MK_STANZA_READ, .arena = &mk_stanza_no_arena,
		.from = mk_jid_ref(from), .wire = mk_shared_new(xml.p, xml.n) };
	if (id.n != 0)
		c->stanza.id = memcpy(c->strings, id.p, id.n);
	c->strings[id.n] = '\0';
	return &c->stanza;
}

static struct mk_elem *parse(struct mk_arena *a, const struct mk_stanza *s)
{
	struct mk_buf b = { NULL, 0, 0 };
	struct mk_elem *root = NULL;

	mk_buf_need(&b, 1000);         /* nearly all fit                        */
	mk_stanza_render_alone(&b, s, NULL);
	/* Only a plugin can build a stanza that exceeds the limits of mk_elem_read. */
	if (mk_elem_read(a, (struct mk_str){ b.p, b.n }, &root) < 0) {
		mk_log(NULL, MK_ERROR, "a compact stanza is too large or too deep to be parsed; "
			"handlers see it empty", "bytes=%zu", b.n);
		root = mk_elem_new(a, mk_stanza_name(s).p, MK_NS_CLIENT);
	}
	mk_buf_free(&b);
	return root;
}

/* Two threads may both parse it; the first tree stays. */
struct mk_elem *mk_stanza_expand(const struct mk_stanza *s)
{
	struct mk_arena *a = mk_arena_new();
	struct mk_elem *root = parse(a, s), *found = NULL;

	if (__atomic_compare_exchange_n(&((struct mk_stanza *)s)->root, &found, root, false, __ATOMIC_ACQ_REL,
	                                __ATOMIC_ACQUIRE))
		return root;
	mk_arena_free(&a);
	return found;
}

const struct mk_elem *mk_stanza_child(const struct mk_stanza *s, const char *name, const char *xmlns)
{
	if (mk_stanza_is_compact(s) && !(compact_of(s)->xmlns_bits & xmlns_bit(xmlns)))
		return NULL;
	return mk_elem_child(mk_stanza_elem(s), name, xmlns);
}

struct mk_elem *mk_stanza_copy_elem(struct mk_arena *a, const struct mk_stanza *s)
{
	return has_tree(s) ? mk_elem_copy(a, mk_stanza_elem(s)) : parse(a, s);
}

int mk_stanza_read(struct mk_str xml, const struct mk_jid *from, struct mk_stanza **out)
{
	struct mk_stanza *s = mk_stanza_alloc();
	struct mk_elem *root;
	int r = mk_elem_read(s->arena, xml, &root);

	if (r == 0)
		r = mk_stanza_adopt(s, root, NULL);
	if (r == 0)
		r = mk_stanza_read_addresses(s);
	if (r < 0) {
		mk_stanza_unref(&s);
		return r;
	}
	if (from != NULL)
		mk_stanza_set_from(s, from);
	*out = s;
	return 0;
}

size_t mk_stanza_expanded_bytes(const struct mk_stanza *s) { return compact_of(s)->expanded_bytes; }

size_t mk_stanza_bytes_now(const struct mk_stanza *s)
{
	if (!mk_stanza_is_compact(s))
		return mk_stanza_bytes(s);
	return sizeof(struct compact) + mk_stanza_wire(s)->n +
	       (has_tree(s) ? mk_arena_bytes(s->root->arena) : 0);
}

void mk_stanza_compact_free(struct mk_stanza *s)
{
	struct mk_arena *a = s->root != NULL ? s->root->arena : NULL;

	mk_arena_free(&a);
	mk_free(s);
}
