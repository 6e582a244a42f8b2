/*
 * proxy65 - relays file transfers between clients that can't reach each other (XEP-0065)
 *
 * This file has the settings and the descriptor.
 */
#include "proxy65.h"

#include <meerkat/probe.h>

static const struct mk_conf_item items[] = {
	MK_CONF_FIELD(struct proxy_conf, host, const char *, MK_CONF_STRING, 0, "proxy.@HOST@",
		MK_SYNTAX_DOMAIN,
		"The XMPP address of the service; @HOST@ stands for each domain."),
	MK_CONF_FIELD(struct proxy_conf, address, const char *, MK_CONF_STRING,
		MK_CONF_RELOAD | MK_CONF_PER_NODE, NULL, MK_SYNTAX_HOST,
		"The host name or IP address that clients connect to; by default the domain."),
	MK_CONF_FIELD(struct proxy_conf, port, int64_t, MK_CONF_INT,
		MK_CONF_RELOAD | MK_CONF_PER_NODE, "0", "0..65535",
		"The port that clients connect to. 0: that of the listener."),
	MK_CONF_LST(struct proxy_conf, allow, NULL, MK_SYNTAX_ADDRESS,
		"The only domains and bare JIDs that may start transfers, of any server. Empty: all users of "
		"this server."),
	MK_CONF_I(struct proxy_conf, max_transfers, "50", "1..10000",
		"Transfers that one account can run at a time on a node."),
	MK_CONF_I(struct proxy_conf, max_total, "2000", "1..1000000", "The same for all accounts together."),
	MK_CONF_BYTES(struct proxy_conf, max_size, "0", NULL,
		"Bytes of one transfer, in both directions together; 0 is no limit."),
	MK_CONF_MS(struct proxy_conf, activation_timeout, "2m", "100ms..1h",
		"How long a connection may take for its handshake, and then for its activation."),
	MK_CONF_MS(struct proxy_conf, idle_timeout, "5m", "100ms..1d",
		"A transfer is checked this often, and ends if it has made no progress."),
	{ 0 }
};
static const struct mk_conf_schema schema = MK_CONF_SCHEMA(struct proxy_conf, items);

static const struct mk_metric m_transfers = { sizeof m_transfers, MK_COUNTER, "transfers_total",
	"Transfers that were activated." };
static const struct mk_metric m_active = { sizeof m_active, MK_GAUGE, "active",
	"Transfers that are running." };
static const struct mk_metric m_bytes = { sizeof m_bytes, MK_COUNTER, "bytes_total",
	"Bytes that were relayed." };
static const struct mk_metric m_aborted = { sizeof m_aborted, MK_COUNTER, "aborted_total",
	"Transfers that ended by an error, a limit or a lost right." };
static const struct mk_metric *const metrics[] = { [M_TRANSFERS] = &m_transfers, [M_ACTIVE] = &m_active,
	[M_BYTES] = &m_bytes, [M_ABORTED] = &m_aborted, NULL };

static bool is_host(const char *text)
{
	return *text != '\0' && strpbrk(text, "/@[] ") == NULL &&
		(strchr(text, ':') == NULL || mk_conf_is_network(text));
}

static int check(const struct mk_conf_view *v, struct mk_diag *d)
{
	const struct proxy_conf *c = mk_conf_view_values(v);

	if (!mk_claim_host_ok(c->host)) {
		mk_conf_refuse(v, d, "host", "'%s' must have the form NAME.@HOST@", c->host);
		return -MK_EINVAL;
	}
	if (c->address != NULL && !is_host(c->address)) {
		mk_conf_refuse(v, d, "address", "expected a host name or an IP address, without a port");
		return -MK_EINVAL;
	}
	for (uint32_t k = 0; k < c->allow.n; k++) {
		struct mk_jid *j = NULL;
		bool is_valid = mk_jid_parsez(c->allow.v[k], &j) == 0 && mk_jid_is_bare(j);

		mk_jid_unref(&j);
		if (!is_valid) {
			mk_conf_refuse(v, d, "allow", "'%s' is no domain and no bare JID", c->allow.v[k]);
			return -MK_EINVAL;
		}
	}
	return 0;
}

static void requirements(struct mk_requirements *r, const void *conf)
{
	const struct proxy_conf *c = conf;

	/* With both settings, the listener may be another node's. */
	if (c->address == NULL || c->port == 0)
		mk_require_listener(r, "proxy65", "no file transfer can be relayed");
}

static void health(struct mk_inst *i, struct mk_check *c, struct mk_store *)
{
	const char *address = ((const struct proxy_conf *)mk_inst_conf(i))->address;
	char ascii[254];

	if (address != NULL && mk_check_may_probe(c) &&
	    mk_probe_lacks_address(c, mk_domain_ascii(mk_strz(address), ascii) > 0 ? ascii : address))
		mk_check_report(c, MK_CHECK_ERROR, "proxy65", address,
			"create an A or AAAA record for it, or correct proxy65.address",
			"has no address in DNS, so no file transfer can be relayed");
}

static int start(struct mk_inst *i)
{
	int r = service_start(i);

	return r < 0 ? r : relay_start(i);
}

static const struct mk_checks checks = { .size = sizeof checks, .requirements = requirements,
	.health = health, .is_service_local = true };
static const struct mk_transport transport = { .size = sizeof transport, .accepted = relay_accept,
	.upgrade_losses = relay_connections, .is_plain_by_default = true };

MK_PLUGIN(proxy65, "proxy65", .flags = MK_PLUGIN_GLOBAL, .version = "1.0", .license = "BSD-2-Clause",
	.summary = "A SOCKS5 proxy for file transfers (XEP-0065).", .conf = &schema, .metrics = metrics,
	.check = check, .start = start, .stop = relay_stop, .transport = &transport, .checks = &checks)
