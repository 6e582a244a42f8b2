/*
 * meerkat/server.h - the server as a whole, for who tells others about it
 */
#ifndef MK_SERVER_H
#define MK_SERVER_H

#include <meerkat/types.h>

MK_BEGIN_DECLS

/* All metrics as OpenMetrics text (what `meerkatctl metrics` prints), in a. Takes
 * a while: jobs only. */
MK_API struct mk_str mk_metrics_write(struct mk_arena *a);
/* The same in the older text format of Prometheus (`meerkatctl metrics --plain`). */
MK_API struct mk_str mk_metrics_write_plain(struct mk_arena *a);
/* Whether people can log in: it listens, is not stopping, and every storage
 * backend is healthy. If not, *why_out (not NULL) is a short text. Any thread. */
MK_API bool mk_server_is_ready(const char **why_out);
/* The same without storage, which clients that resume or log in from the cache don't need. */
MK_API bool mk_server_is_serving(const char **why_out);
/*
 * True while this node of a cluster may have missed changes to passwords, tokens and suspensions
 * for longer than cluster.max_isolation. The server is not serving then, and refuses SASL and HTTP logins. A
 * plugin that checks stored credentials in another way answers with a temporary failure, too. Any thread.
 */
MK_API bool mk_logins_are_refused(void);
/* The accounts of all domains, as far as their sources can count. 0, or the error of a source
 * that does not answer. Jobs only. */
MK_API int mk_server_count_accounts(struct mk_store *st, uint64_t *count_out);
/*
 * For a plugin that joins servers with separate databases. mk_server_key derives its keys from
 * this secret. Once a server has adopted another one, it derives them from that until the process ends. Keys
 * that it has given out before are then void. Any thread.
 */
#define MK_SERVER_SECRET 32
MK_API void mk_server_secret(uint8_t secret_out[MK_SERVER_SECRET]);
MK_API void mk_server_adopt_secret(const uint8_t secret[MK_SERVER_SECRET]);
/*
 * mk_server_key for signing credentials, whose secret an operator may change. Sign with the first
 * key, and accept each. Returns their number. Until a change, the only one is mk_server_key's. Any thread.
 */
#define MK_SIGNING_KEYS 2
MK_API unsigned mk_server_signing_keys(const char *purpose, uint8_t keys_out[MK_SIGNING_KEYS][32]);
/* The secrets of those keys, until the process ends. also_accepted may be NULL. Any thread. */
MK_API void mk_server_set_signing_secrets(const uint8_t current[MK_SERVER_SECRET],
	const uint8_t *also_accepted);
MK_API const char *mk_server_version(void);
/* The file with the certificates of the authorities that this system trusts (PEM), for who
 * connects to other servers by a library that has to be told; NULL: none was found. Any
 * thread. */
MK_API const char *mk_ca_bundle(void);

MK_END_DECLS
#endif
