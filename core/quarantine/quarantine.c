/*
 * quarantine/quarantine.c - see quarantine.h
 */
#include "quarantine/quarantine.h"

#include <meerkat/hash.h>
#include <meerkat/log.h>
#include <meerkat/relay.h>
#include <meerkat/table_home.h>
#include "quarantine/crashes.h"
#include "session/erased.h"
#include "store/journal.h"
#include "store/store.h"
#include "base/ban.h"

static const struct mk_column columns[] = {
	[MK_QUARANTINE_SCOPE] = { "scope", MK_TEXT, MK_COL_PARTITION },        /* always "*" */
	[MK_QUARANTINE_ID] = { "id", MK_TEXT, MK_COL_SORT },
	[MK_QUARANTINE_SENDER] = { "sender", MK_TEXT, MK_COL_INDEX },          /* both are bare */
	[MK_QUARANTINE_RECIPIENT] = { "recipient", MK_TEXT, MK_COL_INDEX },
	[MK_QUARANTINE_REASON] = { "reason", MK_TEXT, 0 },
	[MK_QUARANTINE_PLUGIN] = { "plugin", MK_TEXT, 0 },
	[MK_QUARANTINE_FINGERPRINT] = { "fingerprint", MK_INT, 0 },            /* 0: it caused no crash */
	[MK_QUARANTINE_UID] = { "uid", MK_INT, 0 },
	[MK_QUARANTINE_STAGE] = { "stage", MK_INT, 0 },                        /* where a retry begins */
	[MK_QUARANTINE_STANZA] = { "stanza", MK_BLOB, 0 },
	{ NULL, 0, 0 }
};
const struct mk_table mk_quarantine_table = { .size = sizeof mk_quarantine_table, .version = 1,
	.name = "quarantine", .columns = columns, .needs = MK_NEEDS(0), .traits = MK_HOME_REGION,
	.addresses = MK_ADDRESSES({ "sender recipient", MK_ADDRESS_ERASED, NULL },
		{ "stanza", MK_ADDRESS_KEPT, "a message between other people" },
		{ "id reason plugin", MK_ADDRESS_NONE, NULL }) };

/* One thread, so that the first copy of a message is the one that stays. */
static struct mk_pool *pool;

void mk_quarantine_start(void) { pool = mk_store_pool_new("quarantine", 1); }

void mk_quarantine_stop(void) { mk_pool_free(&pool); }

/* ---- erasure ------------------------------------------------------------------------------- */

int mk_quarantine_is_erased(struct mk_store *st, const struct mk_value *row)
{
	int r = 0;

	for (int k = MK_QUARANTINE_SENDER; k <= MK_QUARANTINE_RECIPIENT && r == 0; k++) {
		struct mk_jid *party = NULL;
		int64_t until = 0;

		if (mk_jid_parse(mk_value_str(&row[k]), &party) == 0 &&
		    (r = mk_erased_until(st, party, &until)) == 0)
			r = until >= row[MK_QUARANTINE_UID].as.i;
		mk_jid_unref(&party);
	}
	return r;
}

int mk_quarantine_erase(struct mk_store *st, const struct mk_jid *user)
{
	const struct mk_value scope = mk_textz("*");

	for (int k = MK_QUARANTINE_SENDER; k <= MK_QUARANTINE_RECIPIENT; k++) {
		struct mk_value equals[MK_QUARANTINE_COLUMNS] = { 0 };
		const struct mk_range range = { .size = sizeof range, .equals = equals };
		enum mk_store_status s;

		equals[k] = mk_text(mk_jid_bare(user));
		s = mk_delete_range(st, &mk_quarantine_table, &scope, &range, NULL);
		if (s != MK_STORE_OK && s != MK_STORE_NOTFOUND)
			return -MK_EAGAIN;
	}
	return 0;
}

/* ---- adding -------------------------------------------------------------------------------- */

struct addition {
	struct mk_job job;
	struct mk_arena *arena;        /* has this struct, and the texts with a NUL at their end */
	struct mk_stanza *stanza;
	struct mk_value row[MK_QUARANTINE_COLUMNS];
	int result;
};

/* 1: it is stored now. 0: it needs no row. -MK_ELIMIT or -MK_EAGAIN. */
static int store(struct mk_store *st, const struct mk_value *row)
{
	const struct mk_range all = { .size = sizeof all };
	enum mk_store_status s = mk_get(st, &mk_quarantine_table, row, &(struct mk_row){ 0 });
	uint64_t count;
	int r;

	if (s != MK_STORE_NOTFOUND)
		return s == MK_STORE_OK ? 0 : -MK_EAGAIN;
	if (mk_count_rows(st, &mk_quarantine_table, row, &all, &count) != MK_STORE_OK)
		return -MK_EAGAIN;
	if (count >= MK_QUARANTINE_MAX)
		return -MK_ELIMIT;
	if (mk_put(st, &mk_quarantine_table, row, MK_ANY) != MK_STORE_OK)
		return -MK_EAGAIN;
	/* Checked after the write, so that an erasure at the same time sees the row or is seen here. */
	r = mk_quarantine_is_erased(st, row);
	if (r != 0)
		mk_delete(st, &mk_quarantine_table, row);
	return r < 0 ? r : !r;
}

static void run(struct mk_job *j, void *st)
{
	struct addition *a = MK_CONTAINER(j, struct addition, job);

	a->result = store(st, a->row);
	mk_store_job_end(st);
}

static const char *text_of(const struct addition *a, int column) { return a->row[column].as.b.p; }

static void log_result(const struct addition *a)
{
	if (a->result != 0)
		mk_log(NULL, MK_ERROR, a->result > 0 ? "a message is quarantined"
			: a->result == -MK_ELIMIT ? "the quarantine is full; a message waits for a restart"
			: "a message can't be quarantined now, and waits for a restart",
			"id=%s reason=%s plugin=%s from=%s to=%s", text_of(a, MK_QUARANTINE_ID),
			text_of(a, MK_QUARANTINE_REASON), text_of(a, MK_QUARANTINE_PLUGIN),
			text_of(a, MK_QUARANTINE_SENDER), text_of(a, MK_QUARANTINE_RECIPIENT));
}

static void done(struct mk_job *j)
{
	struct addition *a = MK_CONTAINER(j, struct addition, job);
	struct mk_arena *arena = a->arena;

	log_result(a);
	if (a->result < 0)
		mk_stanza_keep_for_restart(&a->stanza);
	else
		mk_stanza_unref(&a->stanza);
	mk_arena_free(&arena);
}

static uint8_t retry_stage(const struct mk_stanza *s, enum mk_hook hook, bool is_poison)
{
	uint8_t stage = mk_stanza_stage(s), progress = stage & MK_STAGE_FINISHED;
	uint8_t side = hook != MK_HOOK_stanza_recovered ? MK_STAGE_RECIPIENT_ONLY
		: stage & MK_STAGE_RECIPIENT_ONLY;

	/* A finished record also stands for the copy that has replaced it, and that is discarded. */
	return side | (is_poison && progress != MK_STAGE_ACCEPTED ? MK_STAGE_ROUTED : progress);
}

static struct mk_value copy(struct mk_arena *a, struct mk_str s)
{
	return mk_textz(mk_arena_strndup(a, s.p, s.n));
}

static struct addition *addition_new(struct mk_arena *arena, const struct mk_stanza *s,
	const struct mk_jid *to, enum mk_hook hook, const char *reason, const char *plugin,
	uint64_t fingerprint)
{
	struct addition *a = mk_arena_alloc(arena, sizeof *a);
	const int64_t uid = mk_stanza_uid(s);
	const unsigned long long id =
		mk_fnv64(fingerprint != 0 ? fingerprint : (uint64_t)uid, mk_jid_bare(to));
	struct mk_buf xml = { 0 };

	mk_stanza_render_alone(&xml, s, to);
	*a = (struct addition){ .job = { .run = run, .done = done }, .arena = arena,
		.row = { mk_textz("*"), mk_textz(mk_arena_printf(arena, "%016llx", id)),
			copy(arena, s->from != NULL ? mk_jid_bare(s->from) : MK_STR("")),
			copy(arena, mk_jid_bare(to)), copy(arena, mk_strz(reason)),
			copy(arena, mk_strz(plugin)), mk_int((int64_t)fingerprint), mk_int(uid),
			mk_int(retry_stage(s, hook, fingerprint != 0)),
			mk_blob(mk_arena_strndup(arena, xml.p, xml.n), xml.n) } };
	mk_buf_free(&xml);
	return a;
}

static void add(struct mk_stanza *s, const struct mk_jid *to, enum mk_hook hook, const char *reason,
	const char *plugin, uint64_t fingerprint)
{
	struct addition *a = addition_new(mk_arena_new(), s, to, hook, reason, plugin, fingerprint);

	/* It has no record yet if it comes from offline storage, whose row is about to be deleted. */
	if (mk_journal_is_open() && !mk_stanza_is_kept(s) && mk_stanza_may_wait(s))
		mk_journal_write(s);
	a->stanza = mk_stanza_ref(s);
	mk_pool_submit(pool, &a->job);
}

void mk_quarantine_add(struct mk_stanza *s, const struct mk_jid *to, enum mk_hook hook, const char *reason)
{
	add(s, to, hook, reason, "none", 0);
}

void mk_quarantine_add_unarchived(struct mk_stanza *s, const struct mk_jid *to, uint8_t stage)
{
	struct addition *a = addition_new(mk_arena_new(), s, to, MK_HOOK_stanza_recovered,
		"not archived, because mam was off after a crash", "mam", 0);
	/* The sender's and the recipient's copy have a row each. */
	const unsigned long long id = mk_fnv64(stage, mk_value_str(&a->row[MK_QUARANTINE_ID]));

	a->row[MK_QUARANTINE_ID] = mk_textz(mk_arena_printf(a->arena, "%016llx", id));
	a->row[MK_QUARANTINE_STAGE] = mk_int(stage);
	a->stanza = mk_stanza_ref(s);
	mk_pool_submit(pool, &a->job);
}

static const char *crash_reason(enum mk_hook hook)
{
	return hook == MK_HOOK_stanza_in || hook == MK_HOOK_s2s_in ? MK_QUARANTINE_UNCHECKED : "crash";
}

void mk_quarantine_add_poison(struct mk_stanza *s, const struct mk_jid *to, enum mk_hook hook,
	const char *plugin)
{
	add(s, to, hook, crash_reason(hook), plugin, mk_message_fingerprint(s));
}

int mk_quarantine_store_saved(struct mk_store *st, const struct mk_stanza *s, const struct mk_jid *to,
	enum mk_hook hook, const char *plugin, uint64_t fingerprint)
{
	/* The crash has lost the sender's archive row too, so a retry begins where a replay would. */
	struct addition *a = addition_new(mk_store_arena(st), s, to, MK_HOOK_stanza_recovered,
		crash_reason(hook), plugin, fingerprint);

	a->result = store(st, a->row);
	log_result(a);
	return a->result < 0 ? a->result : 0;
}

/* ---- reading ------------------------------------------------------------------------------- */

struct mk_stanza *mk_quarantine_parse(struct mk_str xml, int64_t uid, uint8_t stage)
{
	struct mk_stanza *s = mk_stanza_alloc();
	struct mk_elem *root;

	if (mk_elem_read(s->arena, xml, &root) < 0 || mk_stanza_adopt(s, root, NULL) < 0 ||
	    mk_stanza_read_addresses(s) < 0) {
		mk_stanza_unref(&s);
		return NULL;
	}
	s->uid = uid;
	s->time_ms = mk_wall_ms();
	s->stage = stage;
	s->flags |= MK_STANZA_REPLAYED;
	mk_stanza_seal(s);
	return s;
}
