/*
 * directory/directory.h - the table of what is open on which node, at about 20 bytes an entry
 *
 * It holds fingerprints, not names. One thread writes it, and any thread may read it without a lock.
 *
 * Each entry has an owner, a number that stands for one process of the cluster. One flag per owner shows or
 * hides all of its entries.
 */
#ifndef MK_CLUSTER_DIRECTORY_DIRECTORY_H
#define MK_CLUSTER_DIRECTORY_DIRECTORY_H

#include <meerkat/types.h>

#define MK_OWNERS 4096
#define MK_DIRECTORY_PARTS 4096

struct mk_place {
	uint64_t account;              /* fingerprint of the bare JID, 56 bits  */
	uint32_t resource;             /* the caller's; part of the key */
	uint16_t owner;                /* below MK_OWNERS                       */
	int8_t priority;
	uint32_t flags;                /* the caller's; below 2^19 */
};

/* An entry without its owner, packed into two numbers. b is never 0. */
struct mk_cell { uint64_t a, b; };
struct mk_cell mk_place_pack(const struct mk_place *p);
/* Any two numbers unpack to a valid entry. */
struct mk_place mk_place_unpack(struct mk_cell c, uint16_t owner);

struct mk_directory;
struct mk_directory *mk_directory_new(void);           /* all owners are hidden     */
void mk_directory_free(struct mk_directory **d);       /* there must be no readers left */

/* ---- the writing thread --------------------------------------------------------- */

/*
 * Adds an entry, or replaces the one with the same account, resource and owner. Returns true if it replaced
 * one, which is then in *was.
 */
bool mk_directory_put(struct mk_directory *d, const struct mk_place *p, struct mk_place *was);
/* Returns false if there was no such entry. Priority and flags of p are ignored. */
bool mk_directory_remove(struct mk_directory *d, const struct mk_place *p, struct mk_place *was);
void mk_directory_show(struct mk_directory *d, uint16_t owner, bool is_visible);
/*
 * Calls fn for the entries of one part, and advances *part, which starts at 0. Returns false after the last
 * part. Entries of one account are adjacent. An entry is removed if fn returns false; fn must not change the
 * table otherwise. With ten million entries, a part takes some tens of microseconds.
 */
bool mk_directory_part(struct mk_directory *d, uint32_t *part,
                   bool (*fn)(const struct mk_place *p, void *arg), void *arg);
size_t mk_directory_count(const struct mk_directory *d);

/* ---- any thread that is registered with mk_quiesce ------------------------------ */

/* Copies at most max entries of visible owners for the account, and returns their number. */
int mk_directory_find(const struct mk_directory *d, uint64_t account, struct mk_place *out, int max);
/* The same for hidden owners. */
int mk_directory_find_hidden(const struct mk_directory *d, uint64_t account, struct mk_place *out,
	int max);

#endif
