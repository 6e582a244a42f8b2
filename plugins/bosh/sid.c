/*
 * bosh/sid.c - session ids, which tell the nodes of a cluster where the session is
 *
 * A sid is 160 random bits. In a cluster a tag follows: a hash of those bits and the node's name. So finding
 * the node needs no shared table, and sids of one node have nothing in common. Any thread.
 */
#include "bosh.h"

#include <meerkat/cluster.h>
#include <meerkat/hash.h>
#include <stdio.h>

#define RANDOM_BYTES 20
#define RANDOM_N     32                /* the letters for them                  */
#define TAG_N        (SID_SIZE - 1 - RANDOM_N)

/* False if this server is no node of a cluster. */
static bool tag_of(const char *sid, int node, char tag_out[TAG_N + 1])
{
	char name[MK_CLUSTER_NAME];
	uint64_t hash;

	mk_cluster_name(node, name);
	if (name[0] == '\0')
		return false;
	hash = mk_fnv64(mk_fnv64(MK_FNV64_INIT, mk_strz(name)), (struct mk_str){ sid, RANDOM_N });
	snprintf(tag_out, TAG_N + 1, "%08x", (unsigned)(uint32_t)(hash ^ hash >> 32));
	return true;
}

void sid_make(char sid_out[SID_SIZE])
{
	mk_token(sid_out, SID_SIZE, RANDOM_BYTES);
	tag_of(sid_out, MK_CLUSTER_HERE, sid_out + RANDOM_N);
}

struct search { const char *sid; int node; };

static bool try_node(void *arg, int node)
{
	struct search *s = arg;
	char tag[TAG_N + 1];

	if (tag_of(s->sid, node, tag) && mk_streq(tag, s->sid + RANDOM_N))
		s->node = node;
	return s->node == MK_CLUSTER_NONE;
}

int sid_node(const char *sid)
{
	struct search s = { sid, MK_CLUSTER_NONE };

	if (strlen(sid) == RANDOM_N + TAG_N)
		mk_cluster_each(try_node, &s);
	return s.node;
}
