/*
 * main/listeners.c - which listeners there are, and their change at a reload
 *
 * Main thread.
 */
#include "main/inside.h"

#include <sys/stat.h>
#include "loop/waiting.h"
#include "main/slow_start.h"
#include "stream/stream.h"
#include "base/ban.h"

struct listening {
	struct mk_list node;
	struct mk_acceptor *acceptor;
	char *key;
	const struct mk_config_listener *early;        /* its settings, if it was opened early */
	bool is_for_clients;
};
static struct mk_list all = { &all, &all };

void mk_app_point_listeners(const struct mk_module *m, struct mk_inst *i)
{
	MK_LIST_EACH(n, &all) {
		struct mk_acceptor *c = MK_CONTAINER(n, struct listening, node)->acceptor;
		if (c->module == m)
			atomic_store(&c->inst, i);
	}
}

static void add_settings(struct mk_buf *b, const struct mk_node *n)
{
	mk_buf_printf(b, "|%s %s", n->key != NULL ? n->key : "-", n->text != NULL ? n->text : "");
	for (const struct mk_node *c = n->first; c != NULL; c = c->next)
		add_settings(b, c);
}

/* Joins all settings that a listener reads at its start. If this key changes, the listener is replaced. */
static char *listener_key(const struct mk_config_listener *l, const struct mk_config *c)
{
	struct mk_buf b = { 0 };
	struct stat ca;
	char *z;

	mk_buf_printf(&b, "%s|%s|%lld|%d|%d|%d|%d|%lld|%s|%d|%d|%lld|%lld", l->kind, l->address,
		(long long)l->port, l->tls, l->plain_without_tls, l->proxy_protocol,
		l->client_certificates,
		(long long)l->backlog, c->tls_priorities != NULL ? c->tls_priorities : "",
		c->tls_tickets, c->tls_compact, (long long)c->limits.connections_per_address,
		(long long)c->limits.accepts_per_second);
	mk_buf_printf(&b, "|%d|%d|%d", l->xmpp, l->is_sibling, l->hide_service);
	mk_buf_printf(&b, "|%d", c->tls_early_data);
	if (l->client_ca != NULL)
		mk_buf_printf(&b, "|%s|%d", l->client_ca, l->self_signed_clients);
	if (l->client_ca != NULL && stat(l->client_ca, &ca) == 0)
		mk_buf_printf(&b, "|%lld.%ld", (long long)ca.st_ctim.tv_sec, ca.st_ctim.tv_nsec);
	for (uint32_t i = 0; i < l->proxy_from.n; i++)
		mk_buf_printf(&b, "|%s", l->proxy_from.v[i]);
	for (size_t i = 0; i < c->shaper_count; i++)
		if (strcmp(c->shapers[i].name, l->shaper) == 0)
			mk_buf_printf(&b, "|shaper %lld %lld %lld %lld %lld %lld",
				(long long)c->shapers[i].stanza_rate,
				(long long)c->shapers[i].stanza_burst,
				(long long)c->shapers[i].byte_rate,
				(long long)c->shapers[i].byte_burst,
				(long long)c->shapers[i].peer_stanza_rate,
				(long long)c->shapers[i].peer_stanza_burst);
	if (l->own != NULL)
		add_settings(&b, l->own);
	z = mk_strdup(mk_buf_z(&b));
	mk_buf_free(&b);
	return z;
}

static int start_listener(const struct mk_config_listener *l, const struct mk_config *c,
	struct mk_tls_store *tls, struct mk_diag *d)
{
	struct listening *x = mk_alloc(sizeof *x);
	struct mk_running *run = l->own != NULL ? mk_running_find(l->kind, mk_global_type) : NULL;
	int r = 0;

	if (l->own != NULL && run == NULL) {
		mk_diag_at(d, l->node, "plugin '%s' does not run", l->kind);
		r = -MK_ENOENT;
	}
	if (r == 0)
		r = mk_acceptor_start(l, c, tls, run != NULL ? run->module : NULL,
			run != NULL ? run->inst : NULL, d, &x->acceptor);
	if (r < 0) {
		mk_free(x);
		return r;
	}
	x->key = listener_key(l, c);
	x->is_for_clients = l->own == NULL;
	mk_list_push(&all, &x->node);
	return 0;
}

static void stop_listener(struct listening *x)
{
	mk_list_remove(&x->node);
	mk_acceptor_stop(&x->acceptor);
	mk_free(x->key);
	mk_free(x);
}

int mk_app_start_early_listener(const struct mk_config_listener *l, struct mk_tls_store *tls,
	struct mk_diag *d)
{
	struct mk_config_listener alone = *l;
	int r = mk_listener_probe(l->address, (uint16_t)l->port, d);

	alone.xmpp = false;
	if (r == 0 && (r = start_listener(&alone, mk_app.config, tls, d)) == 0)
		MK_CONTAINER(all.prev, struct listening, node)->early = l;
	return r;
}

int mk_app_probe_listeners(struct mk_diag *d)
{
	const struct mk_config *c = mk_app.config;
	int r = 0;

	for (size_t i = 0; r == 0 && i < c->listener_count; i++) {
		bool is_open = false;

		MK_LIST_EACH(n, &all)
			is_open |= MK_CONTAINER(n, struct listening, node)->early == &c->listeners[i];
		if (!is_open)
			r = mk_listener_probe(c->listeners[i].address, (uint16_t)c->listeners[i].port, d);
	}
	return r;
}

static bool turns_away(void) { return mk_waiting_has(MK_WAITING_DRAINED) || mk_waiting_has(MK_WAITING_DISK); }

void mk_app_turn_away(void)
{
	if (!turns_away()) {
		struct mk_diag d = { 0 };

		if (mk_app_reload_listeners(mk_app.config, &d) < 0)
			mk_log(NULL, MK_ERROR, "a listener can't be opened again", "reason=%s",
				mk_diag_text(&d));
		mk_diag_fini(&d);
		return;
	}
	MK_LIST_EACH(n, &all) {
		struct listening *x = MK_CONTAINER(n, struct listening, node);
		if (x->is_for_clients)
			stop_listener(x);
	}
}

void mk_app_stop_listeners(bool keeps_draining)
{
	MK_LIST_EACH(n, &all) {
		struct listening *x = MK_CONTAINER(n, struct listening, node);
		if (!keeps_draining || !mk_drain_is_offered(atomic_load(&x->acceptor->inst)))
			stop_listener(x);
	}
}

void mk_app_pause_listeners(const struct mk_inst *i, bool pauses)
{
	MK_LIST_EACH(n, &all) {
		struct mk_acceptor *c = MK_CONTAINER(n, struct listening, node)->acceptor;
		const struct mk_inst *owner = atomic_load(&c->inst);
		if (i != NULL ? owner == i : mk_drain_is_offered(owner))
			mk_acceptor_pause(c, pauses);
	}
}

static struct mk_config_listener sibling(struct mk_config_listener l, const char *kind,
	const struct mk_node *own)
{
	l.kind = kind;
	l.own = own;
	l.xmpp = false;
	l.is_sibling = true;
	return l;
}

/* The configured listeners, and those that share their ports. A port opens after its siblings, because
 * clients may be waiting there. The caller frees the array. */
static struct mk_config_listener *wanted_listeners(const struct mk_config *c, size_t *n_out)
{
	static const struct mk_node defaults = { .kind = MK_NODE_MAP };
	struct mk_config_listener *v = mk_alloc((3 * c->listener_count + 1) * sizeof *v);
	size_t n = 0;

	for (size_t i = 0; i < c->listener_count; i++) {
		const struct mk_config_listener *l = &c->listeners[i];

		if (l->xmpp)
			v[n++] = sibling(*l, "c2s", NULL);
		if (l->xmpp && mk_plugin_is_wanted(c, NULL, "s2s") &&
		    mk_running_find("s2s", mk_global_type) != NULL)
			v[n++] = sibling(*l, "s2s", &defaults);
		v[n++] = *l;
	}
	*n_out = n;
	return v;
}

int mk_app_start_listeners(const struct mk_config *c, struct mk_diag *d)
{
	size_t count;
	struct mk_config_listener *wanted = wanted_listeners(c, &count);
	int r = 0;

	mk_app_stop_listeners(false);  /* the early ones                        */
	for (size_t i = 0; r == 0 && i < count; i++)
		r = start_listener(&wanted[i], c, mk_app.tls, d);
	mk_free(wanted);
	return r;
}

int mk_app_reload_listeners(const struct mk_config *c, struct mk_diag *d)
{
	size_t count;
	struct mk_config_listener *wanted = wanted_listeners(c, &count);
	char **keys = mk_alloc((count + 1) * sizeof *keys);
	int r = 0;

	for (size_t i = 0; i < count; i++)
		keys[i] = listener_key(&wanted[i], c);
	MK_LIST_EACH(n, &all) {
		struct listening *x = MK_CONTAINER(n, struct listening, node);
		bool stays = false;
		for (size_t i = 0; i < count; i++)
			stays |= strcmp(keys[i], x->key) == 0;
		if (!stays)
			stop_listener(x);
	}
	for (size_t i = 0; i < count; i++) {
		bool there = turns_away() && wanted[i].own == NULL;
		MK_LIST_EACH(n, &all)
			there |= strcmp(MK_CONTAINER(n, struct listening, node)->key, keys[i]) == 0;
		if (!there && start_listener(&wanted[i], c, mk_app.tls, d) < 0)
			r = -MK_EIO;
		mk_free(keys[i]);
	}
	mk_free(keys);
	mk_free(wanted);
	return r;
}
