/*
 * xml/pack.h - values as bytes for another process (public half: meerkat/pack.h)
 *
 * The writer also gathers descriptors, which bytes can't hold. What it wrote may have keys in it:
 * it is overwritten before its memory is given back. The reader trusts no length.
 */
#ifndef MK_XML_PACK_H
#define MK_XML_PACK_H

#include <meerkat/pack.h>
#include <meerkat/upgrade.h>
#include "base/buf.h"

struct mk_pack {
	char *p;
	size_t n, size;
	int *fds;                      /* borrowed                              */
	uint32_t fds_n;
	bool with_streams;             /* for another process of this machine   */
	bool with_far;                 /* that process continues proxied clients */
	bool is_forced;                /* pack a busy entity, without the parts that are not ready */
	bool is_copy;                  /* a replica: the sessions continue here */
	bool is_local;                 /* for this process: stanzas are not serialised, */
	struct mk_stanza **stanzas;    /* but kept here as refs                 */
	uint32_t stanzas_n;
};
struct mk_unpack {
	const char *p, *end;
	int *fds;                      /* the caller's; -1: somebody has taken it */
	uint32_t fds_n;
	bool has_failed;
	const struct mk_pack *local;   /* the writer, if it is_local            */
};

/* with_streams: connections go along, and their keys. */
struct mk_pack *mk_pack_new(bool with_streams);
struct mk_pack *mk_pack_new_local(void);
void mk_pack_free(struct mk_pack **p);
/* For the next record. */
void mk_pack_clear(struct mk_pack *p);

/* Starts a part, which ends at mk_pack_part_end. A reader can skip a part as a whole. */
size_t mk_pack_part(struct mk_pack *p);
void mk_pack_part_end(struct mk_pack *p, size_t part);
/* Discards everything written since that mk_pack_part. */
void mk_pack_part_drop(struct mk_pack *p, size_t part);
/* Returns a reader for the next part, and advances u past it. */
struct mk_unpack mk_unpack_part(struct mk_unpack *u);
static inline bool mk_unpack_is_at_end(const struct mk_unpack *u)
{
	return u->has_failed || u->p == u->end;
}

void mk_pack_fd(struct mk_pack *p, int fd);
/* Returns a descriptor, which the caller now owns. If there is none, returns -1 and u fails. */
int  mk_unpack_fd(struct mk_unpack *u);
/* Closes those that nobody has taken. */
void mk_unpack_close(const struct mk_unpack *u);

#endif
