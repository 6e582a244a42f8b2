/*
 * config/options.c - settings and modules that only change their name or unit
 */
#include <stdlib.h>
#include <string.h>

#include "result.h"
#include "base/ban.h"

/* What a number counts, in ms for times; 0: the word is no unit. */
static int64_t unit_of(const char *word, enum option_type type)
{
	static const struct { const char *words; int64_t ms; } units[] = {
		{ "ms msec millisec millisecond milliseconds", 1 },
		{ "s sec secs second seconds", SECOND }, { "m min mins minute minutes", 60 * SECOND },
		{ "h hour hours", HOUR }, { "d day days", DAY }, { "w week weeks", 7 * DAY },
		{ "mo month months", 31 * DAY }, { "y year years", 365 * DAY + 6 * HOUR } };

	if (*word == '\0')
		return type == AS_DAYS ? DAY : type == AS_SECONDS || type == AS_PERIOD ? SECOND : 1;
	if (type == AS_PERIOD && is(word, "m"))
		return 31 * DAY;
	for (size_t k = 0; k < COUNT(units) && type != AS_NUMBER; k++)
		if (is_among(word, units[k].words))
			return units[k].ms;
	return 0;
}

static const char *amount_text(int64_t amount, enum option_type type)
{
	static const struct { const char *unit; int64_t ms; } units[] = {
		{ "d", DAY }, { "h", HOUR }, { "m", 60 * SECOND }, { "s", SECOND } };

	if (type == AS_NUMBER || amount == 0)
		return format("%lld", (long long)amount);
	for (size_t k = 0; k < COUNT(units); k++)
		if (amount % units[k].ms == 0)
			return format("%lld%s", (long long)(amount / units[k].ms), units[k].unit);
	return format("%lldms", (long long)amount);
}

static const char *amount_of(const struct option *o, const struct node *value)
{
	char *rest;
	double count = strtod(value->text, &rest);
	int64_t unit = unit_of(rest + strspn(rest, " "), o->type), amount, nearest;

	if (is_among(value->text, "infinity infinite unlimited never max false -1"))
		return o->words;
	if (rest == value->text || unit == 0 || !(count >= 0))
		return NULL;
	amount = count * (double)unit < (double)ANY ? (int64_t)(count * (double)unit) : ANY;
	nearest = amount < o->min ? o->min : amount > o->max ? o->max : amount;
	if (nearest != amount)
		note(CHANGED, "%s: %s is the nearest value that Meerkat takes", path_of(value),
			amount_text(nearest, o->type));
	return amount_text(nearest, o->type);
}

/* NULL: there is none. */
static const char *our_value(const struct option *o, const struct node *value)
{
	bool is_yes = is_among(value->text, "true yes on");

	if (o->type == AS_TEXT)
		return *value->text != '\0' ? value->text : NULL;
	if (o->type == AS_WORD)
		return strstr(o->words, value->text) != NULL && is_among(value->text, o->words) ? value->text
			: NULL;
	if (o->type != AS_FLAG && o->type != AS_OPPOSITE)
		return amount_of(o, value);
	if (!is_yes && !is_among(value->text, "false no off"))
		return NULL;
	return is_yes == (o->type == AS_FLAG) ? "true" : "false";
}

void take_option(struct node *to, const struct option *o, struct node *value)
{
	const char *ours;

	if (value == NULL)
		return;
	if (value->kind == UNKNOWN) {
		text(value);
	} else if (o->type == AS_LIST) {
		struct node *list = child(to, o->ours, LIST);

		EACH_VALUE(member, value)
			include(list, text(member));
	} else if (o->type == AS_FILE) {
		if (peek(to, o->ours) == NULL)
			set_file(to, o->ours, text(value));
	} else if (value->kind == TEXT && (ours = our_value(o, value)) != NULL && set(to, o->ours, ours)) {
		take(value);
	}
}

int64_t written_ms(const char *duration)
{
	char *unit;
	int64_t count = strtoll(duration, &unit, 10);

	return count * unit_of(unit, AS_SECONDS);
}

void take_options(struct node *to, const struct option *all, struct node *from)
{
	for (const struct option *o = all; o != NULL && o->theirs != NULL; o++)
		take_option(to, o, get(from, o->theirs));
}

struct node *plugins_enable(struct host *h, const char *ours)
{
	size_t n = strcspn(ours, " ");
	struct node *first = plugin(h, format("%.*s", (int)n, ours));

	if (ours[n] != '\0')
		plugins_enable(h, ours + n + 1);
	return first;
}

void take_modules(struct host *h, const struct module *table, struct node *modules)
{
	EACH(n, modules) {
		const struct module *m = table;

		while (m->theirs != NULL && !is_among(n->key, m->theirs))
			m++;
		if (m->theirs == NULL) {
			add_view(result.modules, n->key, n);
			continue;
		}
		if (n->kind == TEXT)
			take(n);
		children(n);
		if (m->read != NULL)
			m->read(h, n);
		else
			take_options(plugins_enable(h, m->ours), m->options, n);
	}
}
