/*
 * lease/message.c - what nodes send to each other, and what an upgrade or a restart hands on
 *
 * There is one kind of message. It has the sender's whole opinion, so a lost one needs no repair:
 *
 *	epoch, and whether the sender has been a member
 *	its request: the time by its clock, and the length of the lease
 *	its grant: the time of the receiver's last request; 0 if it grants none
 *	its reports: a process and flags, for each member that has any
 *	the view as text, if the receiver has an older one
 */
#include "cluster/lease/inner.h"

#include <meerkat/array.h>
#include <meerkat/hash.h>
#include "cluster/wire/field.h"
#include "base/ban.h"

#define TIME_MAX   (INT64_MAX / 4)
#define LENGTH_MAX (86400000 * MS)
#define TAG_ROW_CONFIRMED 1
#define TAG_ROW_REFUSED   2

static void add_view(struct mk_buf *b, const struct mk_view *v)
{
	struct mk_buf text = { 0 };

	if (v != NULL)
		mk_view_write(&text, v);
	mk_field_add_str(b, (struct mk_str){ text.p, text.n });
	mk_buf_free(&text);
}

static mk_usec read_time(struct mk_fields *f) { return (mk_usec)mk_field_int(f, TIME_MAX); }

/* ---- sending ------------------------------------------------------------------------- */

static void add_reports(const struct mk_lease *l, struct mk_buf *b, mk_usec now)
{
	uint32_t n = 0;

	EACH_MEMBER(m, &l->view)
		n += mk_fence_report(l, m, now) != 0;
	mk_field_add_int(b, n);
	EACH_MEMBER(m, &l->view) {
		unsigned flags = n != 0 ? mk_fence_report(l, m, now) : 0;

		if (flags == 0)
			continue;
		mk_field_add_u64(b, m->process);
		mk_field_add_int(b, flags);
	}
}

static bool is_excluded(const struct mk_lease *l, uint64_t process)
{
	int k = mk_view_find(&l->view, process);

	return k >= 0 && (l->view.member[k].flags & MK_VIEW_EXCLUDED);
}

static void send_message(const struct mk_lease *l, const struct peer *p, const struct mk_buf *reports,
	mk_usec now)
{
	struct mk_buf b = { 0 };

	mk_field_add_int(&b, l->view.epoch);
	mk_field_add_int(&b, l->was_member);
	mk_field_add_int(&b, (uint64_t)now);
	mk_field_add_int(&b, (uint64_t)l->length);
	/* The receiver's name may have a new process by now, for which the grant is not meant. */
	mk_field_add_u64(&b, p->process);
	mk_field_add_int(&b, is_excluded(l, p->process) ? 0 : (uint64_t)p->its_request);
	mk_buf_add(&b, reports->p, reports->n);
	add_view(&b, p->epoch < l->view.epoch ? &l->view : NULL);
	l->conf.send(l->conf.arg, p->name, (struct mk_str){ b.p, b.n });
	mk_buf_free(&b);
}

void mk_lease_send(struct mk_lease *l, mk_usec now)
{
	struct mk_buf reports = { 0 };
	uint64_t reported;
	bool is_due;

	add_reports(l, &reports, now);
	reported = mk_fnv64(l->view.epoch, (struct mk_str){ reports.p, reports.n });
	is_due = now >= l->next_request || reported != l->reported;
	if (is_due)
		l->next_request = now + scaled(l, ASK_INTERVAL);
	l->reported = reported;
	for (uint32_t k = 0; k < l->peers_n; k++) {
		if (is_due || l->peers[k]->needs_message)
			send_message(l, l->peers[k], &reports, now);
		l->peers[k]->needs_message = false;
	}
	mk_buf_free(&reports);
}

/* ---- receiving ----------------------------------------------------------------------- */

struct message {
	uint64_t epoch, receiver;
	bool was_member;
	mk_usec request, length, grant;
	uint32_t reports_n;
	struct report reports[MK_NODES_MAX];
	struct mk_str view;
};

static bool read_message(struct mk_str bytes, struct message *m)
{
	struct mk_fields f = mk_fields_of(bytes);

	m->epoch = mk_field_int(&f, UINT64_MAX);
	m->was_member = mk_field_int(&f, 1);
	m->request = read_time(&f);
	m->length = (mk_usec)mk_field_int(&f, LENGTH_MAX);
	m->receiver = mk_field_u64(&f);
	m->grant = read_time(&f);
	m->reports_n = (uint32_t)mk_field_int(&f, MK_NODES_MAX);
	for (uint32_t k = 0; k < m->reports_n; k++) {
		m->reports[k].process = mk_field_u64(&f);
		m->reports[k].flags = (unsigned)mk_field_int(&f, UINT8_MAX);
	}
	m->view = mk_field_str(&f, MK_FRAME_CONTROL_MAX);
	return mk_fields_end(&f) == 0;
}

static bool adopt_if_newer(struct mk_lease *l, struct mk_str text, mk_usec now)
{
	struct mk_view *v = mk_alloc(sizeof *v);
	bool is_valid = mk_view_read(text, v);

	if (is_valid && v->epoch > l->view.epoch) {
		mk_lease_adopt(l, v, now);
		l->row.next_read = 0;
	}
	mk_free(v);
	return is_valid;
}

static void take_reports(struct mk_lease *l, struct peer *p, const struct message *m, mk_usec now)
{
	MK_GROW(p->reports, m->reports_n);
	p->reports_n = m->reports_n;
	for (uint32_t k = 0; k < m->reports_n; k++) {
		p->reports[k] = m->reports[k];
		mk_lease_flag(l, m->reports[k].process, m->reports[k].flags, now);
	}
}

bool mk_lease_receive(struct mk_lease *l, const char *name, uint64_t process, struct mk_str bytes,
	mk_usec now)
{
	struct message m;
	struct peer *p;
	bool is_out;

	if (!read_message(bytes, &m))
		return false;
	if (m.receiver != l->conf.process)
		return true;
	if (m.view.n != 0 && !adopt_if_newer(l, m.view, now))
		return false;
	p = mk_lease_add_peer(l, name, process, now);
	if (p == NULL)
		return true;
	/* After a silence, the peer may be paused and wait for this answer. */
	p->needs_message |= !mk_lease_is_fresh(l, p, now);
	if (p->heard_at != 0 && now - p->heard_at > scaled(l, LEASE_LENGTH))
		p->back_at = now;
	p->heard_at = now;
	p->epoch = m.epoch;
	/* The opinions of an excluded process don't count, nor those about a view that this one lacks. */
	is_out = is_excluded(l, process) || (m.was_member && mk_view_find(&l->view, process) < 0);
	if (is_out || m.epoch > l->view.epoch)
		return true;
	take_reports(l, p, &m, now);
	if (!is_excluded(l, process))
		mk_lease_grant(l, p, m.request, m.length, m.grant, now);
	return true;
}

/* ---- upgrade ------------------------------------------------------------------------- */

void mk_lease_pack(const struct mk_lease *l, struct mk_buf *b)
{
	add_view(b, &l->view);
	mk_field_add_int(b, l->is_over);
	mk_field_add_int(b, (uint64_t)l->confirmed_at);
	mk_field_add_int(b, l->peers_n);
	for (uint32_t k = 0; k < l->peers_n; k++) {
		const struct peer *p = l->peers[k];

		mk_field_add_str(b, mk_strz(p->name));
		mk_field_add_u64(b, p->process);
		mk_field_add_int(b, (uint64_t)p->promised_until);
		mk_field_add_int(b, (uint64_t)p->asked_at);
		mk_field_add_int(b, (uint64_t)p->lease_until);
		mk_field_add_int(b, p->is_fenced);
	}
	mk_field_add_tagged(b, TAG_ROW_CONFIRMED, (uint64_t)l->row.confirmed_at);
	mk_field_add_tagged(b, TAG_ROW_REFUSED, (uint64_t)l->row.refused_at);
}

/* NULL if there is no room for it. */
static struct peer *read_peer(struct mk_lease *l, struct mk_fields *f, mk_usec now)
{
	struct mk_str text = mk_field_str(f, MK_NODE_NAME_MAX);
	char name[MK_NODE_NAME_MAX + 1] = "";

	if (text.n != 0)
		memcpy(name, text.p, text.n);
	return mk_lease_add_peer(l, name, mk_field_u64(f), now);
}

static void unpack_peer(struct mk_lease *l, struct mk_fields *f, mk_usec now)
{
	struct peer ignored, *p = read_peer(l, f, now);

	p = p != NULL ? p : &ignored;
	p->promised_until = read_time(f);
	p->asked_at = read_time(f);
	/* The new program may have a setting for shorter leases. */
	p->lease_until = earlier_of(read_time(f), now + l->length);
	p->is_fenced = mk_field_int(f, 1);
}

bool mk_lease_unpack(struct mk_lease *l, struct mk_str bytes, mk_usec now)
{
	struct mk_fields f = mk_fields_of(bytes);

	if (!adopt_if_newer(l, mk_field_str(&f, MK_FRAME_CONTROL_MAX), now))
		return false;
	l->is_over |= mk_field_int(&f, 1);
	l->confirmed_at = read_time(&f);
	for (uint64_t n = mk_field_int(&f, UINT16_MAX); n > 0; n--)
		unpack_peer(l, &f, now);
	l->row.confirmed_at = (mk_usec)mk_field_tagged(&f, TAG_ROW_CONFIRMED);
	l->row.refused_at = (mk_usec)mk_field_tagged(&f, TAG_ROW_REFUSED);
	/* The new program may have another default. */
	l->row.needs_wait_change = true;
	return mk_fields_end(&f) == 0;
}

/* ---- restart after a long pause ------------------------------------------------------ */

void mk_lease_pack_wait(const struct mk_lease *l, struct mk_buf *b)
{
	if (mk_lease_was_excluded(l))
		return;
	mk_field_add_u64(b, l->row.version);
	mk_field_add_int(b, (uint64_t)l->row.unchanged_since);
	mk_field_add_int(b, (uint64_t)l->row.read_began);
	mk_field_add_int(b, (uint64_t)l->paused_at);
	mk_field_add_int(b, l->peers_n);
	for (uint32_t k = 0; k < l->peers_n; k++) {
		mk_field_add_str(b, mk_strz(l->peers[k]->name));
		mk_field_add_u64(b, l->peers[k]->process);
		mk_field_add_int(b, (uint64_t)later_of(l->peers[k]->granted_at, l->promised_at));
	}
}

void mk_lease_unpack_wait(struct mk_lease *l, struct mk_str bytes, mk_usec now)
{
	if (bytes.n == 0)
		return;
	struct mk_fields f = mk_fields_of(bytes);
	uint64_t version = mk_field_u64(&f);
	mk_usec unchanged_since = read_time(&f);
	mk_usec read_began = read_time(&f);
	mk_usec paused_at = read_time(&f);

	for (uint64_t n = mk_field_int(&f, UINT16_MAX); n > 0 && !f.is_bad; n--) {
		struct peer *p = read_peer(l, &f, now);
		mk_usec granted_at = read_time(&f);

		if (p != NULL && !f.is_bad)
			p->granted_at = granted_at;
	}
	if (mk_fields_end(&f) < 0)
		return;
	l->row.version = version;
	l->row.unchanged_since = unchanged_since;
	l->row.read_began = read_began;
	l->paused_at = paused_at;
}
