/*
 * stream/accept.c - listeners: for clients, and of the kinds that plugins bring
 *
 * Main thread starts and stops; accepted() runs on every worker.
 */
#include "stream/stream.h"

#include <meerkat/running.h>
#include <pthread.h>
#include <unistd.h>

#include "base/metric.h"
#include "loop/worker.h"
#include "net/limit.h"
#include "stream/alpn.h"
#include "tls/client_ca.h"
#include "base/ban.h"

/* Those that are started, for streams that come from another process. */
static struct { pthread_mutex_t lock; struct mk_list list; } started = {
	.lock = PTHREAD_MUTEX_INITIALIZER, .list = { &started.list, &started.list } };

bool mk_acceptor_is_proxy(const struct mk_acceptor *c, const struct mk_addr *peer)
{
	const struct mk_transport *t = c->transport;
	const struct mk_conf_list *proxies;

	if (t == NULL || t->proxies == NULL)
		return false;
	proxies = t->proxies(c->conf);
	for (uint32_t k = 0; k < proxies->n; k++)
		if (mk_addr_is_in(peer, proxies->v[k]))
			return true;
	return false;
}

static bool is_exempt(const struct mk_listener *l, const struct mk_addr *peer)
{
	return mk_acceptor_is_proxy(mk_listener_arg(l), peer);
}

static void accepted(struct mk_listener *l, int fd, const struct mk_addr *peer)
{
	struct mk_acceptor *c = mk_listener_arg(l);
	uint32_t max = mk_acceptor_is_proxy(c, peer) ? 0 : (uint32_t)mk_limits()->preauth_per_address;

	/* Who has logged in does not count: one address may have many users (S-09). */
	if (!mk_limit_wait(peer, max)) {
		mk_metric_bump(c->m_waiting, 1);
		close(fd);
		mk_listener_gone(peer);
		return;
	}
	atomic_store_explicit(&c->port, mk_listener_port(l), memory_order_relaxed);
	if (c->has_siblings)
		mk_alpn_dispatch(c, fd, peer);
	else
		mk_acceptor_take(c, fd, peer);
}

void mk_acceptor_take(struct mk_acceptor *c, int fd, const struct mk_addr *peer)
{
	if (c->transport != NULL)
		mk_link_accept(c, fd, peer, NULL);
	else
		mk_admit(c, fd, peer);
}

static void find_shaper(struct mk_acceptor *s, const char *name, const struct mk_config *c)
{
	for (size_t i = 0; i < c->shaper_count; i++)
		if (strcmp(c->shapers[i].name, name) == 0) {
			s->shaper = c->shapers[i];
			s->shaper.name = NULL; /* the configuration's               */
			s->is_shaped = true;
		}
}

struct mk_config_shaper mk_acceptor_rates(const struct mk_acceptor *c)
{
	const struct mk_config_limits *l = mk_limits();

	if (c->is_shaped)
		return c->shaper;
	return (struct mk_config_shaper){ NULL, l->stanza_rate, l->stanza_burst, l->byte_rate,
		l->byte_burst, l->peer_stanza_rate, l->peer_stanza_burst };
}

struct mk_config_shaper mk_acceptor_rates_of(const struct mk_inst *i)
{
	struct mk_config_shaper r = { .name = NULL };

	pthread_mutex_lock(&started.lock);
	MK_LIST_EACH(n, &started.list) {
		const struct mk_acceptor *c = MK_CONTAINER(n, struct mk_acceptor, node);
		if (atomic_load(&c->inst) == i) {
			r = mk_acceptor_rates(c);
			break;
		}
	}
	pthread_mutex_unlock(&started.lock);
	return r;
}

bool mk_transport_is_listening(const struct mk_inst *i)
{
	bool found = false;

	pthread_mutex_lock(&started.lock);
	MK_LIST_EACH(n, &started.list)
		found |= atomic_load(&MK_CONTAINER(n, struct mk_acceptor, node)->inst) == i;
	pthread_mutex_unlock(&started.lock);
	return found;
}

uint16_t mk_transport_port(const struct mk_inst *i)
{
	uint16_t port = 0;

	pthread_mutex_lock(&started.lock);
	MK_LIST_EACH(n, &started.list) {
		const struct mk_acceptor *c = MK_CONTAINER(n, struct mk_acceptor, node);
		if (port == 0 && c->listener != NULL && atomic_load(&c->inst) == i)
			port = mk_listener_port(c->listener);
	}
	pthread_mutex_unlock(&started.lock);
	return port;
}

void mk_transport_listeners_each(const struct mk_inst *i,
	void (*fn)(void *arg, uint16_t port, bool has_tls, const void *conf), void *arg)
{
	pthread_mutex_lock(&started.lock);
	MK_LIST_EACH(n, &started.list) {
		const struct mk_acceptor *c = MK_CONTAINER(n, struct mk_acceptor, node);
		if (c->listener != NULL && atomic_load(&c->inst) == i)
			fn(arg, mk_listener_port(c->listener), c->tls != NULL, c->conf);
	}
	pthread_mutex_unlock(&started.lock);
}

void mk_acceptor_unref(struct mk_acceptor **cp)
{
	struct mk_acceptor *c = *cp;

	*cp = NULL;
	if (c == NULL || atomic_fetch_sub(&c->refs, 1) != 1)
		return;
	if (c->tls != NULL)
		mk_tls_config_free(&c->tls);
	if (c->arena != NULL)
		mk_arena_free(&c->arena);
	mk_free(c->name);
	mk_free(c);
}

static struct mk_acceptor *find_started(struct mk_str name)
{
	MK_LIST_EACH(n, &started.list) {
		struct mk_acceptor *c = MK_CONTAINER(n, struct mk_acceptor, node);
		if (mk_str_eqz(name, c->name)) {
			atomic_fetch_add(&c->refs, 1);
			return c;
		}
	}
	return NULL;
}

struct mk_acceptor *mk_acceptor_for(struct mk_str name, uint16_t port)
{
	struct mk_acceptor *c;

	pthread_mutex_lock(&started.lock);
	c = find_started(name);
	pthread_mutex_unlock(&started.lock);
	if (c != NULL)
		return c;
	c = mk_alloc(sizeof *c);
	atomic_init(&c->refs, 1);
	atomic_init(&c->port, port);
	c->name = mk_strndup(name.p != NULL ? name.p : "", name.n);
	return c;
}

struct mk_acceptor *mk_acceptor_sibling(const struct mk_acceptor *c, const char *kind)
{
	const char *name = mk_arena_printf(&mk_self->turn, "%s%s", kind, strchr(c->name, ':'));
	struct mk_acceptor *found;

	pthread_mutex_lock(&started.lock);
	found = find_started(mk_strz(name));
	pthread_mutex_unlock(&started.lock);
	return found;
}

struct mk_acceptor *mk_acceptor_of_kind(const char *kind)
{
	struct mk_acceptor *found = NULL;

	pthread_mutex_lock(&started.lock);
	MK_LIST_EACH(n, &started.list) {
		struct mk_acceptor *c = MK_CONTAINER(n, struct mk_acceptor, node);

		if (c->module != NULL && strcmp(c->module->plugin->name, kind) == 0) {
			atomic_fetch_add(&c->refs, 1);
			found = c;
			break;
		}
	}
	pthread_mutex_unlock(&started.lock);
	return found;
}

static void unref_later(void *acceptor) { mk_acceptor_unref(&(struct mk_acceptor *){ acceptor }); }

const void *mk_acceptor_conf_now(const struct mk_acceptor *c)
{
	struct mk_acceptor *now;
	const void *conf;

	pthread_mutex_lock(&started.lock);
	now = find_started(mk_strz(c->name));
	pthread_mutex_unlock(&started.lock);
	if (now == NULL)
		return NULL;
	conf = now->transport == c->transport ? now->conf : NULL;
	if (now == c)
		mk_acceptor_unref(&now);
	else
		mk_quiesce(unref_later, now);
	return conf;
}

const struct mk_transport *mk_plugin_transport(const struct mk_plugin *p)
{
	return p->transport;
}

static bool asks_certificate(const struct mk_transport *t)
{
	return t != NULL && t->asks_certificate;
}

static bool has_own_certificate(const struct mk_transport *t)
{
	return t != NULL && t->has_own_certificate;
}

static bool accepts_in_pause(const struct mk_transport *t)
{
	return t != NULL && t->accepts_in_pause != 0;
}

int mk_acceptor_check(const struct mk_config_listener *l, const struct mk_plugin *p,
	const char *where, struct mk_arena *arena, struct mk_diag *d, void **values_out)
{
	const struct mk_transport *t = mk_plugin_transport(p);

	if (t == NULL || !(p->flags & MK_PLUGIN_GLOBAL)) {
		mk_diag_setting(d, mk_node_get(l->node, "kind"), where, "kind",
			"plugin '%s' has no listeners", p->name);
		return -MK_EINVAL;
	}
	if (l->tls != MK_TLS_DIRECT && has_own_certificate(t)) {
		mk_diag_setting(d, mk_node_get(l->node, "tls"), where, "tls",
			"listeners of kind '%s' always have direct TLS", p->name);
		return -MK_EINVAL;
	}
	if ((l->tls == MK_TLS_STARTTLS || l->tls == MK_TLS_STARTTLS_REQUIRED) && !t->has_starttls) {
		mk_diag_setting(d, mk_node_get(l->node, "tls"), where, "tls",
			"listeners of kind '%s' have no STARTTLS; use none or direct", p->name);
		return -MK_EINVAL;
	}
	/* A plugin as far as settings go. */
	const struct mk_plugin view = { .name = p->name, .conf = t->conf, .check = t->check };
	return mk_conf_check_plugin(&view, l->own, where, arena, d, values_out);
}

int mk_acceptor_start(const struct mk_config_listener *l, const struct mk_config *c,
	struct mk_tls_store *tls, struct mk_module *m, struct mk_inst *inst,
	struct mk_diag *d, struct mk_acceptor **out)
{
	static const char *const xmpp[] = { "xmpp-client", NULL };
	const char *const *alpn = xmpp;
	struct mk_acceptor *s = mk_alloc(sizeof *s);
	struct mk_buf name = { 0 };
	const char **from = NULL, *why = NULL;
	int r;

	atomic_init(&s->refs, 1);
	s->tls_mode = (uint8_t)l->tls;
	s->plain_without_tls = l->plain_without_tls;
	s->hide_service = l->hide_service;
	s->has_siblings = l->xmpp;
	find_shaper(s, l->shaper, c);
	mk_buf_printf(&name, "%s:%s:%d", l->kind, l->address, (int)l->port);
	s->name = mk_strdup(mk_buf_z(&name));
	mk_buf_clear(&name);
	mk_metric_label(&name, "listener", mk_strz(s->name));
	mk_metric_label(&name, "reason", MK_STR("preauth_limit"));
	s->m_waiting = mk_metric_id("meerkat_connections_refused_total",
		"connections closed before anything was read", MK_COUNTER, mk_buf_z(&name));
	mk_buf_free(&name);
	if (m != NULL) {
		s->arena = mk_arena_new();
		if ((r = mk_acceptor_check(l, m->plugin, s->name, s->arena, d, &s->conf)) < 0)
			goto fail;
		s->module = m;
		s->transport = mk_plugin_transport(m->plugin);
		alpn = s->transport->alpn;
		atomic_store(&s->inst, inst);
	}
	if (s->tls_mode != MK_TLS_NONE) {
		struct mk_tls_conf conf = { .priorities = c->tls_priorities, .alpn = alpn,
			.alpn_required = m == NULL && l->tls == MK_TLS_DIRECT, .tickets = c->tls_tickets,
			.compact = c->tls_compact, .early_data = m == NULL && c->tls_early_data,
			.asks = l->client_certificates || asks_certificate(s->transport) };
		/* A node may still get certificates from its peers, and any server from a plugin. */
		if (mk_tls_store_is_empty(tls) && !c->cluster.share_certificates &&
		    !mk_tls_store_expects_more(tls) && !has_own_certificate(s->transport)) {
			mk_diag_add(d, "listener %s: TLS needs a certificate of a domain", s->name);
			r = -MK_EINVAL;
			goto fail;
		}
		if (l->client_ca != NULL)
			conf.client_ca = mk_client_ca_read(l->client_ca, l->self_signed_clients, &why);
		if (why != NULL) {
			mk_diag_add(d, "listener %s: client_ca: %s", s->name, why);
			r = -MK_EINVAL;
			goto fail;
		}
		if ((r = mk_tls_config_new(tls, &conf, &s->tls)) < 0) {
			mk_diag_add(d, "listener %s: setting 'tls.priorities' is wrong: see the log",
				s->name);
			goto fail;
		}
	}
	if (l->proxy_from.n != 0) {
		from = mk_alloc((l->proxy_from.n + 1) * sizeof *from);
		for (uint32_t i = 0; i < l->proxy_from.n; i++)
			from[i] = l->proxy_from.v[i];
	}
	struct mk_listener_conf lc = {
		.name = s->name, .address = l->address, .port = (uint16_t)l->port,
		.backlog = (int)l->backlog, .proxy = l->proxy_protocol, .proxy_from = from,
		.per_address = (uint32_t)c->limits.connections_per_address,
		.accepts_per_second = (uint32_t)c->limits.accepts_per_second,
		.is_exempt = is_exempt, .accepted = accepted, .arg = s,
		.is_full = m == NULL ? mk_admission_is_full : NULL,
		.accepts_in_pause = accepts_in_pause(s->transport),
		.is_for_own_servers = has_own_certificate(s->transport),
	};
	r = l->is_sibling ? 0 : mk_listener_start(&lc, d, &s->listener);
	mk_free(from);
	if (r < 0)
		goto fail;
	pthread_mutex_lock(&started.lock);
	mk_list_push(&started.list, &s->node);
	pthread_mutex_unlock(&started.lock);
	*out = s;
	return 0;
fail:
	mk_acceptor_unref(&s);
	return r;
}

void mk_acceptor_pause(struct mk_acceptor *c, bool pauses)
{
	atomic_store(&c->is_paused, pauses);
	if (c->listener != NULL)
		mk_listener_pause(c->listener, pauses);
}

void mk_acceptor_stop(struct mk_acceptor **c)
{
	if (*c == NULL)
		return;
	pthread_mutex_lock(&started.lock);
	mk_list_remove(&(*c)->node);
	pthread_mutex_unlock(&started.lock);
	if ((*c)->listener != NULL)
		mk_listener_stop(&(*c)->listener);
	mk_acceptor_unref(c);
}
