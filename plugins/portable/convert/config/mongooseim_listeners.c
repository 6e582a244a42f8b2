/*
 * config/mongooseim_listeners.c - the section `listen` of a mongooseim.toml
 */
#include "mongooseim.h"
#include "base/ban.h"

bool mongooseim_verifies(struct node *tls, bool absent)
{
	const char *mode = text(get(tls, "verify_mode"));

	/* Older versions switch it on by verify_peer. */
	return flag(get(tls, "verify_peer"), mode != NULL ? !is(mode, "none") : absent, true);
}

/*
 * verify_mode is "peer" by default only in newer versions, which the file does not tell apart from older
 * ones. So without it, a file of authorities is the sign that peers are verified.
 */
static bool demands_certificate(struct node *tls)
{
	return mongooseim_verifies(tls, peek(tls, "cacertfile") != NULL) &&
	       flag(get(tls, "disconnect_on_failure"), true, true);
}

static void take_client_ca(struct node *l, struct node *tls)
{
	if (!demands_certificate(tls))
		return;
	listener_demand_certificate(l, text(get(tls, "cacertfile")));
	if (peek(l, "client_ca") == NULL)
		return;
	if (is(peek_text(peek(tls, "verify_mode")), "selfsigned_peer"))
		set(l, "unsafe_self_signed_clients", "true");
	if (!is_empty(peek(tls, "crl_files")))
		shut(l, "it had crl_files; append them to the file of `client_ca`");
}

static struct node *listener_of(struct node *root, struct node *n, const char *kind, const char *tls)
{
	struct node *shaper = get(n, get(n, "shaper_rule") != NULL ? "shaper_rule" : "shaper"), *l, *rate;
	struct node *by_rule = mongooseim_limit(root, peek_text(shaper));
	const char *all = is(text(get(n, "ip_version")), "6") ? NULL : "0.0.0.0";

	l = listener_add(kind, text(get(n, "port")), text_or(get(n, "ip_address"), all), tls);
	if (flag(get(n, "proxy_protocol"), false, true))
		listener_behind_proxy(l);
	if (is_among(kind, "c2s s2s") && flag(get(root, "general.hide_service_name"), false, true))
		set(l, "hide_service", "true");
	listener_take_stanza_size(l, get(n, "max_stanza_size"));
	take_options(l, OPTIONS(RANGE("backlog", "backlog", AS_NUMBER, 1, 65535, NULL)), n);
	rate = get(peek(peek(root, "shaper"), by_rule != NULL ? text(by_rule) : peek_text(shaper)),
		"max_rate");
	if (rate != NULL && take(shaper))
		listener_set_rate(l, number(rate), 0);
	return l;
}

static void take_access(struct node *l, struct node *setting, enum reach reach)
{
	EACH_HOST(h) {
		struct rule r = mongooseim_rule(h->source, setting, EVERYBODY);

		take_listener_access(l, h, &r, reach);
	}
}

static const char *tls_mode(struct node *tls)
{
	const char *mode = text_or(get(tls, "mode"), "starttls");

	if (tls == NULL)
		return "none";
	return is(mode, "tls") ? "direct" : is(mode, "starttls") ? "starttls-optional" : "starttls";
}

/* For a listener that also takes clients without a certificate. false: nobody logs in with one. */
static bool offer_certificate_login(struct node *l, struct node *tls)
{
	struct node *ca = peek(tls, "cacertfile");

	if (peek_text(ca) == NULL || !mongooseim_verifies(tls, true) || !is_empty(peek(tls, "crl_files")))
		return false;
	EACH_HOST(h)
		if (contains(peek(peek(h->source, "auth"), "sasl_mechanisms"), "external")) {
			set(l, "client_certificates", "true");
			set_file(plugin(h, "certificates"), "ca_file", text(ca));
			set(plugin(h, "certificates"), "additions", "false");
		}
	if (peek(l, "client_certificates") == NULL)
		return false;
	if (is(peek_text(peek(tls, "verify_mode")), "selfsigned_peer"))
		note(CLOSED, "%s: logins by a self-signed certificate, which can name anybody",
			listener_name(l));
	return true;
}

static void take_c2s(struct node *root, struct node *n)
{
	struct node *tls = get(n, "tls"), *l = listener_of(root, n, "c2s", tls_mode(tls));
	bool is_optional = !is_among(tls_mode(tls), "direct starttls");

	if (flag(get(tls, "early_data"), false, false))
		set(result.tls, "early_data", "true");
	take(get(tls, "session_tickets"));     /* its only value is Meerkat's default */
	if (is_optional)
		listener_allow_plain(l);
	/* Where TLS is optional, so is the certificate. */
	if (!is_optional && demands_certificate(tls))
		take_client_ca(l, tls);
	else if (!offer_certificate_login(l, tls) && tls != NULL && demands_certificate(tls))
		note(CHANGED, "%s: verify_mode has no effect, since TLS is optional there", listener_name(l));
	if (peek(n, "allowed_auth_methods") != NULL)
		shut(l, "allowed_auth_methods; Meerkat has the same sources on all ports");
	take_access(l, get(n, "access"), LOCAL_USERS);
}

static void take_s2s(struct node *root, struct node *n)
{
	struct node *tls = get(n, "tls"), *s2s = plugin(NULL, "s2s");
	const char *older = text(get(root, "s2s.use_starttls")), *mode = tls_mode(tls);
	bool is_required = is_among(older, "required required_trusted") ||
		is_among(mode, "direct starttls") ||
		is_among(text(get(root, "s2s.outgoing.tls.mode")), "tls starttls_required");
	bool verifies = is(older, "required_trusted") || (is_required && demands_certificate(tls));

	listener_of(root, n, "s2s",
		is(mode, "direct") ? mode : is_required ? "starttls" : "starttls-optional");
	if (verifies)
		remove_node(peek(s2s, "require"));
	set(s2s, "require", verifies ? "certificate" : is_required ? "dialback" : "none");
	set_file(s2s, "trusted", text(get(tls, "cacertfile")));
}

static void take_component_options(struct node *l, struct node *n)
{
	plugin(NULL, "component");
	if (is_empty(peek(n, "password")))
		note(SUPPLY, "%s: `secret`, which components have to know", listener_name(l));
	else
		take_options(l, OPTIONS(OPTION("password", "secret", AS_TEXT)), n);
	take_options(l, OPTIONS(OPTION("hidden_components", "hidden", AS_FLAG),
		OPTION("check_from", "check_from", AS_FLAG)), n);
	if (is(text(get(n, "conflict_behaviour")), "kick_old"))
		set(l, "several", "replace");
}

static void take_component(struct node *root, struct node *n)
{
	struct node *tls = get(n, "tls"),
		*l = listener_of(root, n, "component", tls != NULL ? "direct" : "none");

	take_component_options(l, n);
	take_client_ca(l, tls);
	take_access(l, get(n, "access"), EVERYBODY);
}

static void take_administrator(struct node *l, struct node *handler)
{
	if (peek_text(peek(handler, "username")) != NULL && !is_empty(peek(handler, "password")))
		take_options(l, OPTIONS(OPTION("username", "admin_user", AS_TEXT),
			OPTION("password", "admin_password", AS_TEXT)), handler);
	else
		note(SUPPLY, "%s: `admin_user` and `admin_password`; Meerkat's API is never without a login",
			listener_name(l));
}

/* Meerkat has these at fixed paths. */
static void take_path(struct node *handler, const char *ours)
{
	if (is(peek_text(get(handler, "path")), ours))
		take(get(handler, "path"));
}

/* False: the listener has other ones already. */
static bool take_categories(struct node *l, struct node *handler)
{
	struct node *theirs = get(handler, "allowed_categories"), *ours = peek(l, "allowed_categories");

	if (theirs == NULL)
		return true;
	if (ours != NULL)
		return is_same(ours, theirs) && take(theirs);
	EACH_VALUE(n, theirs)
		include(child(l, "allowed_categories", LIST), text(n));
	if (handler->parent->first->next != NULL ||
	    peek(handler->parent->parent, "mongoose_admin_api") != NULL)
		note(CHANGED, "%s: allowed_categories hold for all of GraphQL and the admin REST API there",
			listener_name(l));
	return true;
}

/* Both APIs for administrators set passwords through the plugin graphql. */
static void keep_logins(void)
{
	set(plugin(NULL, "graphql"), "keep_logins", "true");
	note(CHANGED, "graphql has `keep_logins`: as in MongooseIM, a new password by its APIs ends no "
		"login; `meerkatctl account password` does");
}

static void take_graphql(struct node *l, struct node *handler)
{
	const char *schema = text(get(handler, "schema_endpoint"));

	if (!take_categories(l, handler)) {
		note(CLOSED, "%s: a handler of GraphQL, whose allowed_categories differ from another's; "
			"give it a port of its own", listener_name(l));
		return;
	}
	set(plugin(NULL, "graphql"), "refuse_duplicates", "true");
	if (!is(schema, "user"))
		keep_logins();
	listener_route(l, is(schema, "user") ? "graphql-user" : "graphql-admin");
	if (is(schema, "admin"))
		take_administrator(l, handler);
	/* The plugin admin has the passwords of domains. */
	if (is(schema, "domain_admin"))
		EACH_HOST(h)
			plugins_enable(h, "adhoc admin");
	take_path(handler, "/api/graphql");
}

/* Without the module, or the service of newer versions, the handler refuses every session. */
static void take_bosh(struct node *l, struct node *handler)
{
	listener_serve_clients(l, "bosh", text(get(handler, "path")));
	EACH_HOST(h)
		if (peek(peek(h->source, "modules"), "mod_bosh") != NULL ||
		    peek(peek(h->source, "services"), "service_bosh") != NULL)
			return;
	child(plugin(NULL, "bosh"), "host_types", LIST);
	note(CLOSED, "%s: BOSH, which had no mod_bosh or service_bosh; see its `host_types`",
		listener_name(l));
}

static void take_handler(struct node *l, const char *module, struct node *handler)
{
	if (is_among(module, "mod_bosh mongoose_bosh_handler")) {
		take_bosh(l, handler);
	} else if (is_among(module, "mod_websockets mongoose_websocket_handler")) {
		listener_serve_clients(l, "websocket", text(get(handler, "path")));
		take_options(plugin(NULL, "websocket"),
			OPTIONS(RANGE("max_stanza_size", "max_stanza", AS_NUMBER, 128, 16 << 20, "0")),
			handler);
	} else if (is(module, "mongoose_graphql_handler")) {
		take_graphql(l, handler);
	} else if (is(module, "mongoose_admin_api") && peek(handler, "handlers") == NULL) {
		plugins_enable(NULL, "graphql http-api");
		keep_logins();
		listener_route(l, "admin-rest");
		listener_route(l, "api");
		take_administrator(l, handler);
		take_path(handler, "/api");
	} else if (is(module, "mongoose_client_api") && peek(handler, "handlers") == NULL) {
		plugin(NULL, "client-api");
		listener_route(l, "client-api");
		take_path(handler, "/api");
	} else if (is(module, "mongoose_prometheus_handler")) {
		listener_route(l, "metrics");
		take_path(handler, "/metrics");
		note(CHANGED, "%s: metrics have other names, and need a password from addresses that are not "
			"`trusted`", listener_name(l));
	} else {
		return;
	}
	if (is(peek_text(get(handler, "host")), "_"))
		take(get(handler, "host"));
}

static void take_http(struct node *root, struct node *n)
{
	struct node *tls = get(n, "tls"), *l = listener_of(root, n, "http", tls != NULL ? "direct" : "none");

	EACH(module, get(n, "handlers"))
		for (struct node *handler = module->first; handler != NULL; handler = handler->next)
			take_handler(l, module->key, handler);
	take_client_ca(l, tls);
	take_options(l, OPTIONS(OPTION("general.http_server_name", "server_header", AS_TEXT)), root);
	EACH(route, tls == NULL ? peek(l, "routes") : NULL)
		if (is_among(route->text, "bosh websocket client-api graphql-user"))
			listener_allow_plain(l);
}

/* Meerkat has certificates per domain, MongooseIM per listener. */
static void take_certificate(struct node *tls)
{
	const char *certificate = peek_text(peek(tls, "certfile")), *key = peek_text(peek(tls, "keyfile"));

	EACH_HOST(h) {
		set_certificate(h, certificate, key);
		if (certificate != NULL &&
		    is(peek_text(peek(h->domain, "certificate")), file_path(certificate))) {
			take(get(tls, "certfile"));
			take(get(tls, "keyfile"));
		}
	}
}

/* Meerkat decides by host type, so <session/> is hidden only if no c2s listener has offered it. */
static void take_session_feature(struct node *listeners)
{
	bool is_offered = false, is_hidden = false;

	EACH(n, listeners) {
		bool offers = flag(get(n, "backwards_compatible_session"), true, true);

		is_offered |= offers;
		is_hidden |= !offers;
	}
	if (!is_hidden)
		return;
	note(CHANGED, "backwards_compatible_session: `legacy_session` is %s for all ports and transports",
		is_offered ? "on" : "off");
	if (!is_offered)
		EACH_HOST(h)
			set(h->type, "legacy_session", "false");
}

/* Meerkat trusts each authority of a file, whether it has signed itself or not. */
static void take_partial_chain(struct node *tls)
{
	if (!flag(get(tls, "partial_chain"), true, true))
		note(CHANGED, "partial_chain: an intermediate CA in `cacertfile` is trusted without a root");
}

/* Adds invalid_from_policy of a port or a handler to policies. */
static void add_from_policy(struct node *policies, struct node *n)
{
	include(policies, text_or(get(n, "invalid_from_policy"), "reject"));
}

/* Meerkat decides by host type. That is safe for all ports, since nobody gets to send as another. */
static void take_from_policy(struct node *listen)
{
	struct node *policies = add(NULL, NULL, LIST);

	EACH(n, get(listen, "c2s"))
		add_from_policy(policies, n);
	EACH(n, get(listen, "http"))
		EACH(module, get(n, "handlers"))
			if (is_among(module->key, "mongoose_bosh_handler mongoose_websocket_handler"))
				EACH(handler, module)
					add_from_policy(policies, handler);
	if (!contains(policies, "strip"))
		return;
	EACH_HOST(h)
		set(h->type, "invalid_from", "strip");
	if (contains(policies, "reject"))
		note(CHANGED, "invalid_from_policy: `invalid_from` is strip for all ports and transports");
}

void mongooseim_take_listeners(struct node *root)
{
	static const struct { const char *kind; void (*take)(struct node *root, struct node *n); } kinds[] = {
		{ "c2s", take_c2s }, { "s2s", take_s2s }, { "http", take_http },
		{ "component", take_component }, { "service", take_component } };

	for (size_t k = 0; k < COUNT(kinds); k++)
		EACH(n, get(get(root, "listen"), kinds[k].kind)) {
			kinds[k].take(root, n);
			take_certificate(peek(n, "tls"));
			take_partial_chain(peek(n, "tls"));
		}
	take_certificate(peek(root, "s2s"));
	take_session_feature(get(root, "listen.c2s"));
	take_from_policy(get(root, "listen"));
}
