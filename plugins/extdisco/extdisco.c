/*
 * extdisco - External Service Discovery (XEP-0215): where clients find STUN, TURN and other servers
 *
 * What the settings name is told to the users of this server, with credentials that end after a while
 * if the TURN server shares a secret with this one. A client that has asked is told what a reload
 * changes: a slot of its session knows the types that it asked for.
 */
#include <meerkat/auth.h>
#include <meerkat/buf.h>
#include <meerkat/plugin.h>
#include <meerkat/rights.h>
#include <meerkat/workaround.h>
#include <strings.h>

#include "../lib/text/text.h"
#include "service.h"

#define NS   "urn:xmpp:extdisco:2"
#define NS_1 "urn:xmpp:extdisco:1"     /* the same, as older clients ask    */

static struct mk_workaround wa_addresses = MK_WORKAROUND("extdisco.addresses", MK_WEAKENS,
	"A TURN user name contains the user's address instead of a pseudonym, so the TURN server learns "
	"it.");
static struct mk_workaround wa_unknown_type = MK_WORKAROUND("extdisco.unknown-type", 0,
	"A request for an unknown type of service gets `item-not-found`.");
static struct mk_workaround *const workarounds[] = { &wa_addresses, &wa_unknown_type, NULL };

static const struct mk_conf_item service_items[] = {
	MK_CONF_FIELD(struct service, type, const char *, MK_CONF_STRING, MK_CONF_RELOAD | MK_CONF_REQUIRED,
		NULL, NULL, "What it is: stun, turn, stuns, turns, ftp ..."),
	MK_CONF_FIELD(struct service, host, const char *, MK_CONF_STRING, MK_CONF_RELOAD | MK_CONF_REQUIRED,
		NULL, MK_SYNTAX_HOST, "Its name in DNS, or its address."),
	MK_CONF_I(struct service, port, "0", "0..65535", "Its port. 0: the usual one."),
	MK_CONF_FIELD(struct service, transport, const char *, MK_CONF_STRING, MK_CONF_RELOAD, NULL,
		"udp|tcp", "udp or tcp."),
	MK_CONF_STR(struct service, name, NULL, "What people call it."),
	MK_CONF_FIELD(struct service, secret, const char *, MK_CONF_SECRET, MK_CONF_RELOAD, NULL, NULL,
		"What the TURN server has as static-auth-secret. Each user gets credentials of his own "
		"then."),
	MK_CONF_STR(struct service, username, NULL, "A name that all users get."),
	MK_CONF_FIELD(struct service, password, const char *, MK_CONF_SECRET, MK_CONF_RELOAD, NULL, NULL,
		"The password for that name."),
	MK_CONF_LST(struct service, relay_addresses, NULL, NULL,
		"Addresses or networks at which 'meerkatctl check' accepts a relay, besides those of host."),
	{ 0 }
};
static const struct mk_conf_schema service_schema = MK_CONF_SCHEMA(struct service, service_items);
static const struct mk_conf_item items[] = {
	MK_CONF_ENTRIES(struct extdisco_conf, services, &service_schema,
		"The services, by names that nobody else sees."),
	MK_CONF_MS(struct extdisco_conf, valid, "12h", "1m..30d",
		"How long credentials that are made by a secret are valid."),
	{ 0 }
};
static const struct mk_conf_schema schema = MK_CONF_SCHEMA(struct extdisco_conf, items);

enum { ASKED, PUSHED };
static const struct mk_metric m_asked = { sizeof m_asked, MK_COUNTER, "requests_total",
	"Requests for services or credentials." };
static const struct mk_metric m_pushed = { sizeof m_pushed, MK_COUNTER, "pushed_total",
	"Clients that were told of a change." };
static const struct mk_metric *const metrics[] = { [ASKED] = &m_asked, [PUSHED] = &m_pushed, NULL };

/* The service types that a client has asked for; "" means all. */
#define TYPES 8
struct asked { uint32_t n; char *type[TYPES]; };
static uint32_t asked_slot;

/* ---- one service ------------------------------------------------------------------------ */

/* A stable pseudonym, so that the TURN server's per-user limits work without identifying the user. */
static const char *pseudonym(struct mk_arena *a, const struct mk_jid *user)
{
	struct mk_str bare = mk_jid_bare(user);
	uint8_t key[32], mac[64];
	char hex[17];

	/* A TURN server that was set up for MongooseIM may have limits by address. */
	if (mk_domain_workaround(user, &wa_addresses))
		return mk_arena_strndup(a, bare.p, bare.n);
	mk_server_key("extdisco", key);
	mk_hmac(MK_SHA256, key, sizeof key, bare.p, bare.n, mac);
	return mk_arena_strndup(a, hex, mk_hex_encode(hex, mac, 8));
}

static struct mk_elem *describe(struct mk_arena *a, struct mk_elem *parent, const struct service *s,
	const struct mk_jid *user, int64_t valid_ms, const char *action)
{
	struct mk_elem *e = mk_elem_add(parent, "service", NULL);
	const char *username = s->username, *password = s->password;

	mk_elem_set(e, "action", action);
	mk_elem_set(e, "type", s->type);
	mk_elem_set(e, "host", s->host);
	if (s->port != 0)
		mk_elem_set_int(e, "port", s->port);
	mk_elem_set(e, "transport", s->transport);
	if (mk_streq(action, "delete"))
		return e;
	mk_elem_set(e, "name", s->name);
	if (s->secret != NULL) {
		int64_t until = (mk_wall_ms() + valid_ms) / 1000;
		char stamp[32];
		service_credentials(a, s->secret, s->username != NULL ? s->username : pseudonym(a, user),
			until, &username, &password);
		mk_time_format(stamp, until * 1000);
		mk_elem_set(e, "expires", stamp);
	}
	if (username != NULL)
		mk_elem_set(e, "restricted", "1");
	mk_elem_set(e, "username", username);
	mk_elem_set(e, "password", password);
	return e;
}

/* ---- requests ------------------------------------------------------------------------------ */

static void remember(struct mk_session *s, const char *type)
{
	struct asked *asked = mk_session_slot(s, asked_slot);

	for (uint32_t n = 0; n < asked->n; n++)
		if (strcmp(asked->type[n], type) == 0)
			return;
	if (asked->n < TYPES && strlen(type) < 64)
		asked->type[asked->n++] = mk_strdup(type);
}

static void asked_fini(void *data)
{
	struct asked *asked = data;

	while (asked->n > 0)
		mk_free(asked->type[--asked->n]);
}

/* Only local accounts get credentials. */
static bool may(struct mk_inst *i, struct mk_iq_req *r)
{
	mk_metric_add(i, ASKED, 1);
	if (mk_jid_local(mk_iq_from(r)).n != 0 && mk_domain_type(mk_iq_from(r)) != NULL)
		return true;
	mk_iq_error(r, MK_ERR_FORBIDDEN, NULL);
	return false;
}

static enum mk_verdict on_services(struct mk_inst *i, struct mk_iq_req *r)
{
	const struct extdisco_conf *c = mk_inst_conf(i);
	const char *type = mk_elem_attr(mk_iq_payload(r), "type");
	struct mk_elem *all;

	if (!may(i, r))
		return MK_DONE;
	all = mk_elem_new(mk_iq_arena(r), "services", mk_elem_xmlns(mk_iq_payload(r)));
	mk_elem_set(all, "type", type);
	for (uint32_t n = 0; n < c->services.n; n++) {
		const struct service *s = c->services.v[n].values;
		if (type == NULL || strcmp(type, s->type) == 0)
			describe(mk_iq_arena(r), all, s, mk_iq_from(r), c->valid, NULL);
	}
	/* MongooseIM refuses a type that it has never heard of. */
	if (type != NULL && mk_elem_first(all) == NULL && mk_workaround(i, &wa_unknown_type) &&
	    strncmp(type, "stun", 4) != 0 && strncmp(type, "turn", 4) != 0) {
		mk_iq_error(r, MK_ERR_ITEM_NOT_FOUND, NULL);
		return MK_DONE;
	}
	if (mk_iq_session(r) != NULL && mk_elem_is(all, NULL, NS))
		remember(mk_iq_session(r), type != NULL ? type : "");
	mk_iq_result(r, all);
	return MK_DONE;
}

/* 3.3 */
static enum mk_verdict on_credentials(struct mk_inst *i, struct mk_iq_req *r)
{
	const struct extdisco_conf *c = mk_inst_conf(i);
	const struct mk_elem *wanted = mk_elem_child(mk_iq_payload(r), "service", NULL);
	const char *type = wanted != NULL ? mk_elem_attr(wanted, "type") : NULL;
	const char *host = wanted != NULL ? mk_elem_attr(wanted, "host") : NULL;
	const char *port = wanted != NULL ? mk_elem_attr(wanted, "port") : NULL;
	struct mk_elem *all;
	int64_t number = 0;
	bool found = false;

	if (!may(i, r))
		return MK_DONE;
	if (type == NULL || host == NULL ||
	    (port != NULL && mk_parse_int(mk_strz(port), 0, 65535, &number) < 0)) {
		mk_iq_error(r, MK_ERR_BAD_REQUEST, "host and type of a service are required");
		return MK_DONE;
	}
	all = mk_elem_new(mk_iq_arena(r), "credentials", mk_elem_xmlns(mk_iq_payload(r)));
	for (uint32_t n = 0; n < c->services.n; n++) {
		const struct service *s = c->services.v[n].values;
		if (strcmp(s->type, type) != 0 || strcasecmp(s->host, host) != 0 ||
		    (number != 0 && s->port != number) || (s->secret == NULL && s->username == NULL))
			continue;
		describe(mk_iq_arena(r), all, s, mk_iq_from(r), c->valid, NULL);
		found = true;
	}
	if (found)
		mk_iq_result(r, all);
	else
		mk_iq_error(r, MK_ERR_ITEM_NOT_FOUND, NULL);
	return MK_DONE;
}

/* ---- for programs that tell clients themselves -------------------------------------------------- */

static int run_list(struct mk_inst *i, struct mk_cmd *c, struct mk_store *st)
{
	const struct extdisco_conf *conf = mk_inst_conf(i);
	const struct mk_jid *whose = mk_cmd_arg_jid(c, "address");
	const char *type = mk_cmd_arg(c, "type");
	struct mk_arena *a = mk_store_arena(st);

	if (mk_domain_type(whose) == NULL)
		return mk_cmd_fail(c, -MK_ENOENT, "this server does not serve %s", mk_jid_full(whose));
	for (uint32_t n = 0; n < conf->services.n; n++) {
		const struct service *s = conf->services.v[n].values;
		const struct mk_elem *e;

		if (type != NULL && strcmp(type, s->type) != 0)
			continue;
		e = describe(a, mk_elem_new(a, "services", NS), s, whose, conf->valid, NULL);
		mk_cmd_row(c);
		mk_cmd_str(c, "type", s->type);
		mk_cmd_str(c, "host", s->host);
		mk_cmd_int(c, "port", s->port);
		mk_cmd_str(c, "transport", s->transport);
		mk_cmd_str(c, "username", mk_elem_attr(e, "username"));
		mk_cmd_secret(c, "password", mk_elem_attr(e, "password"));
		mk_cmd_int(c, "valid_s", s->secret != NULL ? conf->valid / 1000 : 0);
		mk_cmd_str(c, "expires", mk_elem_attr(e, "expires"));
	}
	return 0;
}

static const struct mk_arg list_args[] = {
	{ "address", MK_ARG_JID, false, "an account, or a domain: whose credentials these are" },
	{ "type", MK_ARG_TEXT, true, "only services of this type: stun, turn ..." }, { 0 } };
static const struct mk_command command_list = { .size = sizeof command_list, .name = "extdisco list",
	.rest = "GET /services", .who = MK_CMD_FOR_DOMAIN | MK_CMD_FOR_ACCOUNT,
	.doc = "Lists the STUN, TURN and other servers, with credentials that end after a while.",
	.args = list_args, .run = run_list,
	.result = "[type, host, port:int, transport, username, password, valid_s:int, expires]" };
static const struct mk_command *const extdisco_commands[] = { &command_list, NULL };

/* ---- changes -------------------------------------------------------------------------------- */

/* The services changed by a reload; kept while clients are being notified. */
struct changes {
	struct mk_arena *arena;
	uint32_t n;
	struct change { const char *action; struct service service; } *v;
};

static void changes_free(void *data)
{
	struct changes *x = data;

	mk_arena_free(&x->arena);              /* x is in it                        */
}

static void note(struct changes *x, const char *action, const struct service *s)
{
	struct mk_arena *a = x->arena;

	x->v[x->n++] = (struct change){ action,
		{ copy_or_null(a, s->type), copy_or_null(a, s->host), copy_or_null(a, s->transport),
		copy_or_null(a, s->name), s->port, copy_or_null(a, s->username), copy_or_null(a, s->password),
		copy_or_null(a, s->secret),
		{ 0 } } };
}

static const struct service *find(const struct mk_conf_map *all, const struct service *s)
{
	for (uint32_t n = 0; n < all->n; n++)
		if (service_is_same(all->v[n].values, s))
			return all->v[n].values;
	return NULL;
}

static struct changes *compare(const struct mk_conf_map *old, const struct mk_conf_map *new)
{
	struct mk_arena *a = mk_arena_new();
	struct changes *x = mk_arena_alloc(a, sizeof *x);

	x->arena = a;
	x->v = mk_arena_alloc(a, ((size_t)old->n + new->n + 1) * sizeof *x->v);
	for (uint32_t n = 0; n < old->n; n++)
		if (find(new, old->v[n].values) == NULL)
			note(x, "delete", old->v[n].values);
	for (uint32_t n = 0; n < new->n; n++) {
		const struct service *was = find(old, new->v[n].values);
		if (was == NULL || !service_is_equal(was, new->v[n].values))
			note(x, was == NULL ? "add" : "modify", new->v[n].values);
	}
	return x;
}

/* 3.2: an IQ that changes what the client knows; its answer is of no interest. */
static void tell(struct mk_inst *i, struct mk_session *s, const struct changes *x, const char *type)
{
	const struct extdisco_conf *c = mk_inst_conf(i);
	struct mk_jid *domain = mk_jid_to_domain(mk_session_jid(s));
	struct mk_stanza *iq = mk_stanza_new(MK_IQ, "set", domain, mk_session_jid(s));
	struct mk_elem *all = mk_elem_add(mk_stanza_root(iq), "services", NS);
	char id[32];

	mk_token(id, sizeof id, 16);
	mk_stanza_set_id(iq, id);
	if (*type != '\0')
		mk_elem_set(all, "type", type);
	for (uint32_t n = 0; n < x->n; n++)
		if (*type == '\0' || strcmp(type, x->v[n].service.type) == 0)
			describe(mk_stanza_arena(iq), all, &x->v[n].service, mk_session_jid(s), c->valid,
				x->v[n].action);
	if (mk_elem_first(all) != NULL) {
		mk_session_send(s, iq);
		mk_metric_add(i, PUSHED, 1);
	}
	mk_stanza_unref(&iq);
	mk_jid_unref(&domain);
}

static void tell_session(struct mk_inst *i, struct mk_session *s, void *data)
{
	const struct asked *asked = mk_session_slot_peek(s, asked_slot);
	const char *type = mk_domain_type(mk_session_jid(s));

	if (asked == NULL || !mk_streq(type, mk_inst_type(i)))
		return;
	for (uint32_t n = 0; n < asked->n; n++)
		tell(i, s, data, asked->type[n]);
}

static void tell_all(struct mk_inst *i, struct mk_entity *, const struct mk_jid *, void *data)
{
	mk_sessions_visit(i, tell_session, data, changes_free);
}

static int reload(struct mk_inst *i, const void *conf, struct mk_diag *)
{
	const struct extdisco_conf *old = mk_inst_conf(i), *new = conf;
	struct changes *x = compare(&old->services, &new->services);
	struct mk_jid *any;

	/* Sessions must be visited from a worker; any will do. */
	if (x->n != 0 && mk_jid_parsez("extdisco", &any) == 0) {
		mk_entity_post(i, any, tell_all, x, changes_free);
		mk_jid_unref(&any);
	} else {
		changes_free(x);
	}
	return 0;
}

/* ---- the plugin ------------------------------------------------------------------------------- */

static int asked_pack(struct mk_inst *, const struct mk_entity *, const struct mk_session *,
	const void *data, struct mk_pack *p)
{
	const struct asked *asked = data;

	mk_pack_int(p, asked->n);
	for (uint32_t n = 0; n < asked->n; n++)
		mk_pack_str(p, mk_strz(asked->type[n]));
	return 0;
}

static int asked_unpack(struct mk_inst *, struct mk_entity *, struct mk_session *, void *data,
	struct mk_unpack *u, uint32_t)
{
	struct asked *asked = data;

	for (uint32_t n = mk_unpack_count(u); n > 0 && mk_unpack_ok(u) && asked->n < TYPES; n--) {
		struct mk_str type = mk_unpack_str(u);
		if (type.p != NULL)
			asked->type[asked->n++] = mk_strndup(type.p, type.n);
	}
	return 0;
}

static int check(const struct mk_conf_view *v, struct mk_diag *d)
{
	const struct extdisco_conf *c = mk_conf_view_values(v);
	int r = 0;

	for (uint32_t n = 0; n < c->services.n; n++) {
		const struct service *s = c->services.v[n].values;
		if ((s->password != NULL && (s->username == NULL || s->secret != NULL)) ||
		    (s->username != NULL && s->password == NULL && s->secret == NULL)) {
			mk_conf_refuse(v, d, "services", "%s: either a secret, or username and password",
				c->services.v[n].name);
			r = -MK_EINVAL;
		}
		for (uint32_t k = 0; k < s->relay_addresses.n; k++)
			if (!mk_conf_is_network(s->relay_addresses.v[k])) {
				mk_conf_refuse(v, d, "services", "%s: relay_addresses takes IP addresses and "
					"networks, not '%s'", c->services.v[n].name, s->relay_addresses.v[k]);
				r = -MK_EINVAL;
			}
	}
	return r;
}

static int load(struct mk_module *m)
{
	const struct mk_slot slot = { .size = sizeof slot, .scope = MK_SLOT_SESSION,
		.bytes = sizeof(struct asked), .fini = asked_fini, .name = "asked", .version = 1,
		.pack = asked_pack, .unpack = asked_unpack };

	return mk_slot_register(m, &slot, &asked_slot);
}

static int start(struct mk_inst *i)
{
	static const char *const namespaces[] = { NS, NS_1 };
	int r = mk_disco_feature(i, MK_DISCO_HOST, NS);

	for (size_t n = 0; r >= 0 && n < sizeof namespaces / sizeof *namespaces; n++) {
		const struct mk_iq services = { sizeof services, MK_IQ_GET | MK_IQ_HOST, namespaces[n],
			"services", on_services, NULL };
		const struct mk_iq credentials = { sizeof credentials, MK_IQ_GET | MK_IQ_HOST, namespaces[n],
			"credentials", on_credentials, NULL };
		if ((r = mk_iq_handle(i, &services)) >= 0)
			r = mk_iq_handle(i, &credentials);
	}
	return r < 0 ? r : 0;
}

MK_PLUGIN(extdisco, "extdisco", .flags = MK_PLUGIN_PER_TYPE, .version = "1.0", .license = "BSD-2-Clause",
	.summary = "Where clients find STUN, TURN and other servers (XEP-0215).", .conf = &schema,
	.workarounds = workarounds,
	.metrics = metrics, .commands = extdisco_commands, .check = check, .load = load,
	.start = start, .reload = reload, .checks = &extdisco_checks)
