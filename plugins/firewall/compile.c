/*
 * firewall/compile.c - checks the configured rules, and prepares them for matching
 *
 * The functions return NULL, or what is wrong with a rule.
 */
#include "rules.h"

enum { MAX_ADDRESSES = 4096, MAX_PAYLOADS = 256 };

/* Bit k is set if the list has the k-th of the words. An empty list has all. */
static uint32_t mask_of(const struct mk_conf_list *list, const char *words)
{
	uint32_t mask = 0;

	for (uint32_t bit = 1; *words != '\0'; bit <<= 1) {
		struct mk_str word = { words, strcspn(words, "|") };

		for (uint32_t k = 0; k < list->n; k++)
			mask |= mk_str_eqz(word, list->v[k]) ? bit : 0;
		words += word.n + (words[word.n] == '|');
	}
	return list->n != 0 ? mask : UINT32_MAX;
}

static const char *copy_part(struct mk_arena *a, struct mk_str s)
{
	return s.n != 0 ? mk_arena_strndup(a, s.p, s.n) : NULL;
}

static struct mk_conf_list copy_list(struct mk_arena *a, const struct mk_conf_list *list)
{
	const char **v = mk_arena_alloc(a, (list->n + 1) * sizeof *v);

	for (uint32_t k = 0; k < list->n; k++)
		v[k] = mk_arena_strdup(a, list->v[k]);
	return (struct mk_conf_list){ v, list->n };
}

static bool parse_address(struct mk_arena *a, const char *text, struct address_pattern *p)
{
	size_t bare = strcspn(text, "/"), at = strcspn(text, "@"), begin = at < bare ? at + 1 : 0;
	const char *domain = mk_arena_strndup(a, text + begin, bare - begin);
	struct mk_jid *j;

	p->scope = mk_streq(domain, "*") ? DOMAIN_ANY
		: mk_streq(domain, "(local)") ? DOMAIN_LOCAL
		: mk_streq(domain, "(remote)") ? DOMAIN_REMOTE
		: strncmp(domain, "*.", 2) == 0 ? DOMAIN_BELOW : DOMAIN_EXACT;
	if (p->scope != DOMAIN_EXACT)
		domain = p->scope == DOMAIN_BELOW ? domain + 2 : "placeholder";
	if (strpbrk(domain, "*()") != NULL ||
	    mk_jid_parsez(mk_arena_printf(a, "%.*s%s%s", (int)begin, text, domain, text + bare), &j) < 0)
		return false;
	p->local = copy_part(a, mk_jid_local(j));
	p->domain = mk_strz(copy_part(a, mk_jid_domain(j)));
	p->resource = copy_part(a, mk_jid_resource(j));
	mk_jid_unref(&j);
	return true;
}

static const char *compile_addresses(struct mk_arena *a, const struct mk_conf_list *list,
	struct addresses *out)
{
	*out = (struct addresses){ list->n, mk_arena_alloc(a, (list->n + 1) * sizeof *out->v) };
	for (uint32_t k = 0; k < list->n; k++)
		if (!parse_address(a, list->v[k], &out->v[k]))
			return mk_arena_printf(a, "'%s' is not [USER@]DOMAIN[/RESOURCE], where DOMAIN is a "
				"name, *.NAME, *, (local) or (remote)", list->v[k]);
	return NULL;
}

static const char *compile_payloads(struct mk_arena *a, const struct mk_conf_list *list, struct rule *r)
{
	r->payloads_n = list->n;
	r->payloads = mk_arena_alloc(a, (list->n + 1) * sizeof *r->payloads);
	for (uint32_t k = 0; k < list->n; k++) {
		char *name = mk_arena_strdup(a, list->v[k]), *xmlns = strsep(&name, " ");

		if (*xmlns == '\0' || strpbrk(list->v[k], "{}<>*") != NULL ||
		    (name != NULL && (*name == '\0' || strpbrk(name, " :") != NULL)))
			return mk_arena_printf(a, "payload '%s' is not NAMESPACE or 'NAMESPACE ELEMENT'",
				list->v[k]);
		r->payloads[k] = (struct payload_pattern){ xmlns, name };
	}
	return NULL;
}

static const char *compile_action(struct mk_arena *a, const struct rule_conf *c, struct rule *r)
{
#define CONDITION(id, name, type, code) [MK_ERR_##id] = (name),
	static const char *const conditions[] = { MK_STANZA_ERRORS(CONDITION) };
	const char *condition = c->error != NULL ? c->error
		: c->action == LIMIT ? "resource-constraint" : "policy-violation";

	if ((c->action == LIMIT) != (c->rate != 0))
		return c->rate == 0 ? "the action limit needs a rate" : "only the action limit takes a rate";
	if ((c->error != NULL || c->message != NULL) && c->action != BOUNCE && c->action != LIMIT)
		return "only the actions bounce and limit take an error or a message";
	for (r->error = 1; r->error != MK_ERR_LAST_; r->error++)
		if (mk_streq(condition, conditions[r->error]))
			return NULL;
	return mk_arena_printf(a, "'%s' is not a stanza error of RFC 6120, such as forbidden", condition);
}

static bool types_fit_kinds(const struct rule *r)
{
	for (unsigned type = 0; type <= MK_TYPE_RESULT; type++) {
		enum mk_stanza_kind kind = type >= MK_TYPE_GET ? MK_IQ
			: type >= MK_TYPE_UNAVAILABLE || type == MK_TYPE_NONE ? MK_PRESENCE : MK_MESSAGE;

		if (type != MK_TYPE_ERROR && (r->types & 1U << type) &&
		    !(r->kinds & 1U << (kind - MK_MESSAGE)))
			return false;
	}
	return true;
}

static const char *compile_rule(struct mk_arena *a, const struct mk_conf_entry *entry, struct rule *r)
{
	const struct rule_conf *c = entry->values;
	const char *const patterns[PARTS] = { c->from_user, c->from_domain, c->from_resource, c->to_user,
		c->to_domain, c->to_resource };
	const char *error;

	*r = (struct rule){ .name = mk_arena_strdup(a, entry->name),
		.message = copy_part(a, mk_strz(c->message)),
		.directions = mask_of(&c->direction, DIRECTIONS), .kinds = mask_of(&c->kind, KINDS),
		.types = mask_of(&c->type, TYPES), .has_text = c->text.n != 0,
		.to_domain_kinds = mask_of(&c->to_domain_kind, DOMAIN_KINDS),
		.from_host_types = copy_list(a, &c->from_host_type),
		.to_host_types = copy_list(a, &c->to_host_type), .judges_inviters = c->invitations,
		.has_only_addresses = c->kind.n + c->type.n + c->payload.n + c->text.n == 0,
		.logs = c->log || c->action == LOG, .action = (enum action)c->action,
		.per = (enum scope)c->per, .rate = c->rate, .period_ms = c->period };
	if (c->direction.n == 0)
		return "direction is empty";
	if (c->type.n != 0 && !types_fit_kinds(r))
		return "one of its types does not exist for its kind of stanza";
	if ((error = patterns_new(a, patterns, &r->patterns)) != NULL)
		return error;
	if (r->has_only_addresses && r->patterns == NULL &&
	    c->from.n + c->to.n + c->from_host_type.n + c->to_host_type.n + c->to_domain_kind.n == 0 &&
	    (c->action == DROP || c->action == BOUNCE))
		return "it has no condition; to stop all stanzas, write from: \"*\"";
	for (uint32_t k = 0; k < c->text.n; k++)
		if (c->text.v[k][0] == '\0')
			return "text has an empty phrase";
	if ((error = compile_addresses(a, &c->from, &r->from)) != NULL ||
	    (error = compile_addresses(a, &c->to, &r->to)) != NULL ||
	    (error = compile_payloads(a, &c->payload, r)) != NULL)
		return error;
	return compile_action(a, c, r);
}

static const char *compile_all(const struct mk_conf_map *map, struct rules *all)
{
	struct mk_arena *a = all->arena;
	struct mk_conf_list *texts = mk_arena_alloc(a, (map->n + 1) * sizeof *texts);
	size_t addresses = 0, payloads = 0, text_bytes = 0;

	all->n = map->n;
	all->v = mk_arena_alloc(a, (map->n + 1) * sizeof *all->v);
	for (uint32_t k = 0; k < map->n; k++) {
		const struct rule_conf *c = map->v[k].values;
		const char *error = compile_rule(a, &map->v[k], &all->v[k]);

		if (error != NULL)
			return mk_arena_printf(a, "rule '%s': %s", map->v[k].name, error);
		all->directions |= all->v[k].directions;
		addresses += c->from.n + c->to.n;
		payloads += c->payload.n;
		texts[k] = c->text;
		for (uint32_t t = 0; t < c->text.n; t++)
			text_bytes += strlen(c->text.v[t]);
	}
	if (map->n > MAX_RULES || addresses > MAX_ADDRESSES || payloads > MAX_PAYLOADS ||
	    text_bytes > MAX_PHRASE_BYTES)
		return mk_arena_printf(a, "too large: %u of at most %d rules, %zu of %d addresses, %zu of %d "
			"payloads, %zu of %d bytes of text", map->n, MAX_RULES, addresses, MAX_ADDRESSES,
			payloads, MAX_PAYLOADS, text_bytes, MAX_PHRASE_BYTES);
	if (text_bytes != 0)
		all->phrases = phrases_new(texts, map->n);
	return NULL;
}

struct rules *rules_compile(const struct settings *c)
{
	struct rules *all = mk_alloc(sizeof *all);

	all->arena = mk_arena_new();
	all->error = compile_all(&c->rules, all);
	return all;
}

void rules_free(struct rules **r)
{
	for (uint32_t k = 0; k < (*r)->n; k++)
		patterns_free(&(*r)->v[k].patterns);
	phrases_free(&(*r)->phrases);
	mk_arena_free(&(*r)->arena);
	mk_free(*r);
	*r = NULL;
}
