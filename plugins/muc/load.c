/*
 * muc/load.c - reads a room from storage
 */
#include "tables.h"

#include <meerkat/cursor.h>

enum { ROWS = 1000 };

void room_unload(struct loaded *l)
{
	if (l == NULL)
		return;
	config_clear(&l->conf);
	for (uint32_t k = 0; k < l->n; k++) {
		mk_jid_unref(&l->affils[k].jid);
		mk_free(l->affils[k].nick);
		mk_free(l->affils[k].reason);
	}
	for (uint32_t k = 0; k < l->history_n; k++)
		mk_stanza_unref(&l->history[k].stanza);
	mk_free(l->history);
	mk_free(l->affils);
	mk_free(l->subject);
	mk_free(l->subject_nick);
	mk_free(l->subject_id);
	hats_free(&l->hats);
	mk_free(l->vcard);
	mk_free(l->avatar);
	mk_free(l->domain);
	mk_jid_unref(&l->jid);
	mk_free(l);
}

void loaded_add_affil(struct loaded *l, struct mk_inst *i, const struct mk_value *v)
{
	struct mk_jid *jid = NULL;

	if (mk_jid_parse(mk_value_str(&v[A_JID]), &jid) < 0) {
		mk_log(i, MK_ERROR, "a stored affiliation has an invalid address", "room=%s",
			mk_jid_full(l->jid));
		return;
	}
	MK_PUSH(l->affils, l->n) = (struct loaded_affil){ jid, value_dup(&v[A_NICK]), value_dup(&v[A_REASON]),
		(uint8_t)v[A_AFFILIATION].as.i, v[A_PASSWORD_ID].type != 0 ? v[A_PASSWORD_ID].as.i : 0 };
}

static int load_affils(struct loaded *l, struct mk_inst *i, struct mk_store *st)
{
	struct mk_str room = mk_strz(mk_jid_full(l->jid));
	struct mk_value key = mk_textz(l->domain);
	struct mk_value after[2] = { mk_text(room), mk_textz("") };
	const struct mk_value before[2] = { mk_text(key_behind(mk_store_arena(st), room)), mk_textz("") };
	struct mk_cursor c = { .table = &affil_table,
		.partition = &key,
		.after = after,
		.before = before,
		.first_page = ROWS };

	MK_EACH_ROW(row, st, &c)
		loaded_add_affil(l, i, row->v);
	return mk_store_code(c.status);
}

void loaded_set_row(struct loaded *l, const struct mk_value *v)
{
	struct mk_str secret = mk_value_str(&v[R_SECRET]);

	row_config(&l->conf, v);
	l->subject = value_dup(&v[R_SUBJECT]);
	l->subject_nick = value_dup(&v[R_SUBJECT_NICK]);
	l->subject_id = value_dup(&v[R_SUBJECT_ID]);
	l->subject_ms = v[R_SUBJECT_TIME].as.i;
	l->hats = hats_read(value_text(&v[R_HATS]));
	l->affil_version = v[R_VERSION].as.i;
	if (secret.n == sizeof l->secret)
		memcpy(l->secret, secret.p, secret.n);
}

/* l->is_found tells whether there is one. */
static int load_room(struct loaded *l, struct mk_inst *i, struct mk_store *st)
{
	const struct mk_value key[2] = { mk_textz(l->domain), mk_textz(mk_jid_full(l->jid)) };
	enum mk_store_status s;
	struct mk_row row;

	s = mk_get(st, &room_table, key, &row);
	if (s == MK_STORE_NOTFOUND)
		return 0;
	if (s != MK_STORE_OK)
		return mk_store_code(s);
	loaded_set_row(l, row.v);
	s = mk_get(st, &vcard_table, key, &row);
	if (s == MK_STORE_OK) {
		l->vcard = value_dup(&row.v[V_VCARD]);
		l->avatar = value_dup(&row.v[V_AVATAR]);
	} else if (s != MK_STORE_NOTFOUND) {
		return mk_store_code(s);
	}
	s = mk_get(st, &activity_table, key, &row);
	if (s == MK_STORE_OK)
		activity_read(&l->activity, row.v[M_HOUR].as.i, mk_value_str(&row.v[M_MESSAGES]));
	else if (s != MK_STORE_NOTFOUND)
		return mk_store_code(s);
	l->is_found = true;
	if (l->conf.is_logged) {
		int err = archive_recent(i, st, l->jid, (uint32_t)l->conf.history, &l->history,
			&l->history_n);
		if (err < 0)
			return err;
	}
	int err = load_affils(l, i, st);

	for (uint32_t k = 0; k < l->n; k++)
		l->affil_version ^= mav_hash(l->affils[k].jid, (enum affil)l->affils[k].affil);
	return err < 0 ? err : undecided_load(i, st, l);
}

int room_load(struct mk_inst *i, struct mk_store *st, const struct mk_jid *bare, const struct mk_stanza *,
	void **state_out)
{
	struct loaded *l = mk_alloc(sizeof *l);
	struct mk_str domain = mk_claim_domain(bare);
	int err;

	l->jid = mk_jid_ref(bare);
	l->domain = mk_strndup(domain.p != NULL ? domain.p : "", domain.n);
	err = load_room(l, i, st);
	if (err < 0)
		mk_metric_add(i, FAILED, 1);
	*state_out = err < 0 || !l->is_found ? NULL : l;
	if (*state_out == NULL)
		room_unload(l);
	return err;
}

static void swap(char **a, char **b)
{
	char *was = *a;

	*a = *b;
	*b = was;
}

void loaded_apply(struct room *r, struct loaded *l)
{
	struct config conf = r->conf;
	struct hats *hats = r->hats;

	r->conf = l->conf;
	l->conf = conf;
	r->hats = l->hats;
	l->hats = hats;
	r->is_stored = l->is_found;
	r->is_locked = l->is_locked;
	swap(&r->subject, &l->subject);
	swap(&r->subject_nick, &l->subject_nick);
	swap(&r->subject_id, &l->subject_id);
	swap(&r->vcard, &l->vcard);
	swap(&r->avatar, &l->avatar);
	r->subject_ms = l->subject_ms;
	r->affil_version = l->affil_version;
	for (uint32_t k = 0; k < l->n; k++) {
		room_set_affil(r, l->affils[k].jid, (enum affil)l->affils[k].affil, l->affils[k].nick,
			l->affils[k].reason);
		room_set_password_id(r, l->affils[k].jid, l->affils[k].password_id);
	}
}
