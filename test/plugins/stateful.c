/*
 * test/plugins/stateful.c - slots that an upgrade can't take along
 *
 * <take xmlns='urn:test:stateful' what='...'/> to the host gives the asking session a slot:
 * `plain` (neither packed nor rebuilt), `room` (the same on the account, with MK_SLOT_KEEPS),
 * `busy` (never ready to be packed) or `late` (ready at the third try). For a reload,
 * `unreadable` holds a message back and fails to unpack, and `one failed start` and `two failed starts` make
 * start() fail. The result has a child if the session had the packed slot already.
 */
#include <meerkat/plugin.h>

static uint32_t plain_slot, room_slot, busy_slot;
static _Atomic int refusals, failed_starts, unpack_result;

static int pack(struct mk_inst *, const struct mk_entity *, const struct mk_session *,
	const void *data, struct mk_pack *p)
{
	mk_pack_stanza(p, *(struct mk_stanza *const *)data);
	return refusals-- > 0 ? -MK_EAGAIN : 0;
}

static int unpack(struct mk_inst *, struct mk_entity *, struct mk_session *, void *,
	struct mk_unpack *, uint32_t)
{
	return unpack_result;
}

static void fini(void *held) { mk_stanza_unref(held); }

static enum mk_verdict on_out(struct mk_inst *, struct mk_ev_stanza *ev)
{
	struct mk_stanza **held = mk_session_slot_peek(ev->session, busy_slot);

	if (unpack_result == 0 || held == NULL || *held != NULL)
		return MK_NEXT;
	mk_stanza_keep(ev->stanza);
	*held = mk_stanza_ref(ev->stanza);
	return MK_DONE;
}

static int load(struct mk_module *m)
{
	static const struct mk_slot plain = { .size = sizeof plain, .scope = MK_SLOT_SESSION, .bytes = 1 };
	static const struct mk_slot room = { .size = sizeof room, .scope = MK_SLOT_ENTITY | MK_SLOT_KEEPS,
		.bytes = 1, .name = "room" };
	static const struct mk_slot busy = { .size = sizeof busy, .scope = MK_SLOT_SESSION,
		.bytes = sizeof(struct mk_stanza *), .fini = fini,
		.name = "busy", .version = 1, .pack = pack, .unpack = unpack };
	int r = mk_slot_register(m, &plain, &plain_slot);

	if (r == 0)
		r = mk_slot_register(m, &room, &room_slot);
	return r < 0 ? r : mk_slot_register(m, &busy, &busy_slot);
}

static enum mk_verdict on_iq(struct mk_inst *, struct mk_iq_req *r)
{
	const char *what = mk_elem_attr(mk_iq_payload(r), "what");
	struct mk_session *s = mk_iq_session(r);
	bool had_slot = mk_session_slot_peek(s, busy_slot) != NULL;

	if (mk_streq(what, "plain")) {
		mk_session_slot(s, plain_slot);
	} else if (mk_streq(what, "room")) {
		mk_entity_slot(mk_session_entity(s), room_slot);
	} else {
		refusals = mk_streq(what, "late") ? 2 : mk_streq(what, "busy") ? INT32_MAX : 0;
		failed_starts = mk_streq(what, "two failed starts") ? 2 : mk_streq(what, "one failed start");
		unpack_result = mk_streq(what, "unreadable") ? -MK_EINVAL : 0;
		mk_session_slot(s, busy_slot);
	}
	mk_iq_result(r, had_slot ? mk_elem_new(mk_iq_arena(r), "had", "urn:test:stateful") : NULL);
	return MK_DONE;
}

static int start(struct mk_inst *i)
{
	static const struct mk_iq iq = { .size = sizeof iq, .fn = on_iq, .xmlns = "urn:test:stateful",
		.name = "take", .flags = MK_IQ_SET | MK_IQ_HOST };
	int r = failed_starts-- > 0 ? -MK_EIO : mk_on_stanza_out(i, MK_PRIO_GUARD, MK_M_MESSAGE, on_out);

	return r < 0 ? r : mk_iq_handle(i, &iq);
}

MK_PLUGIN(stateful, "stateful", .flags = MK_PLUGIN_PER_TYPE, .version = "1",
	.summary = "Made for tests.", .load = load, .start = start)
