/*
 * convert/changes.c - the digests of accounts and rooms
 *
 * SHA-256, so that no user can hide a change, such as her suspension, behind data of her choice.
 */
#include "changes.h"

#include "../../lib/text/encode.h"
#include "convert.h"
#include "marks.h"
#include "survey.h"
#include "base/ban.h"

#define HASH_BYTES 32
#define PENDING_BYTES (64u << 10)

struct domain {
	struct mk_map_item item;
	const char *text;
};

static struct mk_buf common;
static struct mk_map domains;
static struct mk_arena *texts;
static struct {
	struct mk_elem *stand_in; /* NULL: it gets no digest */
	struct mk_buf pending;
	struct mark mark;
} current;

void changes_depend_on(const char *text)
{
	mk_buf_printf(&common, "%s\n", text);
}

void changes_note_domain(const char *domain, const char *text)
{
	if (texts == NULL)
		texts = mk_arena_new();
	struct domain *d = mk_arena_alloc(texts, sizeof *d);

	d->text = mk_arena_strdup(texts, text);
	if (mk_map_get(&domains, mk_strz(domain)) == NULL)
		mk_map_add(&domains, &d->item, mk_strz(mk_arena_strdup(texts, domain)));
}

static void add_domain(const char *name)
{
	const struct domain *d = MK_MAP_GET(&domains, mk_strz(name), struct domain, item);

	mk_buf_printf(&current.pending, "%s %s\n", name, d != NULL ? d->text : "");
}

static void hash_pending(void)
{
	uint8_t hash[HASH_BYTES];

	mk_hash_digest(MK_SHA256, current.pending.p, current.pending.n, hash);
	mk_buf_clear(&current.pending);
	mk_buf_add(&current.pending, hash, sizeof hash);
}

bool changes_open(const struct mk_elem *tag, const char *host)
{
	const bool is_room = mk_streq(mk_elem_name(tag), "room");
	const char *naming = is_room ? "jid" : "name", *name = mk_elem_attr(tag, naming);

	current.stand_in = NULL;
	if (marks_secret() == NULL || name == NULL || survey_has_skipped() || !survey_needs_document())
		return false;
	current.stand_in = mk_elem_new(out->arena, mk_elem_name(tag), mk_elem_xmlns(tag));
	mk_elem_set(current.stand_in, naming, name);
	mk_elem_set(current.stand_in, MK_PORTABLE_EXISTING, mk_elem_attr(tag, MK_PORTABLE_EXISTING));
	mk_elem_set(current.stand_in, MK_PORTABLE_UNCHANGED, "true");
	mk_buf_clear(&current.pending);
	mk_buf_addz(&current.pending, mk_buf_z(&common));
	add_domain(host);
	if (strchr(host, '.') != NULL)
		add_domain(strchr(host, '.') + 1);
	/* Otherwise whoever reads the server's database could try passwords against the digest. */
	if (mk_elem_attr(tag, "password") != NULL)
		mk_buf_addz(&current.pending, marks_secret());
	current.mark = mark_of(is_room ? NULL : host, name);
	return *current.mark.digest != '\0';
}

void changes_add(struct mk_str xml)
{
	if (current.stand_in == NULL)
		return;
	mk_buf_add(&current.pending, xml.p, xml.n);
	if (current.pending.n >= PENDING_BYTES)
		hash_pending();
}

const struct mk_elem *changes_close(void)
{
	const struct mk_elem *stand_in = current.stand_in;

	if (stand_in == NULL)
		return NULL;
	current.stand_in = NULL;
	hash_pending();
	const char *digest = hex_text(out->arena, current.pending.p, MK_PORTABLE_DIGEST_DIGITS / 2);
	struct mk_elem *e = mk_elem_new(out->arena, "digest", MK_PORTABLE_NS_ACCOUNT);

	mk_elem_set(e, "source", marks_source());
	mk_elem_set(e, "value", digest);
	mk_portable_put(out, e);
	return mk_streq(digest, current.mark.digest) && !marks_has_new_rows() ? stand_in : NULL;
}
