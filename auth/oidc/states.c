/*
 * oidc/states.c - a person's states, and the events that change them
 *
 * README.md has the same table, and test_oidc_states.py tries each of its cells.
 */
#include "oidc.h"

#include <meerkat/person.h>
#include <meerkat/retention.h>

#define ACTIVE STATE_ACTIVE
#define LAPSED STATE_LAPSED
#define EXPIRED STATE_EXPIRED
#define REVOKED STATE_REVOKED
#define OUTSIDE STATE_NOT_A_MEMBER
#define LINKED STATE_LINKED

/* Only ACTIVE leads to LAPSED, so nobody gets that time twice, or gets her access back by it. */
/* clang-format off */
static const enum state changes[STATES][EVENTS] = {
	/*            no answer  confirmed  no group  lapse    outdated  refusal  time is up */
	[LINKED]  = { LINKED,    LINKED,    LINKED,   LINKED,  LINKED,   LINKED,  LINKED },
	[ACTIVE]  = { ACTIVE,    ACTIVE,    OUTSIDE,  LAPSED,  EXPIRED,  REVOKED, EXPIRED },
	[LAPSED]  = { LAPSED,    ACTIVE,    OUTSIDE,  LAPSED,  EXPIRED,  REVOKED, EXPIRED },
	[OUTSIDE] = { OUTSIDE,   ACTIVE,    OUTSIDE,  EXPIRED, EXPIRED,  REVOKED, OUTSIDE },
	[REVOKED] = { REVOKED,   ACTIVE,    OUTSIDE,  REVOKED, REVOKED,  REVOKED, REVOKED },
	[EXPIRED] = { EXPIRED,   EXPIRED,   EXPIRED,  EXPIRED, EXPIRED,  EXPIRED, EXPIRED },
};
/* clang-format on */

const char *state_name(enum state state)
{
	static const char *const names[STATES] = { "linked", "active", "revoked", "expired", NOT_A_MEMBER,
		"lapsed" };

	return names[state];
}

enum state state_after(enum state state, enum event event)
{
	return changes[state][event];
}

bool state_time_is_up(const struct conf *c, const struct person *p, bool has_token)
{
	const int64_t lapsed_ms = mk_wall_ms() - p->v[C_LAPSED].as.i;

	/* A clock that goes back must not lengthen it. */
	if (p->state == LAPSED)
		return lapsed_ms > GRACE_MS || lapsed_ms < -HOUR_MS;
	return p->state == ACTIVE && !has_token &&
		mk_retention_ms() - p->v[C_CONFIRMED].as.i > c->login_lifetime;
}

static void ask_to_log_in(struct mk_inst *i, struct mk_arena *a, const struct mk_jid *user)
{
	struct mk_jid *domain = mk_jid_to_domain(user);
	struct mk_stanza *s = mk_stanza_new(MK_MESSAGE, "chat", domain, user);
	const char *text = mk_arena_printf(a,
		"Your company login has expired. To keep chatting, log in again within 24 hours: %s",
		login_start_url(a, mk_inst_conf(i), domain));
	char id[32];

	mk_token(id, sizeof id, 16);
	mk_stanza_set_id(s, id);
	mk_elem_add_text(mk_stanza_root(s), "body", NULL, mk_strz(text));
	mk_send(&s);
	mk_jid_unref(&domain);
}

int state_change(struct mk_inst *i, struct mk_store *st, struct person *p, enum event event, const char *why)
{
	const enum state before = p->state;

	p->state = state_after(before, event);
	if (p->state == LAPSED && before != LAPSED)
		p->v[C_LAPSED] = mk_int(mk_wall_ms());
	if (p->state == EXPIRED)
		p->v[C_TOKEN] = mk_absent();
	const enum mk_store_status s = person_put(st, p);
	if (s != MK_STORE_OK || p->state == before)
		return s <= MK_STORE_CONFLICT ? 0 : -MK_EAGAIN;
	struct mk_jid *user = person_account(p->v);
	mk_log(i, MK_NOTICE, "a person's state has changed", "user=%s state=%s reason=%s", mk_jid_full(user),
		state_name(p->state), why);
	if (p->state == LAPSED)
		ask_to_log_in(i, mk_store_arena(st), user);
	const int r = mk_person_refresh(st, user); /* after a failure, the core asks again by itself */
	mk_jid_unref(&user);
	return r;
}
