/*
 * upload/recent.c - spares a slot the reading of all of its owner's files
 *
 * The quotas are decided when a file comes, from the rows. A slot only has to refuse early what would fail
 * then. So it may rely on this node's last sums if the new file fits. Each upload renews them. Where other
 * servers take uploads too, the owner must also have as many files as then. Jobs only.
 */
#include "upload.h"

#include <meerkat/carry.h>
#include <meerkat/hash.h>
#include <pthread.h>

#include "../lib/cluster-nodes/cluster_nodes.h"

#define PLACES 1024
#define FEW_FILES 100 /* reading them costs little more than counting them */
#define KEEP_USEC (INT64_C(600) * 1000000)

static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
static struct recent {
	uint64_t owner; /* a hash */
	mk_usec began;  /* the reading */
	bool is_of_use;
	struct upload_use use;
} recent[PLACES];

static uint64_t hash_of(const char *domain, const char *user)
{
	return mk_fnv64_step(mk_hash_str(mk_strz(domain)), mk_hash_str(mk_strz(user)));
}

void upload_remember_use(const char *domain, const char *user, const struct upload_use *use, mk_usec began)
{
	const uint64_t owner = hash_of(domain, user);
	const bool is_of_use = use->files >= FEW_FILES && use->unconfirmed == 0;
	struct recent *r = &recent[owner % PLACES];

	pthread_mutex_lock(&lock);
	/* Of two uploads at once, the later reading has seen both. */
	if (r->owner == owner ? began >= r->began : is_of_use)
		*r = (struct recent){ owner, began, is_of_use, *use };
	pthread_mutex_unlock(&lock);
}

void upload_forget_use(const struct upload_slot *s)
{
	upload_remember_use(s->domain, s->user, &(struct upload_use){ 0 }, mk_now_usec());
}

int upload_used_for_slot(struct mk_inst *i, struct mk_store *st, const struct upload_slot *s,
	struct upload_use *out)
{
	const uint64_t owner = hash_of(s->domain, s->user);
	uint64_t files;

	pthread_mutex_lock(&lock);
	const struct recent r = recent[owner % PLACES];
	pthread_mutex_unlock(&lock);

	if (r.owner != owner || !r.is_of_use || mk_now_usec() >= r.began + KEEP_USEC ||
		upload_excess(i, &r.use, s->size) != NULL)
		return upload_used(i, st, s->domain, s->user, out);
	*out = r.use;
	if (!is_in_cluster() && mk_region_others() == 0)
		return 0;
	if (upload_count(st, s->domain, s->user, &files) < 0)
		return -MK_EIO;
	/* Files in other regions are in the sums, but not in the count, so their owners are always read. */
	return files == (uint64_t)r.use.files ? 0 : upload_used(i, st, s->domain, s->user, out);
}
