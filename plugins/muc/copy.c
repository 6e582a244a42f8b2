/*
 * muc/copy.c - see copy.h
 */
#include "copy.h"

#include <meerkat/compact.h>
#include <stdio.h>

enum kind { BEGIN = 'b', HEAD = 'h', CLIENT = 'c', GONE = 'g', MESSAGE = 'm', LOOSE = 'l',
	RETRACTED = 'r', STORED = 'p', SINCE = 's', RECENT = 'x', NICK = 'n', DROPPED = 'd', CHANGED = 'v' };
#define NUMBERED "bhmlrxndv"           /* kinds whose key is a number           */
enum { NUMBERS = 120 };                /* bytes of some numbers in a line       */
/* Messages this recent may not have been acknowledged to their senders. */
enum { RECENT_MS = 10 * 1000, MOST_RECENT = 10000 };

/* ---- writing ------------------------------------------------------------------------- */

void text_free(struct text *t)
{
	mk_buf_free(&t->bytes);
	*t = (struct text){ 0 };
}

static void add(struct text *t, struct mk_str s)
{
	mk_buf_add(&t->bytes, s.p, s.n);
}

/* value is in two parts, of which each may be empty. */
static void add_record(struct text *t, enum kind kind, struct mk_str key, struct mk_str first,
	struct mk_str second)
{
	char line[NUMBERS];
	int n = snprintf(line, sizeof line, "%c %zu %zu\n", kind, key.n, first.n + second.n);

	if (t->limit != 0 && t->bytes.n + (size_t)n + key.n + first.n + second.n > t->limit) {
		t->is_truncated = true;
		return;
	}
	add(t, (struct mk_str){ line, (size_t)n });
	add(t, key);
	add(t, first);
	add(t, second);
}

static struct mk_str number(char *to, int64_t n)
{
	return (struct mk_str){ to, (size_t)snprintf(to, NUMBERS, "%lld", (long long)n) };
}

void text_add_begin(struct text *t, int64_t since)
{
	char n[NUMBERS];

	add_record(t, BEGIN, number(n, since), MK_STR("0"), MK_STR_NONE);
}

void text_add_head(struct text *t, struct mk_str xml, uint32_t most)
{
	char n[NUMBERS];

	add_record(t, HEAD, number(n, most), xml, MK_STR_NONE);
}

void text_add_stored(struct text *t, struct mk_str xml)
{
	add_record(t, STORED, MK_STR_NONE, xml, MK_STR_NONE);
}

void text_add_client(struct text *t, const struct copied_client *c)
{
	struct mk_buf line = { 0 };
	char n[NUMBERS];

	/* The nickname is last, as it may have spaces. */
	mk_buf_printf(&line, "%d %d %d %d %s\n", c->role, c->affil, c->is_seen, c->is_absent,
		c->nick != NULL ? c->nick : "");
	add_record(t, CLIENT, mk_strz(mk_jid_full(c->jid)), (struct mk_str){ line.p, line.n },
		mk_strz(c->presence));
	add_record(t, SINCE, mk_strz(mk_jid_full(c->jid)), number(n, c->since), MK_STR_NONE);
	mk_buf_free(&line);
}

void text_add_gone(struct text *t, const struct mk_jid *client)
{
	add_record(t, GONE, mk_strz(mk_jid_full(client)), MK_STR_NONE, MK_STR_NONE);
}

static void add_message(struct text *t, enum kind kind, const struct copied_message *m)
{
	struct mk_buf line = { 0 };
	char id[NUMBERS];

	mk_buf_need(&line, NUMBERS);
	mk_buf_printf(&line, "%lld %lld %d %d %s\n", (long long)m->time_ms, (long long)m->source, m->role,
		m->affil, m->author != NULL ? m->author : "");
	add_record(t, kind, number(id, m->id), (struct mk_str){ line.p, line.n }, m->xml);
	mk_buf_free(&line);
}

void text_add_message(struct text *t, const struct copied_message *m)
{
	add_message(t, m->is_kept ? MESSAGE : LOOSE, m);
}

void text_add_recent(struct text *t, int64_t id, int64_t time_ms, struct mk_str xml)
{
	add_message(t, RECENT, &(struct copied_message){ .id = id, .time_ms = time_ms, .xml = xml });
}

void text_add_nick(struct text *t, int64_t id, struct mk_str nick)
{
	add_message(t, NICK, &(struct copied_message){ .id = id, .xml = nick });
}

void text_add_changed(struct text *t, int64_t id, struct mk_str nick, int64_t settled_id)
{
	add_message(t, CHANGED, &(struct copied_message){ .id = id, .source = settled_id, .xml = nick });
}

void text_add_dropped(struct text *t, int64_t id)
{
	char n[NUMBERS];

	add_record(t, DROPPED, number(n, id), MK_STR_NONE, MK_STR_NONE);
}

void text_add_retracted(struct text *t, int64_t id)
{
	char n[NUMBERS];

	add_record(t, RETRACTED, number(n, id), MK_STR_NONE, MK_STR_NONE);
}

void copy_write(const struct copy *c, struct text *t)
{
	text_add_begin(t, c->since);
	if (c->head != NULL)
		text_add_head(t, mk_strz(c->head), c->most);
	if (c->stored != NULL)
		text_add_stored(t, mk_strz(c->stored));
	MK_MAP_EACH(n, &c->clients)
		text_add_client(t, MK_CONTAINER(n, struct copied_client, item.node));
	text_add_dropped(t, c->dropped_id);
	for (const struct copied_message *m = c->recent.oldest; m != NULL; m = m->next)
		add_message(t, RECENT, m);
	for (const struct copied_message *m = c->nicks.oldest; m != NULL; m = m->next)
		add_message(t, NICK, m);
	for (const struct copied_message *m = c->kept.oldest; m != NULL; m = m->next)
		text_add_message(t, m);
	for (const struct copied_message *m = c->loose.oldest; m != NULL; m = m->next)
		text_add_message(t, m);
}

/* ---- reading ------------------------------------------------------------------------- */

/* Removes and returns the text before the first c, or all of it if there is none. */
static struct mk_str cut(struct mk_str *s, char c)
{
	const char *end = s->n != 0 ? memchr(s->p, c, s->n) : NULL;
	struct mk_str word = { s->p, end != NULL ? (size_t)(end - s->p) : s->n };

	s->p += word.n + (end != NULL);
	s->n -= word.n + (end != NULL);
	return word;
}

static bool cut_int(struct mk_str *s, char c, int64_t max, int64_t *out)
{
	return mk_parse_int(cut(s, c), 0, max, out) == 0;
}

static void client_free(struct copied_client *c)
{
	struct mk_jid *jid = (struct mk_jid *)c->jid;

	mk_jid_unref(&jid);
	mk_intern_release(&c->presence);
	mk_free(c);
}

struct copied_client *copy_client(const struct copy *c, const struct mk_jid *jid)
{
	return MK_MAP_GET(&c->clients, mk_strz(mk_jid_full(jid)), struct copied_client, item);
}

static void forget_client(struct copy *c, const struct mk_jid *jid)
{
	struct copied_client *x = copy_client(c, jid);

	if (x == NULL)
		return;
	mk_map_remove(&c->clients, &x->item.node);
	client_free(x);
}

static void message_free(struct copied_message *m)
{
	mk_free((char *)m->author);
	mk_free((char *)m->xml.p);
	mk_free(m);
}

static void drop_oldest(struct copied_messages *l)
{
	struct copied_message *m = l->oldest;

	l->oldest = m->next;
	if (l->newest == m)
		l->newest = NULL;
	l->n--;
	message_free(m);
}

/* Keeps the newest `most` messages, and those of the last seconds. */
static void trim(struct copy *c, struct copied_messages *l, uint32_t most)
{
	int64_t now_ms = l->newest != NULL ? l->newest->time_ms : 0;

	while (l->oldest != NULL && l->n > most &&
	       (now_ms - l->oldest->time_ms > RECENT_MS || l->n > MOST_RECENT)) {
		if (l == &c->kept && l->oldest->id > c->trimmed_id)
			c->trimmed_id = l->oldest->id;
		drop_oldest(l);
	}
}

const struct copied_message *copy_said(const struct copy *c, int64_t source)
{
	const struct copied_messages *lists[] = { &c->kept, &c->loose };

	for (int k = 0; k < 2; k++)
		for (const struct copied_message *m = lists[k]->oldest; m != NULL; m = m->next)
			if (m->source == source)
				return m;
	return NULL;
}

static void forget(struct copy *c)
{
	MK_MAP_EACH(n, &c->clients)
		client_free(MK_CONTAINER(n, struct copied_client, item.node));
	mk_map_fini(&c->clients);
	while (c->kept.n != 0)
		drop_oldest(&c->kept);
	while (c->loose.n != 0)
		drop_oldest(&c->loose);
	while (c->recent.n != 0)
		drop_oldest(&c->recent);
	while (c->nicks.n != 0)
		drop_oldest(&c->nicks);
	mk_free(c->head);
	mk_free(c->stored);
	c->head = c->stored = NULL;
	c->trimmed_id = c->dropped_id = 0;
}

void copy_clear(struct copy *c)
{
	forget(c);
	mk_jid_unref(&c->room);
}

struct copy *copy_new(const struct mk_jid *room)
{
	struct copy *c = mk_alloc(sizeof *c);

	c->room = mk_jid_to_bare(room);
	return c;
}

void copy_free(struct copy **c)
{
	while (*c != NULL) {
		struct copy *first = *c;

		*c = first->next;
		copy_clear(first);
		mk_free(first);
	}
}

static char *copied(struct mk_str s) { return mk_strndup(s.n != 0 ? s.p : "", s.n); }

static bool read_client(struct copy *c, struct mk_str key, struct mk_str value)
{
	struct mk_str line = cut(&value, '\n');
	int64_t role, affil, is_seen, is_absent;
	struct copied_client *x;
	struct mk_jid *jid = NULL;

	if (!cut_int(&line, ' ', UINT8_MAX, &role) || !cut_int(&line, ' ', UINT8_MAX, &affil) ||
	    !cut_int(&line, ' ', 1, &is_seen) || !cut_int(&line, ' ', 1, &is_absent) || line.n == 0 ||
	    mk_jid_parse(key, &jid) < 0)
		return false;
	forget_client(c, jid);
	x = mk_alloc(sizeof *x + line.n + 1);
	*x = (struct copied_client){ .jid = jid, .nick = memcpy(x + 1, line.p, line.n), .role = (uint8_t)role,
		.presence = value.n != 0 ? mk_intern(value) : NULL, .affil = (uint8_t)affil,
		.is_seen = is_seen != 0, .is_absent = is_absent != 0 };
	mk_map_add(&c->clients, &x->item, mk_strz(mk_jid_full(jid)));
	return true;
}

static bool read_gone(struct copy *c, struct mk_str key)
{
	struct mk_jid *jid = NULL;

	if (mk_jid_parse(key, &jid) < 0)
		return false;
	forget_client(c, jid);
	mk_jid_unref(&jid);
	return true;
}

static bool read_since(struct copy *c, struct mk_str key, struct mk_str value)
{
	struct copied_client *x = MK_MAP_GET(&c->clients, key, struct copied_client, item);

	return x == NULL || mk_parse_int(value, 0, INT64_MAX, &x->since) == 0;
}

static bool read_message(struct copied_messages *l, bool is_kept, int64_t id, struct mk_str value)
{
	struct mk_str line = cut(&value, '\n');
	int64_t time_ms, source, role, affil;
	struct copied_message *m;

	if (!cut_int(&line, ' ', INT64_MAX, &time_ms) || !cut_int(&line, ' ', INT64_MAX, &source) ||
	    !cut_int(&line, ' ', UINT8_MAX, &role) || !cut_int(&line, ' ', UINT8_MAX, &affil) ||
	    value.n == 0)
		return false;
	m = mk_alloc(sizeof *m);
	*m = (struct copied_message){ .id = id, .is_kept = is_kept, .time_ms = time_ms, .source = source,
		.author = copied(line), .role = (uint8_t)role, .affil = (uint8_t)affil,
		.xml = { copied(value), value.n } };
	if (l->newest != NULL)
		l->newest->next = m;
	else
		l->oldest = m;
	l->newest = m;
	l->n++;
	return true;
}

static bool read_changed(struct copied_messages *l, int64_t id, struct mk_str value)
{
	if (!read_message(l, false, id, value))
		return false;
	while (l->oldest != l->newest && (l->oldest->id <= l->newest->source || l->n > MOST_RECENT))
		drop_oldest(l);
	return true;
}

static void read_retracted(struct copied_messages *l, int64_t id)
{
	struct copied_message *before = NULL, *m = l->oldest;

	for (; m != NULL && m->id != id; m = m->next)
		before = m;
	if (m == NULL)
		return;
	*(before != NULL ? &before->next : &l->oldest) = m->next;
	if (l->newest == m)
		l->newest = before;
	l->n--;
	message_free(m);
}

static bool read_head(struct copy *c, int64_t most, struct mk_str value)
{
	if (most > UINT32_MAX)
		return false;
	mk_free(c->head);
	mk_free(c->stored);
	c->head = copied(value);
	c->stored = NULL;
	c->most = (uint32_t)most;
	trim(c, &c->kept, c->most);
	return true;
}

static bool read_record(struct copy *c, char kind, struct mk_str key, struct mk_str value)
{
	bool is_ok = true;
	int64_t n = 0;

	if (kind == CLIENT)
		return read_client(c, key, value);
	if (kind == GONE)
		return read_gone(c, key);
	if (kind == SINCE)
		return read_since(c, key, value);
	if (kind == STORED) {
		mk_free(c->stored);
		c->stored = copied(value);
	}
	if (memchr(NUMBERED, kind, sizeof NUMBERED - 1) == NULL)
		return true;
	if (mk_parse_int(key, 0, INT64_MAX, &n) < 0)
		return false;
	if (kind == BEGIN) {
		forget(c);
		c->since = n;
	} else if (kind == HEAD) {
		is_ok = read_head(c, n, value);
	} else if (kind == MESSAGE) {
		is_ok = read_message(&c->kept, true, n, value);
		trim(c, &c->kept, c->most);
	} else if (kind == LOOSE) {
		is_ok = read_message(&c->loose, false, n, value);
		trim(c, &c->loose, 0);
	} else if (kind == RECENT || kind == NICK) {
		is_ok = read_message(kind == RECENT ? &c->recent : &c->nicks, false, n, value);
	} else if (kind == CHANGED) {
		is_ok = read_changed(&c->nicks, n, value);
	} else if (kind == DROPPED) {
		c->dropped_id = n;
	} else {
		read_retracted(&c->kept, n);
	}
	return is_ok;
}

int copy_read(struct copy *c, struct mk_str text)
{
	while (text.n != 0) {
		struct mk_str line = cut(&text, '\n'), kind = cut(&line, ' '), key, value;
		int64_t key_n, value_n;

		if (kind.n != 1 || !cut_int(&line, ' ', INT32_MAX, &key_n) ||
		    !cut_int(&line, ' ', INT32_MAX, &value_n) || (uint64_t)(key_n + value_n) > text.n)
			return -MK_EINVAL;
		key = (struct mk_str){ text.p, (size_t)key_n };
		value = (struct mk_str){ text.p + key_n, (size_t)value_n };
		text.p += key_n + value_n;
		text.n -= (size_t)(key_n + value_n);
		if (!read_record(c, *kind.p, key, value))
			return -MK_EINVAL;
	}
	return 0;
}
