/*
 * remote/hosts.c - the hosts of a database, each with a circuit breaker
 */
#include "hosts.h"

#include <meerkat/backoff.h>
#include <meerkat/log.h>
#include <stdatomic.h>

#define PAUSE_FIRST_MS 250
#define PAUSE_MAX_MS 10000
#define CONNECT_MAX_MS 2000            /* if there are several hosts            */

struct remote_hosts {
	struct mk_inst *inst;
	const struct remote_conf *conf;
	_Atomic uint32_t turn;
	uint32_t n;
	struct { struct remote_address address; struct mk_breaker *breaker; } host[REMOTE_HOSTS_MAX];
};

struct remote_hosts *remote_hosts_new(struct mk_inst *i, const struct remote_conf *c)
{
	struct remote_hosts *h = mk_alloc(sizeof *h);
	const char *cursor = c->host;

	h->inst = i;
	h->conf = c;
	while (h->n < REMOTE_HOSTS_MAX && remote_address_next(c, &cursor, &h->host[h->n].address) > 0)
		h->host[h->n++].breaker = mk_breaker_new(PAUSE_FIRST_MS, PAUSE_MAX_MS);
	return h;
}

void remote_hosts_free(struct remote_hosts **h)
{
	for (uint32_t k = 0; *h != NULL && k < (*h)->n; k++)
		mk_breaker_free(&(*h)->host[k].breaker);
	mk_free(*h);
	*h = NULL;
}

uint32_t remote_hosts_count(const struct remote_hosts *h)
{
	return h->n;
}

static bool choose(struct remote_hosts *h, struct remote_attempt *try, uint32_t index)
{
	try->index = index;
	try->address = &h->host[index].address;
	try->tried |= UINT64_C(1) << index;
	return true;
}

bool remote_hosts_next(struct remote_hosts *h, struct remote_attempt *try)
{
	uint32_t first = try->tried == 0 ? atomic_fetch_add(&h->turn, 1) : try->index + 1, soonest = 0;
	int64_t shortest = INT64_MAX;

	for (uint32_t k = 0; k < h->n; k++) {
		uint32_t index = (first % h->n + k) % h->n;
		if (try->tried >> index & 1)
			continue;
		if (mk_breaker_allow(h->host[index].breaker, h->conf->timeout, &try->started))
			return choose(h, try, index);
		int64_t wait = mk_breaker_wait_ms(h->host[index].breaker);
		if (wait < shortest) {
			shortest = wait;
			soonest = index;
		}
	}
	return try->tried == 0 && h->n != 0 && choose(h, try, soonest);
}

void remote_hosts_succeeded(struct remote_hosts *h, const struct remote_attempt *try)
{
	if (mk_breaker_succeeded(h->host[try->index].breaker, try->started) && h->inst != NULL)
		mk_log(h->inst, MK_NOTICE, "a database host is back", "host=%s", try->address->text);
}

void remote_hosts_failed(struct remote_hosts *h, const struct remote_attempt *try, const char *reason)
{
	if (mk_breaker_failed(h->host[try->index].breaker, try->started) && h->inst != NULL)
		mk_log(h->inst, MK_WARN, "a database host is down", "host=%s reason=%s", try->address->text,
			reason);
}

int64_t remote_hosts_connect_ms(const struct remote_hosts *h)
{
	return h->n > 1 && h->conf->timeout > CONNECT_MAX_MS ? CONNECT_MAX_MS : h->conf->timeout;
}
