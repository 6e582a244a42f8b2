/*
 * tls/installed.c - certificates that plugins have installed
 *
 * A change touches only its own entry, so thousands can be installed one by one.
 */
#include "tls/installed.h"

#include <pthread.h>
#include <stdio.h>
#include <meerkat/log.h>
#include "base/map.h"
#include "tls/store.h"
#include "base/ban.h"

#define KEY_MAX (2 * MK_TLS_NAME_MAX + 2)

struct host { struct mk_map_node node; const char *name; struct mk_tls_cred *cred; };
struct entry {
	struct mk_map_item item;
	struct mk_list node;
	const struct mk_inst *owner;
	char *key;                     /* "DOMAIN", or "HOST PROTOCOL"          */
	char *plugin;
	struct mk_tls_cred *cred;      /* ref                                   */
	size_t host_n;                 /* 0 for a challenge                     */
	struct host host[];
};

static bool host_eq(const struct mk_map_node *n, const void *key, size_t key_n)
{
	return mk_str_eqz((struct mk_str){ key, key_n }, MK_CONTAINER(n, struct host, node)->name);
}

static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
static struct mk_list entries = { &entries, &entries };
static struct mk_map by_key, by_host = { .eq = host_eq };
static _Atomic uint32_t challenges;

bool mk_certificate_name(const char *host, char name_out[MK_LINK_NAME])
{
	return mk_tls_name(host, name_out);
}

static bool make_key(const char *domain, struct mk_str protocol, char out[KEY_MAX])
{
	if (!mk_tls_name(domain, out))
		return false;
	if (protocol.n > 0)
		snprintf(out + strlen(out), KEY_MAX - strlen(out), " %.*s", (int)protocol.n, protocol.p);
	return true;
}

/* Takes cred. */
static struct entry *entry_new(const char *key, struct mk_tls_cred *cred, size_t host_n)
{
	struct entry *e = mk_alloc(sizeof *e + host_n * sizeof *e->host);

	e->key = mk_strdup(key);
	e->cred = cred;
	e->host_n = host_n;
	for (size_t k = 0; k < host_n; k++) {
		const char *name = cred->names[k];

		e->host[k] = (struct host){ .name = name, .cred = cred };
		mk_map_insert(&by_host, &e->host[k].node, mk_hash_bytes(name, strlen(name)));
	}
	challenges += host_n == 0;
	mk_map_add(&by_key, &e->item, mk_strz(e->key));
	mk_list_push(&entries, &e->node);
	return e;
}

static void entry_free(struct entry *e)
{
	for (size_t k = 0; k < e->host_n; k++)
		mk_map_remove(&by_host, &e->host[k].node);
	challenges -= e->host_n == 0;
	mk_map_remove(&by_key, &e->item.node);
	mk_list_remove(&e->node);
	mk_tls_cred_unref(&e->cred);
	mk_free(e->key);
	mk_free(e->plugin);
	mk_free(e);
}

int mk_installed_set(struct mk_inst *owner, const char *plugin, const char *protocol, const char *domain,
	const struct mk_certificate *c)
{
	const char *why = "the domain can't be used as a TLS name";
	struct mk_tls_cred *cred = NULL;
	char key[KEY_MAX];
	struct entry *e;

	if (!make_key(domain, mk_strz(protocol), key) ||
	    (c != NULL && (cred = mk_tls_cred_from_pem(c->certificate, c->key, &why)) == NULL)) {
		mk_log(owner, MK_ERROR, "a certificate can't be used", "domain=%s reason=%s", domain, why);
		return -MK_EINVAL;
	}
	pthread_mutex_lock(&lock);
	e = MK_MAP_GET(&by_key, mk_strz(key), struct entry, item);
	if (e != NULL && e->owner != owner) {
		pthread_mutex_unlock(&lock);
		mk_tls_cred_unref(&cred);
		return -MK_ECONFLICT;
	}
	if (e != NULL)
		entry_free(e);
	if (cred != NULL) {
		e = entry_new(key, cred, protocol != NULL ? 0 : cred->name_n);
		e->owner = owner;
		e->plugin = mk_strdup(plugin);
	}
	pthread_mutex_unlock(&lock);
	return 0;
}

void mk_installed_remove_all(struct mk_inst *owner)
{
	pthread_mutex_lock(&lock);
	MK_LIST_EACH(n, &entries)
		if (MK_CONTAINER(n, struct entry, node)->owner == owner)
			entry_free(MK_CONTAINER(n, struct entry, node));
	pthread_mutex_unlock(&lock);
}

/* Of several certificates with that name, the one that expires last. */
static struct mk_tls_cred *find_named(const char *name)
{
	struct mk_tls_cred *best = NULL;
	size_t n = strlen(name);

	for (struct mk_map_node *at = mk_map_find(&by_host, mk_hash_bytes(name, n), name, n); at != NULL;
	     at = mk_map_find_next(&by_host, at, name, n)) {
		struct mk_tls_cred *c = MK_CONTAINER(at, struct host, node)->cred;

		if (best == NULL || c->not_after_s > best->not_after_s)
			best = c;
	}
	return best;
}

static struct mk_tls_cred *find_oldest(void)
{
	MK_LIST_EACH(n, &entries)
		if (MK_CONTAINER(n, struct entry, node)->host_n > 0)
			return MK_CONTAINER(n, struct entry, node)->cred;
	return NULL;
}

struct mk_tls_cred *mk_installed_find(const char *name)
{
	struct mk_tls_cred *c = NULL;

	pthread_mutex_lock(&lock);
	if (by_host.count > 0)
		c = mk_tls_cred_ref(name != NULL ? find_named(name) : find_oldest());
	pthread_mutex_unlock(&lock);
	return c;
}

struct mk_tls_cred *mk_installed_find_challenge(struct mk_hello hello)
{
	struct mk_str protocol = mk_hello_next_protocol(&hello);
	char host[MK_TLS_NAME_MAX], key[KEY_MAX];
	const struct entry *e;
	struct mk_tls_cred *c;

	if (challenges == 0 || protocol.n == 0 || hello.protocols.n > 0 || hello.server_name.n == 0)
		return NULL;
	snprintf(host, sizeof host, "%.*s", (int)hello.server_name.n, hello.server_name.p);
	if (!make_key(host, protocol, key))
		return NULL;
	pthread_mutex_lock(&lock);
	e = MK_MAP_GET(&by_key, mk_strz(key), struct entry, item);
	c = e != NULL ? mk_tls_cred_ref(e->cred) : NULL;
	pthread_mutex_unlock(&lock);
	return c;
}

void mk_installed_each(void (*fn)(void *arg, const char *name, const char *plugin,
	const struct mk_tls_cred *cred), void *arg)
{
	pthread_mutex_lock(&lock);
	MK_LIST_EACH(n, &entries) {
		const struct entry *e = MK_CONTAINER(n, struct entry, node);
		const char *name = NULL;

		/* It is listed under its domain if it is shown for that, else under another of its names. */
		for (size_t k = 0; k < e->host_n; k++)
			if ((name == NULL || mk_streq(e->host[k].name, e->key)) &&
			    find_named(e->host[k].name) == e->cred)
				name = e->host[k].name;
		if (name != NULL)
			fn(arg, name, e->plugin, e->cred);
	}
	pthread_mutex_unlock(&lock);
}
