/*
 * conf/listener.c - entries of `listeners`: amendments, and questions about their own settings
 */
#include "conf/listener.h"

#include "conf/value.h"
#include "conf/yaml.h"
#include "base/ban.h"

static const char *text_of(const struct mk_node *entry, const char *key)
{
	const struct mk_node *n = mk_node_get(entry, key);

	return n != NULL && n->kind == MK_NODE_SCALAR && !n->is_null ? n->text : "";
}

static bool has_same(const struct mk_node *a, const struct mk_node *b, const char *key)
{
	return mk_streq(text_of(a, key), text_of(b, key));
}

/* 0 if it has none, or takes any free one. */
static int64_t port_of(const struct mk_node *entry)
{
	int64_t port;

	return mk_conf_number(MK_CONF_INT, mk_strz(text_of(entry, "port")), &port) == 0 ? port : 0;
}

/* The listener that entry amends, or NULL. */
static struct mk_node *find_amended(struct mk_node *list, const struct mk_node *entry)
{
	bool has_kind = mk_node_get(entry, "kind") != NULL;
	struct mk_node *same_port = NULL;
	unsigned count = 0;

	if (port_of(entry) == 0)
		return NULL;
	for (struct mk_node *l = list->first; l != NULL && l != entry; l = l->next) {
		if (port_of(l) != port_of(entry) || mk_streq(l->file, entry->file))
			continue;
		if (has_same(l, entry, "address") && (!has_kind || has_same(l, entry, "kind")))
			return l;
		same_port = l;
		count++;
	}
	return !has_kind && count == 1 ? same_port : NULL;
}

static void remove_child(struct mk_node *parent, const struct mk_node *child)
{
	for (struct mk_node **at = &parent->first; *at != NULL; at = &(*at)->next)
		if (*at == child) {
			*at = child->next;
			return;
		}
}

static int amend(struct mk_node *list, struct mk_node *listener, struct mk_node *entry, struct mk_diag *d)
{
	const struct mk_node *enabled = mk_node_get(entry, "enabled");
	bool is_enabled = true;

	remove_child(list, entry);
	if (listener == NULL) {
		mk_diag_setting(d, entry, "listeners", NULL, "an entry without 'kind' amends a listener, "
			"but earlier files have none with port '%.20s', or several (add 'kind' for a new "
			"listener, or 'address' to choose one)", text_of(entry, "port"));
		return -MK_EINVAL;
	}
	if (enabled != NULL && mk_conf_bool(mk_strz(text_of(entry, "enabled")), &is_enabled) < 0) {
		mk_diag_setting(d, enabled, "listeners", "enabled", "expected yes or no");
		return -MK_EINVAL;
	}
	remove_child(entry, enabled);
	if (is_enabled)
		mk_node_merge(listener, entry);
	else
		remove_child(list, listener);
	return 0;
}

int mk_listeners_amend(struct mk_node *list, struct mk_diag *d)
{
	struct mk_node *next;
	int r = 0;

	for (struct mk_node *entry = list->first; entry != NULL; entry = next) {
		struct mk_node *listener = find_amended(list, entry);
		bool is_amendment = listener != NULL || (entry->kind == MK_NODE_MAP &&
			mk_node_get(entry, "kind") == NULL && !mk_streq(entry->file, list->file));

		next = entry->next;
		if (is_amendment && amend(list, listener, entry, d) < 0)
			r = -MK_EINVAL;
	}
	return r;
}

/* A list may be written as one text: "a, b, c". */
static bool has_word(const char *text, const char *word)
{
	while (*text != '\0') {
		size_t n = strcspn(text, ", ");

		if (n == strlen(word) && memcmp(text, word, n) == 0)
			return true;
		text += n + (text[n] != '\0');
	}
	return false;
}

bool mk_listener_has_route(const struct mk_config_listener *l, const char *name)
{
	const struct mk_node *routes = mk_node_get(l->node, "routes");
	const char *text = text_of(l->node, "routes");

	if (!mk_streq(l->kind, "http"))
		return false;
	if (routes == NULL || routes->first == NULL)
		return *text == '\0' || has_word(text, name);
	for (const struct mk_node *n = routes->first; n != NULL; n = n->next)
		if (mk_streq(n->text, name))
			return true;
	return false;
}

bool mk_listener_has_flag(const struct mk_config_listener *l, const char *key)
{
	bool is_set = false;

	return mk_conf_bool(mk_strz(text_of(l->node, key)), &is_set) == 0 && is_set;
}

bool mk_config_has_listener(const struct mk_config *c, const char *kind)
{
	bool is_xmpp = mk_streq(kind, "c2s") || mk_streq(kind, "s2s");

	for (size_t i = 0; i < c->listener_count; i++)
		if (mk_streq(c->listeners[i].kind, kind) || (is_xmpp && c->listeners[i].xmpp))
			return true;
	return false;
}
