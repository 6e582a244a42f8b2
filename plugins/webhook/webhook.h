/*
 * webhook/webhook.h - what the plugin's files share
 */
#ifndef WEBHOOK_H
#define WEBHOOK_H

#include <meerkat/maker.h>
#include <meerkat/svc/http.h>
#include <meerkat/svc/rooms.h>

#include "../lib/base64url/base64url.h"

/* A URL is PATH/ROOM/SECRET, with the room's JID in base64url. */
#define WEBHOOK_PATH "/webhook/"
enum { HASH_BYTES = 32, MAX_PER_ROOM = 100, MAX_BODY = 256 * 1024 };

struct settings { const char *url; int64_t rate, max_text; };

enum { M_POSTED, M_REFUSED };

/* ---- webhook.c ---- */

/* How the URLs of a domain's webhooks begin. */
const char *base_url(struct mk_inst *i, struct mk_arena *a, struct mk_str domain);
/* The plugin that has the room's address, or NULL. */
const struct mk_room_posts_svc *rooms_of(struct mk_inst *i, const struct mk_jid *room,
	struct mk_inst **rooms_out);

/* ---- store.c ---- */

enum { C_DOMAIN, C_ROOM, C_NAME, C_HASH, C_CREATED, C_MAKER, C_GENERATION, C_MAKER_TOKEN, COLUMNS };
extern const struct mk_table webhook_table;
/* Whether the row was made for an earlier room, which went while the plugin was off: 1, 0 or -MK_EAGAIN. */
int store_is_stale(struct mk_store *st, const struct mk_value *row);
struct mk_maker store_maker(struct mk_store *st, const struct mk_value *row);
/* As mk_maker_check. */
int store_check_maker(struct mk_store *st, const struct mk_value *row);
/* These return 0 or -MK_EAGAIN. store_list erases stale rows. */
int store_list(struct mk_store *st, const struct mk_jid *room, struct mk_rows *out);
int store_erase_room(struct mk_inst *i, struct mk_store *st, const struct mk_jid *room);

/* ---- request.c, at any node; post.c, at the room's home ---- */

/* The cluster message "post" has the secret's hash, and then the text. */
void request_handle(struct mk_inst *i, const struct mk_http *h, struct mk_http_req *r);
mk_cluster_fn post_handle;

/* ---- commands.c ---- */

extern const struct mk_command *const webhook_commands[];

#endif
