/*
 * scenario/script.c - parses a list of steps
 *
 * The result is flat: the steps of a `repeat` stand between a STEP_REPEAT and a STEP_REPEAT_END.
 */
#include "plan.h"

#include <stdlib.h>
#include <string.h>

#define STEPS_MAX 1000
#define DAYS_30 2592000
#define AT(member) offsetof(struct step, member)

static const struct field break_fields[] = {
	{ "after", FIELD_DURATION, AT(duration), 0, DAYS_30, NULL },
	{ 0 },
};

/* Messages to rooms have the keys from ROOM_MESSAGE_FIELDS on. */
static const struct field chat_fields[] = {
	{ "to", FIELD_CHOICE, AT(to), 0, 0, (const char *const[]){ "online", "anyone", NULL } },
	{ "partners", FIELD_COUNT, AT(partners), 1, PLAN_CIRCLE_MAX, NULL },
	{ "bytes", FIELD_COUNT, AT(bytes), 1, 1000000, NULL },
	{ "encrypted", FIELD_FLAG, AT(is_encrypted), 0, 0, NULL },
	{ "chat_state", FIELD_FLAG, AT(has_chat_state), 0, 0, NULL },
	{ "receipt", FIELD_FLAG, AT(wants_receipt), 0, 0, NULL },
	{ "marker", FIELD_FLAG, AT(wants_marker), 0, 0, NULL },
	{ 0 },
};
#define ROOM_MESSAGE_FIELDS (chat_fields + 2)

static const struct field publish_fields[] = {
	{ "node", FIELD_CHOICE, AT(node), 0, 0, (const char *const[]){ "avatar", "devices", NULL } },
	{ 0 },
};

static const struct field archive_fields[] = {
	{ "of", FIELD_CHOICE, AT(of), 0, 0,
	  (const char *const[]){ "account", "muc_rooms", "light_rooms", NULL } },
	{ "from", FIELD_CHOICE, AT(from), 0, 0, (const char *const[]){ "newest", "oldest", NULL } },
	{ "page", FIELD_COUNT, AT(page), 1, 100000, NULL },
	{ "pages", FIELD_COUNT, AT(pages), 0, 1e9, NULL },
	{ 0 },
};

static const struct field inbox_fields[] = {
	{ "page", FIELD_COUNT, AT(page), 1, 100000, NULL },
	{ 0 },
};

static const struct field repeat_fields[] = {
	{ "times", FIELD_COUNT, AT(times), 0, 1e9, NULL },
	{ "steps", FIELD_OTHER, 0, 0, 0, NULL },
	{ 0 },
};

static const char *const names[STEP_FIRST_INTERNAL] = {
#define X(symbol, name) name,
	TIMED_STEPS(X)
#undef X
	[STEP_CHAT] = "chat",
	[STEP_MUC_MESSAGE] = "muc_message",
	[STEP_LIGHT_MESSAGE] = "light_message",
	[STEP_PAUSE] = "pause",
	[STEP_RANDOM_PAUSE] = "random_pause",
	[STEP_REPEAT] = "repeat",
};

static const struct field *const fields[STEP_FIRST_INTERNAL] = {
	[STEP_RESUME] = break_fields,
	[STEP_RECONNECT] = break_fields,
	[STEP_PUBLISH] = publish_fields,
	[STEP_ARCHIVE] = archive_fields,
	[STEP_INBOX] = inbox_fields,
	[STEP_CHAT] = chat_fields,
	[STEP_MUC_MESSAGE] = ROOM_MESSAGE_FIELDS,
	[STEP_LIGHT_MESSAGE] = ROOM_MESSAGE_FIELDS,
	[STEP_REPEAT] = repeat_fields,
};

struct parser {
	struct document *d;
	const struct group *group;
	struct script *script;
};

static bool read_kind(struct document *d, yaml_node_t *name, struct step *step)
{
	char known[DOCUMENT_ERROR_MAX] = "";

	for (int kind = 0; kind < STEP_FIRST_INTERNAL; kind++) {
		if (strcmp(document_text(name), names[kind]) == 0) {
			step->kind = kind;
			return true;
		}
		document_suggest(known, names[kind]);
	}
	return document_fail(d, name, "there is no step '%.80s'; the steps are: %s", document_text(name),
	                     known);
}

/* arguments is NULL if the step is only a name. */
static bool read_arguments(struct document *d, yaml_node_t *node, yaml_node_t *arguments, struct step *step)
{
	const char *name = names[step->kind];
	const struct field pause = { name, FIELD_DURATION, AT(duration), 0, DAYS_30, NULL };

	if (step->kind == STEP_PAUSE || step->kind == STEP_RANDOM_PAUSE)
		return arguments ? document_value(d, arguments, &pause, step)
		                 : document_fail(d, node, "give a duration, as in '%s: 10s'", name);
	if (step->kind == STEP_REPEAT && (!arguments || !document_get(d, arguments, "times")))
		return document_fail(d, node, "write 'repeat: { times: N, steps: [...] }'");
	if (!arguments)
		return true;
	if (!fields[step->kind])
		return document_fail(d, node, "step '%s' has no keys; write only its name", name);
	return document_read(d, arguments, name, fields[step->kind], step);
}

static bool suits_group(struct parser *p, yaml_node_t *node, const struct step *step)
{
	const struct group *g = p->group;
	enum step_kind kind = step->kind;
	bool uses_muc = kind == STEP_JOIN || kind == STEP_LEAVE || kind == STEP_MUC_MESSAGE ||
	                step->of == OF_MUC_ROOMS;
	bool uses_light = kind == STEP_LIGHT_MESSAGE || step->of == OF_LIGHT_ROOMS;
	bool changes_session = kind == STEP_LOGIN || kind == STEP_LOGOUT || kind == STEP_RESUME ||
	                       kind == STEP_RECONNECT;

	if ((uses_muc && !g->muc_rooms) || (uses_light && !g->light_rooms))
		return document_fail(p->d, node, "step '%s' needs rooms; give group '%s' some '%s'",
		                     names[kind], g->name, uses_muc ? "muc_rooms" : "light_rooms");
	if (kind == STEP_CHAT && g->circle < 2)
		return document_fail(p->d, node, "step 'chat' needs a partner; give group '%s' a 'circle' of "
		                     "2 or more", g->name);
	if (changes_session && p->script == &g->on_login)
		return document_fail(p->d, node, "step '%s' cannot be part of 'on_login'; move it to a phase",
		                     names[kind]);
	return true;
}

static bool append(struct parser *p, yaml_node_t *node, const struct step *step)
{
	struct script *s = p->script;

	if (s->n_steps == STEPS_MAX)
		return document_fail(p->d, node, "more than %d steps in one list; use 'repeat'", STEPS_MAX);
	s->steps = reallocarray(s->steps, s->n_steps + 1, sizeof(*s->steps));
	if (!s->steps)
		abort();
	s->steps[s->n_steps++] = *step;
	return true;
}

static bool read_list(struct parser *p, yaml_node_t *map, const char *key, int depth);

static bool read_step(struct parser *p, yaml_node_t *node, int depth)
{
	struct step step = { .bytes = 100, .partners = PLAN_CIRCLE_MAX, .page = 50, .pages = 1 };
	yaml_node_t *name = node, *arguments = NULL;
	uint32_t index = p->script->n_steps;

	if (node->type == YAML_MAPPING_NODE) {
		yaml_node_pair_t *pair = node->data.mapping.pairs.start;

		if (node->data.mapping.pairs.top - pair != 1)
			return document_fail(p->d, node, "a step has one name; begin each step with '-', and "
			                     "indent its keys below the name");
		name = yaml_document_get_node(&p->d->yaml, pair->key);
		arguments = yaml_document_get_node(&p->d->yaml, pair->value);
	}
	if (!read_kind(p->d, name, &step) || !read_arguments(p->d, node, arguments, &step) ||
	    !suits_group(p, node, &step) || !append(p, node, &step))
		return false;
	if (step.kind != STEP_REPEAT)
		return true;
	if (depth == PLAN_REPEAT_DEPTH)
		return document_fail(p->d, node, "nest 'repeat' at most %d deep", PLAN_REPEAT_DEPTH);
	if (!read_list(p, arguments, "steps", depth + 1))
		return false;
	p->script->steps[index].other_end = p->script->n_steps;
	return append(p, node, &(struct step){ .kind = STEP_REPEAT_END, .other_end = index });
}

static bool read_list(struct parser *p, yaml_node_t *map, const char *key, int depth)
{
	size_t n = document_list(p->d, map, key, STEPS_MAX);

	for (size_t i = 0; i < n; i++) {
		if (!read_step(p, document_item(p->d, document_get(p->d, map, key), i), depth))
			return false;
	}
	return n > 0;
}

bool script_parse(struct document *d, yaml_node_t *map, const char *key, const struct group *group,
                  struct script *out)
{
	return read_list(&(struct parser){ d, group, out }, map, key, 0);
}
