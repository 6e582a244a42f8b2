/*
 * stream/consumer.c - see consumer.h
 */
#include "stream/consumer.h"

#include <meerkat/descriptors.h>
#include "stream/stream.h"
#include "base/ban.h"

void mk_link_set_consumer(struct mk_link *l, const struct mk_jid *consumer)
{
	MK_CHECK(l, MK_LINK_MAGIC);
	mk_jid_unref(&l->consumer);
	l->consumer = consumer != NULL ? mk_jid_to_bare(consumer) : NULL;
}

void mk_link_set_essential(struct mk_link *l)
{
	MK_CHECK(l, MK_LINK_MAGIC);
	l->is_essential = true;
}

static struct mk_consumer account_or_address(const struct mk_jid *account, const struct mk_addr *peer)
{
	if (account != NULL)
		return (struct mk_consumer){ .kind = MK_CONSUMER_ACCOUNT, .name = mk_jid_full(account) };
	return (struct mk_consumer){ .kind = MK_CONSUMER_ADDRESS, .address = peer };
}

/* A proxy connection counts for its account, because only the home node knows whether it has a session. */
static struct mk_consumer of_stream(const struct mk_stream *st)
{
	if (st->session != NULL)
		return (struct mk_consumer){ .kind = MK_CONSUMER_SESSIONS };
	return account_or_address(st->jid, &st->peer);
}

static struct mk_consumer of_link(const struct mk_link *l)
{
	if (l->stream != NULL)
		return of_stream(l->stream);
	if (l->is_essential)
		return (struct mk_consumer){ .kind = MK_CONSUMER_SERVER };
	if (l->acceptor != NULL || l->consumer != NULL)
		return account_or_address(l->consumer, &l->peer);
	return (struct mk_consumer){ .kind = MK_CONSUMER_OUTGOING, .name = l->inst->module->plugin->name };
}

struct mk_consumer mk_stream_consumer(const struct mk_conn *c)
{
	if (c->ops == &mk_stream_conn_ops)
		return of_stream(&MK_CONTAINER(c, const struct mk_tcp_stream, conn)->st);
	if (c->ops == &mk_link_conn_ops)
		return of_link(MK_CONTAINER(c, const struct mk_link, conn));
	return (struct mk_consumer){ .kind = MK_CONSUMER_SERVER };
}
