/*
 * pubsub/ctl.c - meerkatctl pubsub ...
 *
 * An operator acts as the owner of a node.
 */
#include "../lib/command-results/command_results.h"
#include "pubsub.h"

static int begin(struct mk_inst *i, struct mk_cmd *cmd, struct mk_store *st, struct call *c)
{
	const struct mk_jid *address = mk_cmd_arg_jid(cmd, "address");

	return call_begin(c, i, st, address, NULL) ? 0 : mk_cmd_fail(cmd, -MK_ENOENT,
		"%s is neither an account nor a service of this plugin", mk_jid_full(address));
}

static int tell(struct mk_cmd *cmd, const struct call *c, int err)
{
	if (err == 0)
		return 0;
	if (err != REFUSED)
		return cmd_storage_error(cmd, err);
	return c->refusal.error == MK_ERR_ITEM_NOT_FOUND
		? mk_cmd_fail(cmd, -MK_ENOENT, "there is no such node, or item")
		: mk_cmd_fail(cmd, -MK_EINVAL, "a node can't have this option with this value");
}

static const char *value_of(struct call *c, const struct config *config, const char *name)
{
	struct mk_elem *x = mk_elem_new(c->arena, "x", MK_NS_FORM);
	struct mk_str v;

	config_fields(x, config, false);
	v = mk_form_value(x, mk_arena_printf(c->arena, "pubsub#%s", name), 0);
	return mk_arena_strndup(c->arena, v.p != NULL ? v.p : "", v.n);
}

static int list_node(struct call *c, const struct node *n, void *cmd)
{
	mk_cmd_row(cmd);
	mk_cmd_str(cmd, "node", n->name);
	mk_cmd_str(cmd, "access_model", value_of(c, &n->config, "access_model"));
	mk_cmd_int(cmd, "items", n->items);
	return 0;
}

static int run_list(struct mk_inst *i, struct mk_cmd *cmd, struct mk_store *st)
{
	struct call c;
	int err = begin(i, cmd, st, &c);

	return err < 0 ? err : tell(cmd, &c, nodes_each(&c, NULL, NULL, NULL, list_node, cmd));
}

static int run_show(struct mk_inst *i, struct mk_cmd *cmd, struct mk_store *st)
{
	struct mk_elem *x;
	struct node n;
	struct call c;
	int err = begin(i, cmd, st, &c);

	if (err < 0)
		return err;
	err = node_find(&c, mk_cmd_arg(cmd, "node"), &n);
	if (err < 0)
		return tell(cmd, &c, err);
	x = mk_elem_new(c.arena, "x", MK_NS_FORM);
	config_fields(x, &n.config, false);
	for (const struct mk_elem *f = mk_elem_first(x); f != NULL; f = mk_elem_next(f))
		for (const struct mk_elem *v = mk_elem_first(f); v != NULL; v = mk_elem_next(v)) {
			struct mk_str value = mk_elem_text(v);
			mk_cmd_row(cmd);
			mk_cmd_str(cmd, "option", mk_elem_attr(f, "var") + sizeof "pubsub#" - 1);
			mk_cmd_str(cmd, "value", mk_arena_strndup(c.arena, value.p != NULL ? value.p : "",
				value.n));
		}
	return 0;
}

static bool is_option(struct mk_arena *a, const char *name)
{
	const struct mk_str value = MK_STR("");
	struct config scratch;

	config_init(&scratch, false);
	return config_set(&scratch, a, mk_strz(name), &value, 1) != -MK_ENOENT;
}

static int run_set(struct mk_inst *i, struct mk_cmd *cmd, struct mk_store *st)
{
	const char *name = mk_cmd_arg(cmd, "option");
	size_t prefix = strstr(name, "pubsub#") == name ? strlen("pubsub#") : 0;
	const struct mk_pubsub_option option = { name + prefix, mk_cmd_arg(cmd, "value") };
	const struct wish w = { .options = &option, .n = 1 };
	struct call c;
	int err = begin(i, cmd, st, &c);

	if (err == 0 && !is_option(c.arena, option.name))
		return mk_cmd_fail(cmd, -MK_EINVAL, "a node has no option '%s'; 'pubsub show' lists them",
			name);
	return err < 0 ? err : tell(cmd, &c, node_configure(&c, mk_cmd_arg(cmd, "node"), &w));
}

static int run_delete(struct mk_inst *i, struct mk_cmd *cmd, struct mk_store *st)
{
	struct node n;
	struct call c;
	int err = begin(i, cmd, st, &c);

	if (err == 0 && mk_cmd_flag(cmd, "dry-run")) {
		if ((err = node_find(&c, mk_cmd_arg(cmd, "node"), &n)) == 0)
			mk_cmd_int(cmd, "items", n.items);
		return tell(cmd, &c, err);
	}
	return err < 0 ? err : tell(cmd, &c, node_delete(&c, mk_cmd_arg(cmd, "node"), NULL));
}

#define ADDRESS { "address", MK_ARG_JID, false, "an account, or a service such as pubsub.example.org" }
#define NODE { "node", MK_ARG_TEXT, false, "the name of the node" }
static const struct mk_arg at_address[] = { ADDRESS, { 0 } };
static const struct mk_arg at_node[] = { ADDRESS, NODE, { 0 } };
static const struct mk_arg for_delete[] = { ADDRESS, NODE,
	{ "dry-run", MK_ARG_FLAG, true, "only count its items" }, { 0 } };
static const struct mk_arg for_set[] = { ADDRESS, NODE,
	{ "option", MK_ARG_TEXT, false, "as 'pubsub show' names it" },
	{ "value", MK_ARG_TEXT, false, "its new value" }, { 0 } };
static const struct mk_command list = { .size = sizeof list, .name = "pubsub list",
	.rest = "GET /pubsub/{address}/nodes", .who = MK_CMD_FOR_DOMAIN,
	.doc = "Nodes of an account, or of a service.", .args = at_address, .run = run_list,
	.result = "[node, access_model, items:int]" };
static const struct mk_command show = { .size = sizeof show, .name = "pubsub show",
	.rest = "GET /pubsub/{address}/options", .who = MK_CMD_FOR_DOMAIN,
	.doc = "Configuration of a node.", .args = at_node, .run = run_show, .result = "[option, value]" };
static const struct mk_command set = { .size = sizeof set, .name = "pubsub set",
	.rest = "PATCH /pubsub/{address}/options", .who = MK_CMD_FOR_DOMAIN,
	.doc = "Changes an option of a node: 'pubsub set alice@example.org urn:xmpp:omemo:2:devices "
		"access_model open' lets everybody read Alice's keys.",
	.args = for_set, .run = run_set };
static const struct mk_command delete = { .size = sizeof delete, .name = "pubsub delete",
	.rest = "DELETE /pubsub/{address}/nodes", .who = MK_CMD_FOR_DOMAIN,
	.doc = "Deletes a node and its items.", .args = for_delete, .run = run_delete,
	.result = "items:int" };
const struct mk_command *const pubsub_commands[] = { &list, &show, &set, &delete, NULL };
