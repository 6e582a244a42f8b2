/*
 * store/generation.h - the server's side of meerkat/generation.h
 */
#ifndef MK_STORE_GENERATION_H
#define MK_STORE_GENERATION_H

#include <meerkat/conf.h>
#include <meerkat/generation.h>

/* For the process of a restore, before it opens storage: the answer for every outdated host. */
void mk_generation_override(enum mk_outdated answer);
/*
 * Accepts the hosts that the server of this data folder refuses, and calls fn with each. That server may be
 * another process, or stopped. Returns how many there are, or -MK_EIO after a line in d.
 */
int mk_generation_accept(const char *data_dir, void (*fn)(void *arg, const char *host), void *arg,
	struct mk_diag *d);
/* A hash of the name of the host that the backend uses; 0 if it tells none. Any thread; it never blocks. */
struct mk_store_backend;
uint64_t mk_generation_host(const struct mk_store_backend *b);
/* True if a backend has called mk_generation_watch. */
bool mk_generation_is_watched(void);
/* Has those backends compare their hosts, and returns the worst result. Blocks. */
enum mk_host_comparison mk_generation_compare(void);

#endif
