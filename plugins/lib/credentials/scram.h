/*
 * credentials/scram.h - SCRAM keys as the text that MongooseIM writes
 */
#ifndef CREDENTIALS_SCRAM_H
#define CREDENTIALS_SCRAM_H

#include <meerkat/auth.h>

/* Keys of a password (prepared) for each of the hashes, as text in a. Jobs only. */
struct mk_str scram_write(struct mk_arena *a, uint32_t hashes, unsigned iterations, struct mk_str password);
/* Of a password in clear text (prepared). The salt is the same each time, as if the keys were stored. Jobs
 * only. */
void scram_derive(const struct mk_jid *user, enum mk_hash h, struct mk_str password, unsigned iterations,
	struct mk_scram_keys *out);
/* 1 found, 0 not among them, -MK_EINVAL: this is no such text. */
int scram_read(struct mk_arena *a, struct mk_str text, enum mk_hash want, struct mk_scram_keys *out);

#endif
