/*
 * chat/remove.c - an administrator deletes a message that a user has got in a direct chat
 *
 * In the command's job, on her home node. Its author may be gone, blocked, or on another server, so no stanza
 * is routed in his name. The copies are found by the message's place, which unlike its id is unique.
 */
#include "events.h"

#include <meerkat/address_state.h>
#include <meerkat/copies.h>
#include <meerkat/region.h>
#include <meerkat/rights.h>
#include <meerkat/svc/archive.h>

#include "../lib/command-results/command_results.h"
#include "../lib/first-giver/first_giver.h"
#include "../lib/json-members/json_members.h"

struct removal {
	struct mk_cmd_deferred *command;
	struct mk_stanza *notice; /* open */
};

static int delete_copies(struct mk_store *st, const struct mk_jid *owner, const struct mk_stanza *notice,
	const char *cursor)
{
	struct mk_elem *message = mk_elem_copy(mk_store_arena(st), mk_stanza_elem(notice)), *target;
	const struct mk_retraction r = { .owner = owner,
		.message = message,
		.uid = mk_uid(),
		.domain = mk_jid_domain(owner) };

	mk_elem_remove(message, mk_elem_child(message, "retract", NULL));
	target = mk_elem_add(message, "apply-to", "urn:xmpp:fasten:0");
	mk_elem_set(target, "id", cursor);
	mk_elem_add(target, "retract", "urn:esl:message-retract-by-stanza-id:0");
	if (!mk_retraction_is_enabled(&r))
		return 0;
	mk_retraction_note(NULL, &r);
	return mk_copies_delete(st,
		&(struct mk_deletion){ .size = sizeof(struct mk_deletion),
			.reason = MK_DELETE_RETRACTED_ABSENT,
			.owner = owner,
			.until = r.uid,
			.retraction = &r },
		NULL);
}

static void finish(struct removal *x, struct mk_json *answer)
{
	mk_cmd_answer(&x->command, answer);
	mk_stanza_unref(&x->notice);
	mk_free(x);
}

static void drop(void *removal)
{
	finish(removal, failure("try-again", "the server is stopping"));
}

static void append_notice(struct mk_stanza *notice, const struct mk_jid *owner, const struct mk_jid *with)
{
	struct mk_inst *archive;
	const struct mk_archive_svc *svc = service_at(mk_jid_domain(owner), "archive", &archive);
	const struct mk_archive_entry entry = { sizeof entry, mk_stanza_uid(notice), mk_jid_bare(with),
		mk_stanza_elem(notice) };

	if (svc != NULL)
		svc->append(archive, NULL, owner, &entry);
	watchers_tell_entry(owner, &entry);
}

/* At her home. Apps that have the message get an ordinary deletion. */
static void tell_apps(struct mk_inst *, struct mk_entity *e, const struct mk_jid *user, void *removal)
{
	struct removal *x = removal;
	struct mk_elem *id;

	mk_stanza_set_uid(x->notice, mk_uid());
	append_notice(x->notice, user, mk_stanza_from(x->notice));
	id = mk_elem_add(mk_stanza_root(x->notice), "stanza-id", "urn:xmpp:sid:0");
	mk_elem_set(id, "by", mk_jid_full(user));
	mk_elem_set_int(id, "id", mk_stanza_uid(x->notice));
	for (struct mk_session *s = e != NULL ? mk_entity_sessions(e) : NULL, *next; s != NULL; s = next) {
		next = mk_session_next(s);
		if (mk_session_is_open(s) && mk_session_is_available(s))
			mk_session_send(s, x->notice);
	}
	finish(x, success());
}

/* On his worker of this node, which need not be his home. */
static void tell_author(struct mk_inst *i, struct mk_entity *, const struct mk_jid *author, void *removal)
{
	struct removal *x = removal;

	append_notice(x->notice, author, mk_stanza_to(x->notice));
	mk_entity_post(i, mk_stanza_to(x->notice), tell_apps, x, drop);
}

static struct mk_stanza *notice_of(const struct mk_jid *author, const struct mk_jid *user, const char *target)
{
	struct mk_stanza *s = mk_stanza_new(MK_MESSAGE, "chat", author, user);
	char id[32];

	mk_token(id, sizeof id, 16);
	mk_stanza_set_id(s, id);
	mk_elem_set(mk_elem_add(mk_stanza_root(s), "retract", NS_RETRACT), "id", target);
	return s;
}

/* 1 if the author has an account in this cluster that is the asker's to change; 0, or an error. */
static int has_own_side(struct mk_cmd *c, struct mk_store *st, const struct mk_jid *author)
{
	const struct mk_jid *domain = mk_cmd_asked_by(c)->domain;

	if (mk_domain_type(author) == NULL || mk_region_is_remote(author) ||
		(domain != NULL && !mk_str_eq(mk_jid_domain(domain), mk_jid_domain(author))))
		return 0;
	const int r = mk_address_has_owner(st, author);

	/* His node may not have written the message yet. */
	return r > 0 && mk_append_flush_all(author) != MK_STORE_OK ? -MK_EAGAIN : r;
}

/* Her side comes last, because a repeat looks for the message there. */
static int remove_message(struct mk_inst *i, struct mk_cmd *c, struct mk_store *st,
	const struct mk_json *form)
{
	const struct mk_jid *user = mk_cmd_arg_jid(c, "user"), *author = mk_cmd_arg_jid(c, "with");
	struct mk_stanza *notice = notice_of(author, user, json_text_at(form, "id"));
	const int has_author = has_own_side(c, st, author);
	int r = has_author > 0 ? delete_copies(st, author, notice, json_text_at(form, "cursor")) : has_author;

	if (r < 0 || (r = delete_copies(st, user, notice, json_text_at(form, "cursor"))) < 0) {
		mk_stanza_unref(&notice);
		return cmd_storage_error(c, r);
	}
	struct removal *x = mk_alloc(sizeof *x);

	*x = (struct removal){ mk_cmd_defer(c), notice };
	mk_entity_post(i, has_author > 0 ? author : user, has_author > 0 ? tell_author : tell_apps, x, drop);
	return 0;
}

int run_remove(struct mk_inst *i, struct mk_cmd *c, struct mk_store *st)
{
	const struct mk_jid *user = mk_cmd_arg_account(c, "user", st), *with = mk_cmd_arg_jid(c, "with");

	if (user == NULL)
		return -MK_ENOENT;
	if (chat_type_of(i, with) != CHAT_DIRECT || mk_jid_bare_eq(with, user))
		return mk_cmd_fail(c, -MK_EINVAL, "'with' must be the bare address of another person");
	struct mk_json *answer = history_search(i, st,
		&(struct history_query){ .user = user,
			.with = with,
			.limit = 1,
			.id = mk_cmd_arg(c, "cursor") });
	const struct mk_json *form = first_row(answer);
	int r;

	if (json_optional_at(answer, "code") != NULL)
		r = mk_cmd_fail(c,
			mk_streq(json_text_at(answer, "code"), "not-found") ? -MK_ENOENT : -MK_EAGAIN, "%s",
			json_text_at(answer, "error"));
	else if (!mk_streq(json_optional_at(form, "kind"), "message") ||
		!mk_streq(json_optional_at(form, "from"), mk_jid_full(with)))
		r = mk_cmd_fail(c, -MK_ENOENT, "her history has no message by %s at that cursor",
			mk_jid_full(with));
	else
		r = remove_message(i, c, st, form);
	mk_json_free(&answer);
	return r;
}
