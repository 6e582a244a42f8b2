/*
 * replica/protocol_fuzz.c - any bytes as a frame of the replica service
 *
 * The first byte chooses between one body and a batch. The linker hands the changes to the functions here,
 * instead of backup.c.
 */
#include "cluster/replica/internal.h"

#include "base/assert.h"

int LLVMFuzzerTestOneInput(const uint8_t *p, size_t n);
void __wrap_mk_channel_confirm(void);
struct mk_replica_set *__wrap_mk_replica_sets(void);
struct mk_worker *__wrap_mk_home_of(const struct mk_jid *j);
void __wrap_mk_backup_see_generation(int peer, uint64_t generation);
void __wrap_mk_backup_apply(const struct mk_replica_change *c);

#define PEER 3

static struct mk_replica_set set = { .id = 1 };
static uint64_t seen_generation;

void __wrap_mk_channel_confirm(void)
{
}

struct mk_replica_set *__wrap_mk_replica_sets(void)
{
	return &set;
}

struct mk_worker *__wrap_mk_home_of(const struct mk_jid *j)
{
	mk_assert(j != NULL);
	return mk_self;
}

void __wrap_mk_backup_see_generation(int peer, uint64_t generation)
{
	mk_assert(peer == PEER);
	seen_generation = generation;
}

void __wrap_mk_backup_apply(const struct mk_replica_change *c)
{
	struct mk_buf copy = { 0 };

	mk_assert(c->op >= MK_REPLICA_PUT && c->op <= MK_REPLICA_DROP && c->set == &set);
	mk_assert(c->generation == seen_generation && c->key.n <= MK_CLUSTER_BYTES);
	mk_buf_add(&copy, c->key.p, c->key.n);
	mk_buf_add(&copy, c->bytes.p, c->bytes.n);
	mk_buf_free(&copy);
}

int LLVMFuzzerTestOneInput(const uint8_t *p, size_t n)
{
	if (n != 0)
		mk_replicas_receive(PEER,
			&(struct mk_frame){ .type = p[0] % 2 ? MK_FRAME_REPLICA_BATCH : MK_FRAME_REPLICA,
				.body = { (const char *)p + 1, n - 1 } });
	return 0;
}
