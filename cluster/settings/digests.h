/*
 * settings/digests.h - a keyed digest of each setting that should be equal on all nodes
 *
 * A list is text. Its first line identifies the key, and each further one is "DIGEST PARENT NAME", in the
 * order of the names.
 *
 * PARENT is -1 for a setting, which is compared among the nodes that have it. Otherwise the line is of an
 * entry, such as a domain, a plugin or a rule, whose absence is a difference too. The first PARENT bytes of
 * NAME then name the line that it belongs to, if any; nodes that lack that line are left out.
 *
 * Reports show NAME up to its first tab.
 */
#ifndef MK_CLUSTER_SETTINGS_DIGESTS_H
#define MK_CLUSTER_SETTINGS_DIGESTS_H

#include <stdint.h>

enum { MK_DIGEST_KEY = 32, MK_DIGEST_CHARS = 16, MK_DIGEST_SETTING = -1 };

struct mk_config;
struct mk_digests;

/* Of the running plugins and the core, as c configures them. Main thread. */
struct mk_digests *mk_digests_new(const struct mk_config *c, const uint8_t key[MK_DIGEST_KEY]);
void mk_digests_free(struct mk_digests **d);
/* The list; mk_free it. It reads the files whose content is compared, so it is not for workers. */
char *mk_digests_list(const struct mk_digests *d);

#endif
