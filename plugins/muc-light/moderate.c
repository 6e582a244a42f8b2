/*
 * muc-light/moderate.c - deletes anybody's message, for an owner or an administrator
 *
 * The room sends the retraction (XEP-0424) in the author's name, because that is the one that apps apply.
 */
#include "light.h"

#include <meerkat/app_command.h>
#include <meerkat/chat.h>
#include <meerkat/sid.h>
#include <meerkat/svc/archive.h>

#include "../lib/command-results/command_results.h"
#include "../lib/json-members/json_members.h"

#define NS_RETRACT "urn:xmpp:message-retract:1"

struct moderating {
	struct mk_cmd_deferred *command;
	struct room *room;
	struct mk_jid *author;
	char id[];
};

static void finish(struct mk_inst *, bool is_kept, void *moderating)
{
	struct moderating *m = moderating;
	struct mk_json *answer = mk_json_object();

	mk_json_put(answer, "ok", mk_json_new_bool(is_kept));
	if (!is_kept) {
		json_put_text(answer, "error", "the server is stopping");
		json_put_text(answer, "code", "try-again");
	}
	mk_cmd_answer(&m->command, answer);
	room_unref(&m->room);
	mk_jid_unref(&m->author);
	mk_free(m);
}

static void drop(void *moderating)
{
	finish(NULL, false, moderating);
}

/* At the room's home. */
static void announce(struct mk_inst *i, struct mk_entity *, const struct mk_jid *room, void *moderating)
{
	struct moderating *m = moderating;
	struct mk_jid *from = NULL;
	char id[40];

	if (mk_jid_with_resource(room, mk_jid_bare(m->author), &from) < 0) {
		drop(m);
		return;
	}
	struct mk_stanza *s = mk_stanza_new(MK_MESSAGE, "groupchat", from, m->room->occupants.v[0].jid);
	struct mk_elem *root = mk_stanza_root(s);

	mk_jid_unref(&from);
	mk_token(id, sizeof id, 16);
	mk_stanza_set_id(s, id);
	mk_elem_add_text(root, "body", NULL, MK_STR("This message was deleted."));
	mk_elem_set(mk_elem_add(root, "retract", NS_RETRACT), "id", m->id);
	mk_elem_set(mk_elem_add(root, "fallback", MK_NS_FALLBACK), "for", NS_RETRACT);
	mk_elem_add(root, "store", "urn:xmpp:hints");
	mk_stanza_id_add(root, room, mk_stanza_uid(s));
	archive_said(i, NULL, room, s, m->author);
	send_to_all(i, NULL, &s, &m->room->occupants);
	mk_kept_then(i, room, finish, m);
}

/* Not a notice, an edit or the like, nor deleted already. */
static bool is_deletable(const struct mk_archive_entry *e)
{
	struct mk_json *form = e->message != NULL ? mk_chat_json(e->message, MK_STR_NONE, e->id) : NULL;
	const bool is = mk_streq(json_optional_at(form, "kind"), "message") &&
		!mk_json_bool(mk_json_get(form, "deleted"), true);

	mk_json_free(&form);
	return is;
}

int moderate(struct mk_inst *i, struct mk_cmd *c, struct mk_store *st, struct room *r)
{
	const char *named = mk_cmd_arg(c, "id");
	struct mk_archive_entry e = { .size = sizeof e };
	struct mk_inst *archive;
	const struct mk_archive_svc *svc = mk_service_get(i, "archive", 1, &archive);
	struct mk_jid *author = NULL;
	int64_t id = 0;
	int err = svc != NULL ? svc->find(archive, st, r->jid, named, &id) : -MK_ENOENT;

	if (err == 0 && (err = svc->get(archive, st, r->jid, id, &e)) == 0 &&
		(r->occupants.n == 0 || !is_deletable(&e) || mk_jid_parse(e.with, &author) < 0))
		err = -MK_ENOENT;
	if (err < 0) {
		room_unref(&r);
		return err == -MK_ENOENT ? mk_cmd_fail(c, err, "the room's archive has no such message")
					 : cmd_storage_error(c, err);
	}
	struct moderating *m = mk_alloc(sizeof *m + strlen(named) + 1);

	*m = (struct moderating){ mk_cmd_defer(c), r, author };
	memcpy(m->id, named, strlen(named) + 1);
	mk_entity_post(i, r->jid, announce, m, drop);
	return 0;
}
