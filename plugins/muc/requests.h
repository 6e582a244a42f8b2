/*
 * muc/requests.h - requests: the handlers of stanzas and commands
 *
 * A handler of a request to a room gets r NULL if there is no such room. It returns MK_DONE if it has
 * answered, what room_change_iq has returned, or MK_FAIL for bad-request.
 */
#ifndef MUC_REQUESTS_H
#define MUC_REQUESTS_H

#include "cluster.h"

/* How much one request may ask for: more is no list that a person changed. */
#define ITEMS_MAX 500

#define FORM_REGISTER NS_MUC "#register"

/* ---- join.c ----------------------------------------------------------------------------- */

/* r NULL: there is no such room. */
enum mk_verdict presence_handle(struct mk_inst *i, struct room *r, struct mk_ev_stanza *ev);
/* s (of from's seat) may be an error that tells that the seat's client is gone: it
 * leaves then (11.5). */
void presence_ghost(struct room *r, const struct mk_stanza *s);
#define JOIN_FIRST_TEXT "Join the room first."

/* ---- password.c ------------------------------------------------------------------------- */

/* 0, or the stanza error. Wrong ones are limited; the unknown users of another server count as one. */
uint16_t password_error(const struct room *r, const struct mk_jid *jid, struct mk_str password);
typedef enum mk_verdict password_accepted_fn(struct mk_inst *i, struct mk_ev_stanza *ev);
/* Asks `password_url` about the sender of a presence. Calls accepted, or refuses the presence. */
enum mk_verdict password_ask(struct mk_inst *i, struct mk_ev_stanza *ev, struct mk_str password,
	password_accepted_fn *accepted);
int password_check_settings(const struct mk_conf_view *v, struct mk_diag *d);
void password_check_service(struct mk_inst *i, struct mk_check *c, struct mk_store *st);

/* ---- message.c -------------------------------------------------------------------------- */

enum mk_verdict message_handle(struct mk_inst *i, struct room *r, struct mk_ev_stanza *ev);
/* Sends st, the finished message of s, to all, and keeps it. ev may be NULL, and source 0. */
void message_publish(struct room *r, const struct seat *s, const struct mk_ev_stanza *ev, int64_t source,
	struct mk_stanza *st);
/* An answer that mk_iq_ask does not wait for. r may be NULL. */
enum mk_verdict occupant_answer(struct room *r, struct mk_ev_stanza *ev);
/* IQ requests to occupants. */
enum mk_verdict occupant_iq(struct mk_inst *i, struct room *r, struct mk_ev_stanza *ev);

/* ---- retract.c -------------------------------------------------------------------------- */

enum mk_verdict moderate_iq(struct mk_inst *i, struct room *r, struct mk_iq_req *q);
/* If what o is about to say takes back something of its own (XEP-0424): that goes.
 * is_archived: the archive gets s. */
void message_retract(struct room *r, const struct occupant *o, const struct mk_stanza *s, bool is_archived);
/* While i runs, histories lose what their archives lose by a purge or a retraction. */
int retract_start(struct mk_inst *i);

/* ---- invite.c --------------------------------------------------------------------------- */

/*
 * A message to the room that is not of type groupchat (or carries <x
 * xmlns='…#user'> with <invite/> or <decline/>, or a form of muc#request). MK_NEXT:
 * it is none of that. MK_DONE: seen to, answered with room_refuse if need be; or what
 * room_change_ev returned.
 */
enum mk_verdict invite_message(struct room *r, struct mk_ev_stanza *ev);

/* ---- direct.c --------------------------------------------------------------------------- */

/* Sends a room <direct by='' guest=''/> of NS_OPERATOR for each direct invitation to it. */
int direct_start(struct mk_inst *i);

/* ---- voice.c ---------------------------------------------------------------------------- */

enum mk_verdict voice_message(struct room *r, struct mk_ev_stanza *ev);

/* ---- owner.c ---------------------------------------------------------------------------- */

enum mk_verdict owner_iq(struct mk_inst *i, struct room *r, struct mk_iq_req *q);

/* ---- owner_workarounds.c ---------------------------------------------------------------- */

/* muc_limits for the form of this sender. */
struct config_limits limits_for(const struct room *r, const struct mk_jid *sender);
/* Sets only_adds of the submitted lists that the sender's app has cut. Whether there is one. */
bool find_cut_lists(const struct room *r, const struct mk_jid *sender, struct form_jids *admins,
	struct form_jids *owners);
void warn_of_cut_list(const struct room *r, const struct mk_jid *owner);
/* What the occupants are to be told of new settings. */
struct news {
	int codes[4];         /* as config_changes has them */
	bool logging_changes; /* 104, unless there is another code or archive_tell tells of it */
	bool whois_changes;   /* all get the presences again */
};
/* r does not have the settings c yet. */
void adjust_news(const struct room *r, const struct config *c, struct news *n);

/* ---- admin.c ---------------------------------------------------------------------------- */

enum mk_verdict admin_iq(struct mk_inst *i, struct room *r, struct mk_iq_req *q);
/* The nickname as resourceprep has it, in arena a; NULL with *error_out if it can't be
 * one, or somebody else has it (7.10). */
const char *nick_to_reserve(const struct room *r, struct mk_arena *a, struct mk_str nick,
	const struct mk_jid *user, uint16_t *error_out);

/* ---- register.c ------------------------------------------------------------------------- */

enum mk_verdict register_iq(struct mk_inst *i, struct room *r, struct mk_iq_req *q);
/* An admin's answer to a request for registration (9.9). */
enum mk_verdict register_message(struct room *r, struct mk_ev_stanza *ev, const struct mk_elem *x);

/* ---- hats_commands.c -------------------------------------------------------------------- */

enum mk_verdict commands_iq(struct mk_inst *i, struct room *r, struct mk_iq_req *q);
/* <item/>s of the commands that asker may use. */
void commands_items(const struct room *r, const struct mk_jid *asker, struct mk_elem *query);

/* ---- avatar.c --------------------------------------------------------------------------- */

enum mk_verdict avatar_iq(struct mk_inst *i, struct room *r, struct mk_iq_req *q);
/* What the form of disco#info has of it. */
void avatar_info(const struct room *r, struct mk_elem *x);

/* ---- disco.c ---------------------------------------------------------------------------- */

enum mk_verdict service_disco(struct mk_inst *i, struct mk_iq_req *q);
enum mk_verdict room_disco(struct mk_inst *i, struct room *r, struct mk_iq_req *q);
void host_items(struct mk_inst *i, const struct mk_jid *about, const char *node, const struct mk_jid *asker,
	struct mk_elem *query);

/* ---- post.c ----------------------------------------------------------------------------- */

int posts_start(struct mk_inst *i);
enum mk_verdict post_iq(struct mk_inst *i, struct room *r, struct mk_iq_req *q);

/* ---- ctl.c ------------------------------------------------------------------------------ */

enum mk_verdict operator_iq(struct mk_inst *i, struct room *r, struct mk_iq_req *q);
enum mk_verdict operator_list(struct mk_inst *i, struct mk_iq_req *q); /* to the service */
/* The one question of operators for which a room is not loaded. */
#define HEADCOUNT "headcount"
extern const struct mk_command *const muc_commands[];
/* What a command asks a room, on whatever node that is at home. */
#define OPERATOR "operator"
mk_cluster_fn operator_ask;
/* In a job: the answer of a room or the service, of the store's arena, or NULL: none came. */
const struct mk_elem *operator_question(struct mk_inst *i, struct mk_store *st, const struct mk_jid *room,
	bool is_set, const struct mk_elem *payload);
/* For a command: the answer's payload (NULL if it has none), and 0; or a failure that is told. */
int operator_ask_room(struct mk_inst *i, struct mk_cmd *cmd, struct mk_store *st, const struct mk_jid *room,
	bool is_set, const struct mk_elem *payload, const struct mk_elem **out);
/* Each child of e as a row with these attributes. */
int operator_rows(struct mk_cmd *c, const struct mk_elem *e, const char *const *keys);
/* A persistent room without anybody in it. */
enum mk_verdict operator_make(struct mk_inst *i, struct mk_iq_req *q, const char *owner);

/* ---- visit.c ---------------------------------------------------------------------------- */

/* What an operator asks for a user: as that user may have it. who: of his account, or of a client. */
enum mk_verdict visitor_iq(struct mk_inst *i, struct room *r, struct mk_iq_req *q, const char *who);
extern const struct mk_command command_invite, command_listed;
extern const struct mk_command command_open, command_enter, command_leave, command_say, command_people,
	command_members;
/* Offers svc:room-readers/1. */
int visit_start(struct mk_inst *i);

/* ---- portable.c ------------------------------------------------------------------------- */

/* Rooms of other servers. */
int portable_start(struct mk_inst *i);
enum mk_verdict moved_iq(struct mk_inst *i, struct mk_iq_req *q);
/* The subject that a later import brings. Occupants see it when they enter again. */
enum mk_verdict moved_subject_iq(struct room *r, struct mk_iq_req *q);
/* Closes an empty room, so that its history is read again with the messages that an import adds. */
enum mk_verdict unload_iq(struct room *r, struct mk_iq_req *q);

/* ---- removal.c -------------------------------------------------------------------------- */

/* From now on, rooms in memory forget the affiliations of accounts that are removed. */
int removal_start(struct mk_inst *i);

/* ---- pack.c ----------------------------------------------------------------------------- */

/* To another process: 0 or -MK_EAGAIN; there, in e's slot. */
int room_pack(const struct room *r, struct mk_pack *p);
void room_unpack(struct mk_inst *i, struct mk_entity *e, struct mk_unpack *u);

/* ---- slot.c ----------------------------------------------------------------------------- */

int room_load_slots(struct mk_module *m);

/* ---- guard.c ---------------------------------------------------------------------------- */

/* MK_NEXT: it may go on to room_take(). */
enum mk_verdict guard_ask(struct mk_inst *i, const struct room *r, struct mk_ev_stanza *ev);

/* ---- muc.c ------------------------------------------------------------------------------ */

/* What came for a room, or for one that does not exist. */
enum mk_verdict room_take(struct mk_inst *i, struct room *r, struct mk_ev_stanza *ev);

#endif
