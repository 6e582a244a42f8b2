/*
 * config/profiles.c - converts mod_vcard of ejabberd and MongooseIM, with the backend ldap, to ldap-profiles
 */
#include <string.h>

#include "result.h"
#include "base/ban.h"

static const struct field {
	const char *theirs, *ours;
	const char *usual;             /* their default, where we have none     */
	bool is_on;                    /* we have a default                     */
} fields[] = {
	{ "FN", "full_name", NULL, true }, { "FAMILY LAST", "family_name", NULL, true },
	{ "GIVEN FIRST", "given_name", NULL, true }, { "MIDDLE", "middle_name", "initials", false },
	{ "NICKNAME", "nickname", NULL, false }, { "TITLE", "title", NULL, true },
	{ "ROLE", "role", "employeeType", false }, { "ORGNAME", "organization", NULL, true },
	{ "ORGUNIT", "unit", NULL, true }, { "URL", "website", "labeledURI", false },
	{ "DESC", "description", "description", false }, { "EMAIL", "email", NULL, true },
	{ "TEL", "phone", NULL, true }, { "BDAY", "birthday", "birthDay", false },
	{ "STREET", "street", "street", false }, { "LOCALITY", "city", "l", false },
	{ "REGION", "state", "st", false }, { "PCODE", "postcode", "postalCode", false },
	{ "CTRY", "country", "c", false }, { "PHOTO", "photo", NULL, true },
};

struct node *add_profiles(struct host *h, const struct directory *d)
{
	const char *filter = ldap_filter(d);
	struct node *to;

	if (d->base == NULL || *d->base == '\0' || !is_user_filter(filter)) {
		note(SUPPLY, "%s: the plugin ldap-profiles, with a `base`, and a `filter` with %%u", h->name);
		return NULL;
	}
	to = plugin(h, "ldap-profiles");
	set_directory(to, d);
	set(to, "filter", filter);
	note(CHANGED, "ldap-profiles copies vCards from the directory every ten minutes. Other domains don't "
		"see phone numbers and addresses, and users can fill in the fields that the directory lacks");
	return to;
}

/* Each %s stands for the next attribute. NULL if they don't fit. */
static const char *pattern_of(const char *theirs, struct node *attributes)
{
	const char *ours = "", *rest = theirs, *at;

	if (strchr(theirs, '{') != NULL)
		return NULL;
	EACH_VALUE(attribute, attributes) {
		const char *name = text_or(attribute, "");

		if (is(theirs, "%s"))
			return name;
		if ((at = strstr(rest, "%s")) == NULL)
			break;
		ours = format("%s%.*s{%s}", ours, (int)(at - rest), rest, name);
		rest = at + 2;
	}
	ours = format("%s%s", ours, rest);
	if (strchr(replaced(replaced(ours, "%u", ""), "%d", ""), '%') != NULL)
		return NULL;
	return strpbrk(ours, "{%") != NULL ? ours : format("%s{}", ours);
}

void take_profile_field(struct node *to, const char *name, const char *pattern, struct node *attributes)
{
	const char *ours = pattern != NULL ? pattern_of(pattern, attributes) : NULL;

	take(attributes);
	for (size_t k = 0; ours != NULL && k < COUNT(fields); k++)
		if (is_among(name, fields[k].theirs) && (!is(fields[k].ours, "photo") || is(pattern, "%s")) &&
		    set(to, fields[k].ours, ours))
			return;
	note(LEFT, "the field %s of the vCard map for LDAP", name != NULL ? name : "without a name");
}

void profiles_finish(struct node *to, bool has_map)
{
	for (size_t k = 0; k < COUNT(fields); k++)
		if (has_map ? fields[k].is_on : fields[k].usual != NULL)
			set(to, fields[k].ours, has_map ? "" : fields[k].usual);
}
