/*
 * app-push/keyring.c - see keyring.h
 */
#include "keyring.h"

#include <pthread.h>

struct key {
	struct key *next;
	enum way way;
	char *app_id;
	struct login *login;           /* ref                                   */
};
struct keyring {
	pthread_mutex_t lock;
	struct key *first;
};

static void keys_free(struct key *key)
{
	while (key != NULL) {
		struct key *next = key->next;

		login_unref(&key->login);
		mk_free(key->app_id);
		mk_free(key);
		key = next;
	}
}

struct keyring *keyring_new(void)
{
	struct keyring *k = mk_alloc(sizeof *k);

	pthread_mutex_init(&k->lock, NULL);
	return k;
}

void keyring_free(struct keyring **k)
{
	keys_free((*k)->first);
	pthread_mutex_destroy(&(*k)->lock);
	mk_free(*k);
	*k = NULL;
}

struct login *keyring_find(struct keyring *k, enum way way, const char *app_id)
{
	struct login *found = NULL;

	pthread_mutex_lock(&k->lock);
	for (const struct key *key = k->first; key != NULL && found == NULL; key = key->next)
		if (key->way == way && strcmp(key->app_id, app_id) == 0)
			found = login_ref(key->login);
	pthread_mutex_unlock(&k->lock);
	return found;
}

/* Apple refuses tokens that change too often, so a reload must not make a new one. Takes login. */
static void add(struct keyring *k, struct key **list, enum way way, const char *app_id, struct login *login)
{
	struct login *old = keyring_find(k, way, app_id);
	bool is_same = old != NULL && login_eq(old, login);
	struct key *key = mk_alloc(sizeof *key);

	*key = (struct key){ *list, way, mk_strdup(app_id), is_same ? old : login };
	login_unref(is_same ? &login : &old);
	*list = key;
}

const char *keyring_load(struct keyring *k, const struct settings *c, struct mk_arena *a)
{
	struct key *list = NULL, *old;

	for (enum way way = 0; way < WAYS; way++)
		for (uint32_t n = 0; n < c->apps[way].n; n++) {
			const struct mk_conf_entry *e = &c->apps[way].v[n];
			struct login *login;
			const char *fault = login_new(way, e->values, a, &login);

			if (fault != NULL) {
				keys_free(list);
				return mk_arena_printf(a, "%s: %s: %s", way_names[way], e->name, fault);
			}
			if (login != NULL)
				add(k, &list, way, e->name, login);
		}
	pthread_mutex_lock(&k->lock);
	old = k->first;
	k->first = list;
	pthread_mutex_unlock(&k->lock);
	keys_free(old);
	return NULL;
}
