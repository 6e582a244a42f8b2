/*
 * acme/lookup.c - whether a name has addresses, so that the CA is not asked to validate it in vain
 *
 * The addresses are not compared with ours, which are unknown behind NAT or a load balancer.
 */
#include "acme.h"

#include <meerkat/svc/names.h>
#include <netdb.h>

/* The hashes are summed, because resolvers shuffle their answers. */
static int64_t hash_of(struct mk_str address) { return (int64_t)mk_fnv32(0, address) + 1; }

static void on_found(struct mk_inst *, const struct mk_names_answer *a, void *call)
{
	bool has_answer = a->status == MK_NAMES_FOUND || a->status == MK_NAMES_NO_DOMAIN ||
		a->status == MK_NAMES_NO_SERVICE;
	int64_t sum = 0;

	for (uint32_t k = 0; k < a->n; k++)
		sum += hash_of(mk_strz(a->place[k]->address));
	wait_finish(call, has_answer ? sum : -MK_EIO);
}

static void ask_plugin(struct mk_inst *i, const char *host, struct call *c)
{
	struct mk_inst *resolver;
	const struct mk_names_svc *svc = mk_service_get(i, "names", 1, &resolver);

	if (svc != NULL)
		svc->find(resolver, i, mk_strz(host), "https", on_found, c);
	else
		wait_finish(c, -MK_ENOENT);
}

static int64_t ask_system(const char *host)
{
	struct addrinfo *list = NULL;
	int r = getaddrinfo(host, NULL, &(struct addrinfo){ .ai_socktype = SOCK_STREAM }, &list);
	int64_t sum = 0;

	if (r != 0)
		return r == EAI_NONAME || r == EAI_NODATA ? 0 : -MK_EIO;
	for (const struct addrinfo *at = list; at != NULL; at = at->ai_next)
		sum += hash_of((struct mk_str){ (const char *)at->ai_addr, at->ai_addrlen });
	freeaddrinfo(list);
	return sum;
}

int64_t lookup_addresses(struct mk_inst *i, const char *host)
{
	int64_t r = wait_for_worker(i, ask_plugin, host);

	return r == -MK_ENOENT && !wait_is_interrupted(i) ? ask_system(host) : r;
}
