/*
 * mam/ctl.c - commands for operators: meerkatctl mam ...
 *
 * Of accounts and of rooms. In jobs of their own; what goes because of them goes like what is
 * over a quota, so that the other side of a conversation keeps its own.
 */
#include <meerkat/address_state.h>
#include <meerkat/auth.h>

#include "../lib/command-results/command_results.h"
#include "history.h"
#include "moved.h"

#include <meerkat/memory.h>
#include <meerkat/svc/rooms.h>

enum {
	SAMPLE = 5000,                 /* whose sizes are added up              */
	SHOWN_BYTES = 32 << 20,        /* of the messages in one answer         */
	SHOWN_ALWAYS = 2 << 20,        /* whatever the memory budget says       */
	SHOWN_TIES = 1000,             /* beyond the limit, with the same time  */
	SHOWN_OVERHEAD = 500,          /* what a row takes beside its message   */
};

#define COMMAND(id, words, route, whom, text, arg_list, ...)                   \
	static int run_##id(struct mk_inst *, struct mk_cmd *, struct mk_store *); \
	static const struct mk_command command_##id = { .size = sizeof(struct mk_command), \
		.name = words, .rest = (route), .doc = text, .args = arg_list, .run = run_##id, \
		.who = (whom), __VA_ARGS__ };                                              \
	static int run_##id(struct mk_inst *i, struct mk_cmd *c, struct mk_store *st)

#define USERS_TOO (MK_CMD_FOR_DOMAIN | MK_CMD_FOR_ACCOUNT)

#define ADDRESS { "address", MK_ARG_JID, false, "the address of an account or a room" }
static const struct mk_arg address_args[] = { ADDRESS, { 0 } };

static int away(struct mk_cmd *c, enum mk_store_status s)
{
	return cmd_storage_error(c, mk_store_code(s));
}

/* Whose archive is meant; one that is nobody's is a mistake. 0, or told. */
int owner_arg(struct mk_cmd *c, struct mk_store *st, struct owner *o)
{
	const struct mk_jid *j = mk_cmd_arg_jid(c, "address");
	bool is_room = mk_claim_domain(j).n != 0;
	int has_owner;

	if (mk_jid_local(j).n == 0 || !mk_jid_is_bare(j) || (!is_room && mk_domain_type(j) == NULL))
		return mk_cmd_fail(c, -MK_EJID, "%s is not the address of an account or a room here",
			mk_jid_full(j));
	has_owner = is_room ? 1 : mk_address_has_owner(st, j);
	if (has_owner < 0)
		return away(c, MK_STORE_RETRY);
	if (has_owner == 0)
		return mk_cmd_fail(c, -MK_ENOENT, "%s: no such account", mk_jid_full(j));
	*o = owner_of(j);
	return 0;
}

static void tell_time(struct mk_cmd *c, const char *key, int64_t id)
{
	cmd_time_if(c, key, id != 0, id != 0 ? mk_uid_time(id) : 0);
}

/* Of n messages; of more than SAMPLE as the newest of them are. */
static enum mk_store_status bytes_of(struct mk_store *st, struct owner o, uint64_t n, uint64_t *out)
{
	struct box_range r = { .after = INT64_MIN, .before = INT64_MAX, .limit = SAMPLE,
		.backward = true };
	struct box_sum sum = { 0 };
	enum mk_store_status s = box_add_up(st, o, &r, &sum);

	*out = (uint64_t)sum.bytes;
	if (n > (uint64_t)sum.entries && sum.entries != 0)
		*out = *out / (uint64_t)sum.entries * n;
	return s;
}

COMMAND(info, "mam info", "GET /archives/{address}", USERS_TOO,
	"Tells how many messages an archive has (estimated above 5000), and "
	"since when.",
	address_args, .result = "address, messages:int, bytes:int, first, last")
{
	static const struct box_range all = { .after = INT64_MIN, .before = INT64_MAX };
	struct ends ends;
	uint64_t n, bytes;
	struct owner o;
	enum mk_store_status s;
	int err = owner_arg(c, st, &o);

	(void)i;
	if (err < 0)
		return err;
	if ((s = box_count(st, o, &all, &n)) != MK_STORE_OK ||
	    (s = ends_read(st, o, &ends)) != MK_STORE_OK ||
	    (s = bytes_of(st, o, n, &bytes)) != MK_STORE_OK)
		return away(c, s);
	mk_cmd_str(c, "address", mk_jid_full(mk_cmd_arg_jid(c, "address")));
	mk_cmd_int(c, "messages", (int64_t)n);
	mk_cmd_int(c, "bytes", (int64_t)bytes);
	tell_time(c, "first", ends.id[0]);
	tell_time(c, "last", ends.id[1]);
	return 0;
}

COMMAND(preferences, "mam preferences", "GET /archives/{address}/preferences", USERS_TOO,
	"Shows whose messages an account wants in its archive "
	"(XEP-0441).",
	address_args, .result = "default, always, never")
{
	const struct mk_jid *j = mk_cmd_arg_jid(c, "address");
	struct prefs p;
	struct owner o;
	enum mk_store_status s;
	int err = owner_arg(c, st, &o);

	if (err < 0)
		return err;
	if (mk_claim_domain(j).n != 0)
		return mk_cmd_fail(c, -MK_EINVAL, "%s is a room: its owner decides whether it has "
			"an archive",
			mk_jid_full(j));
	if ((s = prefs_read(st, j, &p)) != MK_STORE_OK)
		return away(c, s);
	p = prefs_in_effect(i, &p);
	mk_cmd_str(c, "default", prefs_word(&p));
	mk_cmd_str(c, "always", p.always != NULL ? p.always : "");
	mk_cmd_str(c, "never", p.never != NULL ? p.never : "");
	prefs_clear(&p);
	return 0;
}

struct shown { struct shown *next; struct entry entry; int usec; };
struct showing {
	struct mk_cmd *cmd;
	struct mk_arena *arena;
	struct shown *oldest;
	int64_t left;                  /* -1: there are more                    */
	int ties;                      /* how many may follow beyond the limit  */
	int64_t last_ms;               /* messages of this time do not count    */
	size_t bytes;
	int err;
};

static void show_message(struct mk_cmd *c, struct owner o, const struct shown *s, bool hides)
{
	const struct entry *e = &s->entry;
	const char *old;
	char stamp[32];
	struct mk_arena *a = mk_arena_new();
	struct mk_elem *m = entry_read(a, o, e, &old), *author;

	if (m != NULL) {
		if (hides && (author = mk_elem_child(m, "x", MK_NS_ROOM_AUTHOR)) != NULL)
			mk_elem_remove(m, author);
		mk_cmd_row(c);
		mk_cmd_str(c, "id", mk_arena_printf(a, "%lld", (long long)e->id));
		mk_time_format(stamp, mk_uid_time(e->id));
		mk_cmd_str(c, "time", mk_cmd_flag(c, "microseconds")
			? mk_arena_printf(a, "%.23s%03dZ", stamp, s->usec) : stamp);
		mk_cmd_str(c, "from", mk_elem_attr(m, "from"));
		mk_cmd_str(c, "message", mk_elem_write(a, m).p);
		if (old != NULL)
			mk_cmd_str(c, "stanza_id", old);
	}
	mk_arena_free(&a);
}

/* The id below which `before` and `after` ask for messages. */
static int bound_arg(struct mk_cmd *c, int64_t *last_ms, int64_t *out)
{
	const char *before = mk_cmd_arg(c, "before"), *after = mk_cmd_arg(c, "after");
	int64_t until = 0, cursor = INT64_MAX;

	if (before != NULL && mk_time_parse(mk_strz(before), &until) < 0)
		return mk_cmd_fail(c, -MK_EINVAL, "a time is written like 2026-11-24T09:15:00Z");
	if (after != NULL && mk_parse_int(mk_strz(after), 0, INT64_MAX, &cursor) < 0)
		return mk_cmd_fail(c, -MK_EINVAL, "'after' must be the id of a message");
	if (mk_cmd_flag(c, "microseconds"))
		*last_ms = until++;
	*out = before != NULL && mk_uid_since(until) < cursor ? mk_uid_since(until) : cursor;
	return 0;
}

static bool add_shown(void *arg, const struct entry *e)
{
	struct showing *x = arg;

	/* The next page by time begins before the oldest message's, so a page must not end within a time. */
	if (x->ties > 0 &&
	    mk_uid_time(e->id) == (x->left == 0 ? mk_uid_time(x->oldest->entry.id) : x->last_ms))
		x->ties--;
	else if (x->left-- == 0)
		return false;
	struct shown *s = mk_arena_alloc(x->arena, sizeof *s);
	*s = (struct shown){ x->oldest, entry_copy(x->arena, e), 0 };
	x->oldest = s;
	x->bytes += e->xml.n + SHOWN_OVERHEAD;
	if (x->bytes > SHOWN_BYTES)
		x->err = mk_cmd_fail(x->cmd, -MK_ELIMIT, "these messages have more than %d MB; ask for fewer",
			SHOWN_BYTES >> 20);
	/* They are copied into rows and into the caller's answer. */
	else if (x->bytes > SHOWN_ALWAYS && x->bytes > mk_memory_allowance(x->bytes) / 2)
		x->err = mk_cmd_fail(x->cmd, -MK_EAGAIN,
			"the server has no memory for so many messages now; ask for fewer");
	return x->err == 0;
}

/* The fourth to sixth decimal of a time. */
static int usec_of(const char *stamp)
{
	const char *dot = stamp != NULL ? strchr(stamp, '.') : NULL;
	const size_t decimals = dot != NULL ? strspn(dot + 1, "0123456789") : 0;
	int usec = 0;

	for (size_t k = 4; k <= 6; k++)
		usec = usec * 10 + (k <= decimals ? dot[k] - '0' : 0);
	return usec;
}

/* Ids have milliseconds, so a message's position within its millisecond stands for the microseconds. The
 * list has whole milliseconds, and is cut to the page here. */
static void cut_by_microseconds(struct showing *x, int64_t limit)
{
	const int last_usec = usec_of(mk_cmd_arg(x->cmd, "before"));
	int64_t n = 0;

	for (struct shown *s = x->oldest; s != NULL; s = s->next, n++) {
		const int64_t ms = mk_uid_time(s->entry.id);

		if (ms == x->last_ms && s->usec == last_usec)
			s->next = NULL;
		else if (s->next != NULL && mk_uid_time(s->next->entry.id) == ms)
			s->next->usec = s->usec + (s->usec < 999);
	}
	for (; n > limit && x->oldest != NULL; n--, x->left = -1)
		x->oldest = x->oldest->next;
}

/* The newest are read first, and shown last. */
static int show_messages(struct mk_cmd *c, struct mk_store *st, const struct mk_jid *owner,
	const struct mk_jid *with, bool hides)
{
	struct box_range r = { .after = INT64_MIN, .with = with != NULL ? mk_jid_bare(with) : MK_STR_NONE,
		.backward = true, .needs_texts = true };
	struct showing x = { .cmd = c, .left = mk_cmd_arg_int(c, "limit", 50),
		.ties = mk_cmd_arg(c, "before") != NULL && mk_cmd_arg(c, "after") == NULL ? SHOWN_TIES : 0 };

	if (x.left < 1)
		return mk_cmd_fail(c, -MK_EINVAL, "'limit' is a number from 1 on");
	if (bound_arg(c, &x.last_ms, &r.before) < 0)
		return -MK_EINVAL;
	r.expected = (x.left < 50 ? (uint32_t)x.left : 50) + 1;
	x.arena = mk_arena_new();
	enum mk_store_status status = box_each(st, owner_of(owner), &r, add_shown, &x);
	if (status != MK_STORE_OK)
		x.err = away(c, status);
	if (mk_cmd_flag(c, "microseconds"))
		cut_by_microseconds(&x, mk_cmd_arg_int(c, "limit", 50));
	for (const struct shown *s = x.oldest; x.err == 0 && s != NULL; s = s->next)
		show_message(c, owner_of(owner), s, hides);
	if (x.err == 0 && x.left < 0)
		mk_cmd_more(c, mk_arena_printf(mk_store_arena(st), "%lld", (long long)x.oldest->entry.id));
	mk_arena_free(&x.arena);
	return x.err;
}

#define BEFORE { "before", MK_ARG_TEXT, true, "only those before a time, such as 2026-11-24T09:15:00Z" }
#define LIMIT { "limit", MK_ARG_INT, true, \
	"so many, the newest (50); with before, also all that have the time of the oldest one" }
#define AFTER { "after", MK_ARG_TEXT, true, "go on behind a page: the id of its oldest message" }
#define USEC { "microseconds", MK_ARG_FLAG, true, \
	"with before: each message has a time of its own, and the one at that time is included" }
static const struct mk_arg messages_args[] = { ADDRESS,
	{ "with", MK_ARG_JID | MK_ARG_ANYBODY, true, "only messages exchanged with this address" },
	BEFORE, LIMIT, AFTER, USEC, { 0 } };
COMMAND(messages, "mam messages", "GET /archives/{address}/messages", USERS_TOO,
	"Shows the last messages of an archive, the oldest first.", messages_args,
	.result = "[id, time, from, message, stanza_id]")
{
	const struct mk_jid *with = mk_cmd_arg_jid(c, "with");
	struct owner o;
	int r = owner_arg(c, st, &o);

	(void)i;
	if (r < 0)
		return r;
	if (with != NULL && !mk_jid_is_bare(with))
		mk_cmd_warn(c, "the resource in 'with' is ignored: these are the messages of all devices");
	return show_messages(c, st, mk_cmd_arg_jid(c, "address"), with, false);
}

struct reader { struct mk_store *st; const struct mk_jid *room, *who; int may; bool hides; };

static bool ask_room(struct mk_inst *giver, const void *fns, void *arg)
{
	const struct mk_room_readers_svc *svc = fns;
	struct reader *r = arg;

	r->may = svc->may_read(giver, r->st, r->room, r->who, &r->hides);
	return r->may == -MK_ENOENT;
}

/* The room comes first: its home has what is not written yet. */
static const struct mk_arg room_args[] = {
	{ "room", MK_ARG_JID | MK_ARG_ANYBODY, false, "the room's address" },
	{ "user", MK_ARG_JID, false, "the user's bare JID" }, BEFORE, LIMIT, AFTER, USEC, { 0 } };
COMMAND(room, "mam room", "GET /accounts/{user}/rooms/{room}/messages", USERS_TOO,
	"Shows the last messages of a room, as far as this user may read them.", room_args,
	.result = "[id, time, from, message, stanza_id]")
{
	const struct mk_jid *room = mk_cmd_arg_jid(c, "room");
	struct reader r = { st, room, mk_cmd_arg_account(c, "user", st), -MK_ENOENT, true };

	if (r.who == NULL)
		return -MK_ENOENT;
	if (mk_jid_is_bare(room))
		mk_service_each(i, mk_claim_domain(room), "room-readers", 1, ask_room, &r);
	if (r.may == 1)
		return show_messages(c, st, room, NULL, r.hides);
	return r.may == 0 ? mk_cmd_fail(c, -MK_EPERM, "%s may not read what was said in %s",
			mk_jid_full(r.who), mk_jid_full(room))
		: r.may == -MK_ENOENT ? mk_cmd_fail(c, r.may, "%s: no such room", mk_jid_full(room))
		: mk_cmd_fail(c, r.may, "the room does not answer");
}

static const struct mk_arg purge_args[] = { ADDRESS,
	{ "days", MK_ARG_INT, false, "only messages older than this many days; 0: all" },
	{ "with", MK_ARG_JID | MK_ARG_ANYBODY, true, "only messages exchanged with this address" },
	MK_ARG_DRY_RUN, { 0 } };
COMMAND(purge, "mam purge", "DELETE /archives/{address}/messages", MK_CMD_FOR_DOMAIN,
	"Removes messages from an archive, and their copies in the inbox, in offline storage and in waiting "
	"events.", purge_args, .result = "removed:int, copies:int, more:bool")
{
	const struct mk_jid *with = mk_cmd_arg_jid(c, "with");
	int64_t days = mk_cmd_arg_int(c, "days", -1);
	enum mk_store_status s;
	struct mk_deleted n;
	struct owner o;
	int err = owner_arg(c, st, &o);

	if (err < 0)
		return err;
	if (days < 0 || days > 36500)
		return mk_cmd_fail(c, -MK_EINVAL, "the number of days must be from 0 to 36500");
	if (with != NULL && !mk_jid_is_bare(with))
		return mk_cmd_fail(c, -MK_EINVAL, "a purge covers all devices of a contact, so 'with' must "
			"be an address without a resource");
	const struct mk_deletion d = { .size = sizeof d, .reason = MK_DELETE_PURGED,
		.owner = mk_cmd_arg_jid(c, "address"), .peer = with != NULL ? mk_jid_bare(with) : MK_STR_NONE,
		.until = days != 0 ? mk_cmd_older_than(c, days) - 1 : INT64_MAX,
		.is_dry_run = mk_cmd_is_dry_run(c) };
	/* Our queued rows first: those of a peer may share their text. */
	if ((s = see_appended(st, o)) != MK_STORE_OK)
		return away(c, s);
	err = mk_copies_delete(st, &d, &n);
	if (!d.is_dry_run)
		mk_log(i, MK_NOTICE, "archive purged", "owner=%s messages=%llu copies=%llu",
			mk_jid_full(d.owner), (unsigned long long)n.archived, (unsigned long long)n.others);
	if (err < 0)
		return mk_cmd_fail(c, err, "the purge is not finished, because storage does not answer or "
			"the server stops; repeat the command");
	mk_cmd_int(c, "removed", (int64_t)n.archived);
	mk_cmd_int(c, "copies", (int64_t)n.others);
	mk_cmd_bool(c, "more", false);
	return 0;
}

const struct mk_command *const mam_commands[] = { &command_info, &command_preferences,
	&command_messages, &command_room, &command_purge, &command_conversations, &command_owned,
	&command_delete, &command_deletions, &command_retention, &command_keep, &command_purge_sender, NULL };
