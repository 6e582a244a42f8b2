/*
 * places.c - the IP addresses of each region's nodes, as last looked up
 */
#include "places.h"

#include <netdb.h>
#include <pthread.h>

#include "membership.h"

struct places { struct place at[PLACES_MAX]; unsigned n, first; };

static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
static struct places known[REGION_MAX + 1];

/* p->n if it is not among them. */
static unsigned find(const struct places *p, const char *address, uint16_t port)
{
	unsigned k = 0;

	while (k < p->n && (p->at[k].port != port || !mk_streq(p->at[k].address, address)))
		k++;
	return k;
}

/* False if DNS gave no answer. */
static bool add_host(struct places *p, const struct address *a)
{
	const struct addrinfo hints = { .ai_socktype = SOCK_STREAM };
	struct addrinfo *all = NULL;
	int r = getaddrinfo(a->host, NULL, &hints, &all);

	if (r != 0)
		return r != EAI_AGAIN;
	for (const struct addrinfo *x = all; x != NULL && p->n < PLACES_MAX; x = x->ai_next) {
		struct place *next = &p->at[p->n];
		next->port = a->port;
		if (getnameinfo(x->ai_addr, x->ai_addrlen, next->address, sizeof next->address, NULL, 0,
		                NI_NUMERICHOST) == 0 && find(p, next->address, next->port) == p->n)
			p->n++;
	}
	freeaddrinfo(all);
	return true;
}

void places_look_up(region_id r, const char *addresses)
{
	struct places found = { .n = 0 }, *old = &known[r];
	struct mk_str list = mk_strz(addresses);
	bool is_complete = true;
	struct address a;
	unsigned dice;

	while (address_next(&list, &a))
		is_complete &= add_host(&found, &a);
	mk_random(&dice, sizeof dice);
	pthread_mutex_lock(&lock);
	for (unsigned k = 0; !is_complete && k < old->n && found.n < PLACES_MAX; k++)
		if (find(&found, old->at[k].address, old->at[k].port) == found.n)
			found.at[found.n++] = old->at[k];
	found.first = find(&found, old->at[old->first].address, old->at[old->first].port);
	/* So the nodes of this region spread over those of the other one. */
	if (found.first == found.n && found.n > 0)
		found.first = dice % found.n;
	*old = found;
	pthread_mutex_unlock(&lock);
}

unsigned places_of(region_id r, struct place out[PLACES_MAX])
{
	const struct places *p = &known[r];
	unsigned n;

	pthread_mutex_lock(&lock);
	n = p->n;
	for (unsigned k = 0; k < n; k++)
		out[k] = p->at[(p->first + k) % n];
	pthread_mutex_unlock(&lock);
	return n;
}

void places_prefer(region_id r, const char *address, uint16_t port)
{
	struct places *p = &known[r];
	unsigned k;

	pthread_mutex_lock(&lock);
	if ((k = find(p, address, port)) < p->n)
		p->first = k;
	pthread_mutex_unlock(&lock);
}

void places_rotate(region_id r)
{
	struct places *p = &known[r];

	pthread_mutex_lock(&lock);
	if (p->n > 0)
		p->first = (p->first + 1) % p->n;
	pthread_mutex_unlock(&lock);
}
