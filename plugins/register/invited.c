/*
 * register/invited.c - registration by invitation (XEP-0445)
 *
 * The plugin invite knows the tokens. A stream keeps the one that its client has shown.
 */
#include "invited.h"

#include <meerkat/placement.h>
#include <meerkat/carry.h>
#include <meerkat/svc/invites.h>

#include "answer.h"

#define NOTE "register.token"

static const struct mk_invites_svc *service(struct mk_inst *i, struct mk_inst **inst)
{
	return mk_service_get(i, "invites", 1, inst);
}

bool invited_is_possible(struct mk_inst *i)
{
	struct mk_inst *inst;

	return service(i, &inst) != NULL;
}

const char *invited_token(const struct mk_stream *st) { return mk_stream_noted(st, NOTE); }

/* ---- showing a token ---------------------------------------------------------------------------- */

struct showing { struct mk_stream *stream; char *id, *token, *domain; int err; unsigned region; };

static void show_work(struct mk_inst *i, struct mk_store *st, void *data)
{
	struct showing *s = data;
	struct mk_inst *inst;
	const struct mk_invites_svc *svc = service(i, &inst);

	if (svc != NULL)
		s->err = svc->check(inst, st, mk_strz(s->domain), s->token);
}

static void locate_work(struct mk_inst *i, struct mk_store *st, void *data)
{
	struct showing *s = data;
	struct mk_inst *inst;
	const struct mk_invites_svc *svc = service(i, &inst);
	int r = svc != NULL ? svc->locate(inst, st, mk_strz(s->domain), s->token) : -MK_ENOENT;

	if (r > 0)
		s->region = (unsigned)r;
	else
		s->err = r;
}

/* The account is made in the region that has the invitation. */
static void show_in_region(const struct showing *s)
{
	struct mk_elem *iq = mk_elem_new(mk_turn_arena(), "iq", "jabber:client");

	mk_elem_set(iq, "type", "set");
	mk_elem_set(iq, "id", s->id);
	mk_elem_set(mk_elem_add(iq, "preauth", "urn:xmpp:pars:0"), "token", s->token);
	mk_stream_carry_request(s->stream, s->region, iq);
}

static void show_done(struct mk_inst *, void *data)
{
	struct showing *s = data;

	if (mk_stream_is_open(s->stream) && s->region != 0) {
		show_in_region(s);
	} else if (mk_stream_is_open(s->stream)) {
		if (s->err == 0)
			mk_stream_note(s->stream, NOTE, s->token);
		answer(s->stream, s->id, s->err == 0 ? 0 : s->err == -MK_ENOENT ? MK_ERR_ITEM_NOT_FOUND
			: MK_ERR_INTERNAL_SERVER_ERROR,
			s->err == -MK_ENOENT ? "The invitation is not valid, or not any more" : NULL);
	}
	mk_stream_release(s->stream);
	mk_free(s->id);
	mk_free(s->token);
	mk_free(s->domain);
	mk_free(s);
}

static void checked(struct mk_inst *i, void *data)
{
	struct showing *s = data;

	if (s->err == -MK_ENOENT && mk_region_others() != 0)
		mk_region_job(i, locate_work, show_done, s);
	else
		show_done(i, s);
}

void invited_show(struct mk_inst *i, struct mk_stream *st, const char *id, const struct mk_elem *preauth)
{
	const char *token = mk_elem_attr(preauth, "token");
	struct mk_str domain = mk_stream_domain(st);
	struct showing *s;

	if (token == NULL) {
		answer(st, id, MK_ERR_BAD_REQUEST, NULL);
		return;
	}
	s = mk_alloc(sizeof *s);
	s->stream = st;
	s->id = mk_strdup(id);
	s->token = mk_strdup(token);
	s->domain = mk_strndup(domain.p, domain.n);
	s->err = -MK_EAGAIN;
	mk_stream_hold(st);
	mk_job(i, show_work, checked, s);
}

/* ---- using it ------------------------------------------------------------------------------------- */

int invited_register(struct mk_inst *i, struct mk_store *st, const struct mk_jid *user,
	struct mk_str password, const char *token)
{
	struct mk_inst *inst;
	const struct mk_invites_svc *svc = service(i, &inst);
	int err = svc != NULL ? svc->take(inst, st, user, token) : token != NULL ? -MK_EPERM : 0;

	if (err < 0)
		return err;
	err = mk_region_check_name(st, user);
	if (err == 0)
		err = mk_account_set_password(st, user, password, true);
	if (svc != NULL && token != NULL)
		svc->taken(inst, st, user, token, err == 0);
	return err;
}

int invited_reset(struct mk_inst *i, struct mk_store *st, const struct mk_jid *user,
	struct mk_str password, const char *token)
{
	struct mk_inst *inst;
	const struct mk_invites_svc *svc = service(i, &inst);

	return token != NULL && svc != NULL ? svc->reset(inst, st, user, token, password) : 0;
}
