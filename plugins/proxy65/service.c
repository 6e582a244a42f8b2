/*
 * proxy65/service.c - the proxy's XMPP address: discovery (XEP-0065 4) and activation (6.3.5)
 *
 * Requests run at the sender's home. Clients remember the proxy's network address, and accounts move, so an
 * activation goes to all nodes. If two of them have one connection each, it goes to those two again, each
 * time with the name of the other.
 */
#include "proxy65.h"

#include <meerkat/buf.h>

#include "../lib/cluster-nodes/cluster_nodes.h"
#include "../lib/json-members/json_members.h"

#define NS       "http://jabber.org/protocol/bytestreams"
#define NS_INFO  "http://jabber.org/protocol/disco#info"
#define NS_ITEMS "http://jabber.org/protocol/disco#items"
#define NAME     "File transfer proxy"
#define ACTIVATE "activate"            /* between nodes: {"hash", "requester", "target", "node"} */

enum { ANSWER_MS = 5000 };

static bool is_covered(const char *entry, const struct mk_jid *user)
{
	struct mk_jid *j = NULL;
	bool is = mk_jid_parsez(entry, &j) == 0 &&
		(mk_jid_bare_eq(j, user) || mk_str_eq(mk_jid_bare(j), mk_jid_domain(user)));

	mk_jid_unref(&j);
	return is;
}

bool service_allows(const struct mk_inst *i, const struct mk_jid *requester)
{
	const struct proxy_conf *c = mk_inst_conf(i);
	bool is_local = mk_domain_type(requester) != NULL;

	if (is_local && !mk_account_is_active(requester))
		return false;
	for (uint32_t k = 0; k < c->allow.n; k++)
		if (is_covered(c->allow.v[k], requester))
			return true;
	return is_local && c->allow.n == 0;
}

static enum mk_verdict refuse(struct mk_iq_req *q, uint16_t error, const char *text)
{
	mk_iq_error(q, error, text);
	return MK_DONE;
}

/* ---- discovery --------------------------------------------------------------------------- */

/* 0: there is none to announce. */
static int64_t public_port(const struct mk_inst *i)
{
	const struct proxy_conf *c = mk_inst_conf(i);

	return c->port != 0 ? c->port : mk_transport_port(i);
}

static void add_item(struct mk_inst *i, const struct mk_jid *about, const char *node,
	const struct mk_jid *, struct mk_elem *query)
{
	const struct proxy_conf *c = mk_inst_conf(i);
	struct mk_jid *service;
	struct mk_elem *item;

	if (node != NULL || public_port(i) == 0 ||
	    mk_claim_address(c->host, mk_jid_domain(about), &service) < 0)
		return;
	item = mk_elem_add(query, "item", NULL);
	mk_elem_set(item, "jid", mk_jid_full(service));
	mk_elem_set(item, "name", NAME);
	mk_jid_unref(&service);
}

static enum mk_verdict on_disco(struct mk_inst *, struct mk_iq_req *q)
{
	static const char *const features[] = { NS, NS_INFO, NS_ITEMS };
	struct mk_elem *query = mk_elem_new(mk_iq_arena(q), "query", mk_elem_xmlns(mk_iq_payload(q)));

	if (mk_elem_attr(mk_iq_payload(q), "node") != NULL)
		return refuse(q, MK_ERR_ITEM_NOT_FOUND, NULL);
	if (mk_elem_is(query, NULL, NS_INFO)) {
		struct mk_elem *identity = mk_elem_add(query, "identity", NULL);

		mk_elem_set(identity, "category", "proxy");
		mk_elem_set(identity, "type", "bytestreams");
		mk_elem_set(identity, "name", NAME);
		for (size_t k = 0; k < sizeof features / sizeof *features; k++)
			mk_elem_set(mk_elem_add(query, "feature", NULL), "var", features[k]);
	}
	mk_iq_result(q, query);
	return MK_DONE;
}

static enum mk_verdict send_address(struct mk_inst *i, struct mk_iq_req *q)
{
	const struct proxy_conf *c = mk_inst_conf(i);
	struct mk_elem *query = mk_elem_new(mk_iq_arena(q), "query", NS);
	struct mk_elem *host = mk_elem_add(query, "streamhost", NULL);
	int64_t port = public_port(i);
	char name[254];

	if (port == 0 || (c->address == NULL && mk_domain_ascii(mk_claim_domain(mk_iq_to(q)), name) < 0))
		return refuse(q, MK_ERR_NOT_ALLOWED, "The proxy has no network address.");
	mk_elem_set(host, "jid", mk_jid_full(mk_iq_to(q)));
	mk_elem_set(host, "host", c->address != NULL ? c->address : name);
	mk_elem_set_int(host, "port", port);
	mk_iq_result(q, query);
	return MK_DONE;
}

/* ---- activation -------------------------------------------------------------------------- */

/* In the arena of its request. */
struct activation {
	struct mk_iq_req *request;
	char hash[SOCKS5_HASH + 1];
	const char *target;
	int nodes[2];                  /* if two nodes have one connection each */
	int bridged;                   /* how many of them have started the transfer */
};

static void on_activate(struct mk_inst *i, const struct mk_cluster_msg *m, struct mk_entity *,
	struct mk_cluster_question *q)
{
	struct mk_jid *requester = NULL, *target = NULL;
	struct mk_json *o = NULL;
	const char *hash = "", *other = "";

	if (q == NULL)
		return;
	if (mk_json_read(m->bytes, NULL, &o) == 0) {
		hash = json_text_at(o, "hash");
		other = json_text_at(o, "node");
	}
	const int node = *other != '\0' ? other_node_named(other) : MK_CLUSTER_NONE;

	if (strlen(hash) != SOCKS5_HASH ||
	    mk_jid_parsez(json_text_at(o, "requester"), &requester) < 0 ||
	    mk_jid_parsez(json_text_at(o, "target"), &target) < 0)
		mk_cluster_answer(&q, -MK_EINVAL, MK_STR_NONE);
	else if (*other != '\0' && node == MK_CLUSTER_NONE)
		mk_cluster_answer(&q, -MK_ECLOSED, MK_STR_NONE);
	else
		relay_activate(i, hash, requester, target, node, q);
	mk_jid_unref(&requester);
	mk_jid_unref(&target);
	mk_json_free(&o);
}

/* other_node: as for relay_activate. */
static void ask(struct mk_inst *i, struct activation *a, int node, int other_node,
	void (*done)(struct mk_inst *i, const struct mk_cluster_reply *replies, size_t n, void *data))
{
	struct mk_cluster_msg m = { .size = sizeof m, .version = 1, .name = ACTIVATE, .node = node };
	struct mk_json *o = mk_json_object();
	char name[MK_CLUSTER_NAME];

	json_put_text(o, "hash", a->hash);
	json_put_text(o, "requester", mk_jid_full(mk_iq_from(a->request)));
	json_put_text(o, "target", a->target);
	if (other_node != MK_CLUSTER_NONE) {
		mk_cluster_name(other_node, name);
		json_put_text(o, "node", name);
	}
	m.bytes = json_finish(mk_iq_arena(a->request), &o);
	mk_cluster_ask(i, &m, ANSWER_MS, done, a);
}

static size_t count(const struct mk_cluster_reply *replies, size_t n, int err)
{
	size_t found = 0;

	for (size_t k = 0; k < n; k++)
		found += replies[k].err == err;
	return found;
}

static void answer(struct mk_iq_req *q, const struct mk_cluster_reply *replies, size_t n)
{
	if (count(replies, n, 0) != 0)
		mk_iq_result(q, NULL);
	else if (count(replies, n, -MK_EEXIST) != 0)
		refuse(q, MK_ERR_CONFLICT, "The bytestream is already active.");
	else if (count(replies, n, -MK_EAGAIN) > 2)
		refuse(q, MK_ERR_NOT_ALLOWED, "More than two parties are connected.");
	else if (count(replies, n, -MK_EAGAIN) != 0)
		refuse(q, MK_ERR_NOT_ALLOWED, "Only one party is connected.");
	else if (count(replies, n, -MK_ELIMIT) != 0)
		refuse(q, MK_ERR_RESOURCE_CONSTRAINT, "Too many transfers are running.");
	else if (count(replies, n, -MK_EPERM) != 0)
		refuse(q, MK_ERR_FORBIDDEN, NULL);
	else if (count(replies, n, -MK_ENOENT) == n)
		refuse(q, MK_ERR_ITEM_NOT_FOUND, "No connection matches this stream ID and these addresses.");
	else
		refuse(q, MK_ERR_INTERNAL_SERVER_ERROR, "A node of the server does not answer.");
}

/* A node of an older version ignores "node", and answers again that it has only one connection. */
static void on_bridged(struct mk_inst *i, const struct mk_cluster_reply *replies, size_t n, void *data)
{
	struct activation *a = data;

	if (replies == NULL)
		return;
	if (count(replies, n, 0) == 0 && a->bridged == 1)
		bridge_send_end(i, a->nodes[0], a->hash);
	if (count(replies, n, 0) != 0 && ++a->bridged == 1)
		ask(i, a, a->nodes[1], a->nodes[0], on_bridged);
	else
		answer(a->request, replies, n);
}

static void on_replies(struct mk_inst *i, const struct mk_cluster_reply *replies, size_t n, void *data)
{
	struct activation *a = data;

	if (replies == NULL)           /* the core answers the request          */
		return;
	if (count(replies, n, -MK_EAGAIN) != 2 || count(replies, n, 0) + count(replies, n, -MK_EEXIST) != 0) {
		answer(a->request, replies, n);
		return;
	}
	for (size_t k = 0, found = 0; k < n; k++)
		if (replies[k].err == -MK_EAGAIN)
			a->nodes[found++] = replies[k].node;
	ask(i, a, a->nodes[0], a->nodes[1], on_bridged);
}

static enum mk_verdict request_activation(struct mk_inst *i, struct mk_iq_req *q)
{
	const struct mk_elem *query = mk_iq_payload(q);
	const char *sid = mk_elem_attr(query, "sid"), *input;
	uint8_t digest[SOCKS5_HASH / 2];
	struct activation *a;
	struct mk_jid *target;

	if (sid == NULL || mk_jid_parse(mk_elem_child_text(query, "activate", NS), &target) < 0)
		return refuse(q, MK_ERR_BAD_REQUEST, "An activation needs 'sid' and the target's address.");
	a = mk_arena_alloc(mk_iq_arena(q), sizeof *a);
	*a = (struct activation){ .request = q,
		.target = mk_arena_strdup(mk_iq_arena(q), mk_jid_full(target)) };
	mk_jid_unref(&target);
	input = mk_arena_printf(mk_iq_arena(q), "%s%s%s", sid, mk_jid_full(mk_iq_from(q)), a->target);
	mk_hash_digest(MK_SHA1, input, strlen(input), digest);
	mk_hex_encode(a->hash, digest, sizeof digest);
	ask(i, a, MK_CLUSTER_ALL, MK_CLUSTER_NONE, on_replies);
	return MK_DONE;
}

static enum mk_verdict on_query(struct mk_inst *i, struct mk_iq_req *q)
{
	if (!service_allows(i, mk_iq_from(q)))
		return refuse(q, MK_ERR_FORBIDDEN, "You may not use this proxy.");
	return mk_iq_is_set(q) ? request_activation(i, q) : send_address(i, q);
}

static enum mk_verdict on_other_stanza(struct mk_inst *, struct mk_ev_stanza *)
{
	return MK_NEXT;
}

int service_start(struct mk_inst *i)
{
	enum { GET = MK_IQ_SERVICE | MK_IQ_GET | MK_IQ_UNORDERED };
	static const struct mk_iq iqs[] = {
		{ sizeof *iqs, GET | MK_IQ_SET, NS, "query", on_query, NULL },
		{ sizeof *iqs, GET, NS_INFO, "query", on_disco, NULL },
		{ sizeof *iqs, GET, NS_ITEMS, "query", on_disco, NULL },
	};
	const struct proxy_conf *c = mk_inst_conf(i);
	/* A claim with a name would be listed without a listener, too. */
	const struct mk_claim claim = { .size = sizeof claim, .host = c->host, .stanza = on_other_stanza };
	int r = mk_claim_add(i, &claim);

	for (size_t k = 0; r == 0 && k < sizeof iqs / sizeof *iqs; k++)
		r = mk_iq_handle(i, &iqs[k]);
	if (r == 0)
		r = mk_disco_extend(i, MK_DISCO_HOST, true, add_item);
	return r < 0 ? r : mk_cluster_handle(i, ACTIVATE, 1, on_activate);
}
