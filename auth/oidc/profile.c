/*
 * oidc/profile.c - copies a person's name from the provider into her vCard, so that colleagues find her
 */
#include "oidc.h"

#include <meerkat/svc/vcard.h>

#define NS_VCARD "vcard-temp"
#define NAME_BYTES_MAX 256

static const struct field {
	const char *claim, *parent, *element;
} fields[] = { { "name", NULL, "FN" }, { "given_name", "N", "GIVEN" }, { "family_name", "N", "FAMILY" } };

/* JSON allows characters that XML does not. */
static bool is_usable(const char *name)
{
	for (const char *c = name; *c != '\0'; c++)
		if ((unsigned char)*c < ' ')
			return false;
	return strlen(name) <= NAME_BYTES_MAX && strstr(name, "\xef\xbf\xbe") == NULL &&
		strstr(name, "\xef\xbf\xbf") == NULL;
}

/* Returns whether the vCard has changed. */
static bool set_field(struct mk_elem *vcard, const struct field *f, const char *value)
{
	struct mk_elem *parent = f->parent != NULL ? mk_elem_child(vcard, f->parent, NS_VCARD) : vcard;

	if (parent == NULL)
		parent = mk_elem_add(vcard, f->parent, NULL);
	struct mk_elem *old = mk_elem_child(parent, f->element, NS_VCARD);
	if (old != NULL && mk_str_eqz(mk_elem_text(old), value))
		return false;
	if (old != NULL)
		mk_elem_remove(parent, old);
	mk_elem_text_add(mk_elem_add(parent, f->element, NULL), mk_strz(value));
	return true;
}

/* Returns NULL, or why it has failed. */
static const char *copy_name(struct mk_inst *i, struct mk_store *st, const struct mk_jid *user,
	struct identity *id)
{
	struct mk_inst *giver;
	const struct mk_json *claims;
	const struct refusal no = identity_find(i, mk_store_arena(st), id, "name", &claims);
	const struct mk_vcard_svc *vcards = mk_service_get(i, "vcard", 1, &giver);
	struct mk_elem *vcard = mk_elem_new(mk_store_arena(st), "vCard", NS_VCARD);
	bool has_changed = false;

	if (vcards == NULL || no.code != NULL)
		return no.reason;
	int r = vcards->get(giver, st, user, &vcard);
	if (r < 0 && r != -MK_ENOENT)
		return mk_strerror(r);
	for (size_t k = 0; k < sizeof fields / sizeof *fields; k++) {
		const char *value = mk_json_text(mk_json_get(claims, fields[k].claim), "");

		if (!is_usable(value))
			return "it is too long, or has control characters";
		if (*value != '\0')
			has_changed |= set_field(vcard, &fields[k], value);
	}
	if (!has_changed)
		return NULL;
	r = vcards->set_from(giver, st, user, vcard, i, MK_STR_NONE);
	return r < 0 ? mk_strerror(r) : NULL;
}

void profile_update(struct mk_inst *i, struct mk_store *st, const struct mk_jid *user, struct identity *id)
{
	const char *why = copy_name(i, st, user, id);

	if (why != NULL)
		mk_log(i, MK_WARN, "a name is not copied from the provider", "user=%s reason=%s",
			mk_jid_full(user), why);
}
