/*
 * domain/known_services.c - the addresses at which a plugin has offered a service, in this run or earlier
 *
 * A request for such an address gets a temporary error while the service is off. Any thread.
 */
#include <meerkat/map.h>
#include <pthread.h>
#include <stdio.h>

#include "domain/claim.h"
#include "base/ban.h"

struct known {
	struct mk_map_item item;
	char host[];
};

static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
static struct mk_map hosts;

void mk_known_services_add(struct mk_str host)
{
	pthread_mutex_lock(&lock);
	if (mk_map_get(&hosts, host) == NULL) {
		struct known *k = mk_alloc(sizeof *k + host.n + 1);

		memcpy(k->host, host.p, host.n);
		mk_map_add(&hosts, &k->item, (struct mk_str){ k->host, host.n });
	}
	pthread_mutex_unlock(&lock);
}

bool mk_known_services_have(struct mk_str name)
{
	char host[MK_CLAIM_HOST_MAX];

	pthread_mutex_lock(&lock);
	bool is_known = mk_map_get(&hosts, name) != NULL;
	for (size_t label = 0; !is_known && label < name.n; label++) {
		if (name.p[label] != '.' ||
			mk_domain_find_any(name.p + label + 1, name.n - label - 1) == NULL)
			continue;
		snprintf(host, sizeof host, "%.*s.@HOST@", (int)label, name.p);
		is_known = mk_map_get(&hosts, mk_strz(host)) != NULL;
	}
	pthread_mutex_unlock(&lock);
	return is_known;
}

void mk_known_services_each(void (*fn)(void *arg, const char *host), void *arg)
{
	pthread_mutex_lock(&lock);
	MK_MAP_EACH(n, &hosts)
		fn(arg, ((struct known *)n)->host);
	pthread_mutex_unlock(&lock);
}
