/*
 * muc/fields.c - reads and changes a room's settings by their entries in the table of fields.h
 */
#include "fields.h"

#include <meerkat/plugin.h>

const struct word pm_words[] = {
	[PM_ANYONE] = { "anyone", "Anyone" },
	[PM_PARTICIPANTS] = { "participants", "Anyone with Voice" },
	[PM_MODERATORS] = { "moderators", "Moderators Only" },
	[PM_NONE] = { "none", "Nobody" },
	{ NULL, NULL },
};
static const struct word whois_words[] = {
	[WHOIS_MODERATORS] = { "moderators", "Moderators Only" },
	[WHOIS_ANYONE] = { "anyone", "Anyone" },
	{ NULL, NULL },
};

#define MEMBER(member, kind, ...) { .offset = CONFIG_AT(member), FIELD_##kind, 0, __VA_ARGS__ },
#define COLUMN(member, kind, place, name, flags, ...) \
	{ .offset = CONFIG_AT(member), FIELD_##kind, place, __VA_ARGS__ },
const struct field room_fields[] = { ROOM_FIELDS(COLUMN, MEMBER, MEMBER){ 0 } };

const struct field *field_packed_at(unsigned place)
{
	for (const struct field *f = room_fields; f->var != NULL; f++)
		if (f->packed == place)
			return f;
	return NULL;
}

static void *member(const struct config *c, const struct field *f)
{
	return (char *)(uintptr_t)c + f->offset;
}

const char *field_text(const struct config *c, const struct field *f)
{
	return *(char **)member(c, f);
}

void field_set_text(struct config *c, const struct field *f, struct mk_str text)
{
	char **at = member(c, f);

	mk_free(*at);
	*at = text.p != NULL ? mk_strndup(text.p, text.n) : NULL;
}

int64_t field_number(const struct config *c, const struct field *f)
{
	if (f->kind == FIELD_PROTECTED)
		return field_text(c, f) != NULL;
	if (f->kind == FIELD_USERS || f->kind == FIELD_NUMBER)
		return *(int64_t *)member(c, f);
	return f->kind == FIELD_BOOL ? *(bool *)member(c, f) : *(uint8_t *)member(c, f);
}

void field_set_number(struct config *c, const struct field *f, int64_t n)
{
	if (f->kind == FIELD_USERS || f->kind == FIELD_NUMBER)
		*(int64_t *)member(c, f) = n;
	else if (f->kind == FIELD_BOOL)
		*(bool *)member(c, f) = n != 0;
	else
		*(uint8_t *)member(c, f) = (uint8_t)n;
}

/* get_members and the settings without a column of their own are stored and packed as one byte. */
enum {
	ACCESS_UNDECIDED = 0,
	ACCESS_OWN_DOMAIN = 1 << 0,
	ACCESS_DOMAINS = 1 << 4,
	ACCESS_SERVERS = ACCESS_OWN_DOMAIN | ACCESS_DOMAINS,
	ACCESS_REACH = ACCESS_SERVERS
};
enum { ACCESS_WAS_ANONYMOUS = 1 << 5, ACCESS_LISTS_OCCUPANTS = 1 << 6, ACCESS_NO_REQUESTS = 1 << 7 };

static uint8_t config_access(const struct config *c)
{
	const int reach = c->admits_servers ? ACCESS_SERVERS
		: c->is_undecided           ? ACCESS_UNDECIDED
		: c->admits_domains         ? ACCESS_DOMAINS
					    : ACCESS_OWN_DOMAIN;

	return (uint8_t)(c->get_members | reach | (c->lists_occupants ? ACCESS_LISTS_OCCUPANTS : 0) |
		(c->passes_requests ? 0 : ACCESS_NO_REQUESTS) |
		(c->was_anonymous ? ACCESS_WAS_ANONYMOUS : 0));
}

static void config_set_access(struct config *c, int64_t access)
{
	c->get_members = (uint8_t)(access & ALL_ROLES);
	c->admits_servers = (access & ACCESS_REACH) == ACCESS_SERVERS;
	c->admits_domains = (access & ACCESS_REACH) == ACCESS_DOMAINS;
	c->is_undecided = (access & ACCESS_REACH) == ACCESS_UNDECIDED;
	c->was_anonymous = (access & ACCESS_WAS_ANONYMOUS) != 0;
	c->lists_occupants = (access & ACCESS_LISTS_OCCUPANTS) != 0;
	c->passes_requests = (access & ACCESS_NO_REQUESTS) == 0;
}

int64_t field_stored(const struct config *c, const struct field *f)
{
	return f->offset == CONFIG_AT(get_members) ? config_access(c) : field_number(c, f);
}

void field_set_stored(struct config *c, const struct field *f, int64_t n)
{
	if (f->offset == CONFIG_AT(get_members))
		config_set_access(c, n);
	else
		field_set_number(c, f, n);
}

void config_copy(struct config *to, const struct config *from)
{
	*to = *from;
	for (const struct field *f = room_fields; f->var != NULL; f++)
		if (field_is_text(f) && field_text(from, f) != NULL)
			*(char **)member(to, f) = mk_strdup(field_text(from, f));
}

void config_clear(struct config *c)
{
	for (const struct field *f = room_fields; f->var != NULL; f++)
		if (field_is_text(f))
			field_set_text(c, f, MK_STR_NONE);
}

void config_protect(struct config *c)
{
	char token[40];

	mk_token(token, sizeof token, 16);
	mk_free(c->password);
	c->password = mk_strdup(token);
}

static bool is_same(const struct config *a, const struct config *b, const struct field *f)
{
	return field_is_text(f) ? mk_streq(field_text(a, f), field_text(b, f))
				: field_number(a, f) == field_number(b, f);
}

void config_changes(const struct config *from, const struct config *to, int codes_out[4])
{
	unsigned n = 0;

	if (from->whois != to->whois)
		codes_out[n++] = to->whois == WHOIS_ANYONE ? 172 : 173;
	for (const struct field *f = room_fields; f->var != NULL; f++)
		if (f->offset != CONFIG_AT(is_logged) && f->offset != CONFIG_AT(whois) &&
			!is_same(from, to, f)) {
			codes_out[n++] = 104;
			break;
		}
	codes_out[n] = 0;
}
