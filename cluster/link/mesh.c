/*
 * link/mesh.c - dialling, greeting, and frames on links for control
 *
 * Each frame here is repeated or replaced by a later one, so a link that ends loses nothing
 * that matters. One that is ended stays in memory until the call from the env is over.
 */
#include <meerkat/backoff.h>

#include "base/assert.h"
#include "base/list.h"
#include "cluster/link/mesh.h"
#include "base/ban.h"

#define MS            INT64_C(1000)
#define DIAL_TIMEOUT  (1000 * MS)      /* until the other side has said who it is */
#define GREET_TIMEOUT (5000 * MS)      /* the same, for who dialled us      */
#define GREETING_MAX  64               /* who dialled us, and has not said it yet */
#define AGAIN_MIN     (50 * MS)        /* until the next attempt, twice as long each time */
#define AGAIN_MAX     (2000 * MS)
#define YIELD         (5000 * MS)      /* more than all others need to dial */
#define PLACE_ENDS    (60000 * MS)     /* heard of, but never reached       */
#define DATA_SILENT   (5000 * MS)      /* each side says something every second */
#define SELF_AGAIN    (60000 * MS)     /* a seed is this node: names may change */

/* Somewhere to dial: a seed, or a node that is known by name. Each node that has had a link has a
 * place for each kind of link. */
struct place {
	struct mk_list node;
	enum mk_link_kind kind;
	char address[MK_NODE_ADDRESS_MAX + 1];
	char name[MK_NODE_NAME_MAX + 1];       /* "": nobody has answered yet */
	bool is_seed;
	enum mk_refusal refusal;               /* the last one that was told  */
	uint32_t serial;                         /* of the last link            */
	mk_usec since, next, again;
	struct link *dialling;                 /* NULL: nothing is under way  */
};

struct link {
	struct mk_list node;
	struct mk_mesh *mesh;
	struct mk_pipe *pipe;                  /* NULL: it has ended          */
	struct place *place;                   /* while it is being dialled   */
	bool is_dialled;                       /* by this node                */
	enum mk_link_kind kind;
	mk_usec since, heard;
	bool is_full;                          /* something was not taken     */
	struct mk_buf in, out;
	/* Since both sides know each other. */
	bool is_open;
	char name[MK_NODE_NAME_MAX + 1];
	uint64_t epoch;
	uint32_t serial;
};

struct mk_mesh {
	struct mk_mesh_conf conf;              /* seeds are in places          */
	char name[MK_NODE_NAME_MAX + 1], address[MK_NODE_ADDRESS_MAX + 1];
	uint64_t epoch;
	struct mk_members *members;
	struct mk_list links, places;
	bool has_ended;                        /* some of the links            */
	size_t places_n;                       /* without seeds                */
	mk_usec quiet_until;                   /* neither dials nor accepts    */
	struct mk_control in, out;             /* too large for a stack        */
};

static mk_usec now_of(const struct mk_mesh *m) { return mk_env_now(m->conf.env); }

const struct mk_members *mk_mesh_members(const struct mk_mesh *m) { return m->members; }
void mk_mesh_set_extra_time(struct mk_mesh *m, mk_usec time) { mk_members_set_extra_time(m->members, time); }

static struct link *link_with(struct mk_mesh *m, const char *name, enum mk_link_kind kind)
{
	MK_LIST_EACH(n, &m->links) {
		struct link *l = MK_CONTAINER(n, struct link, node);

		if (l->is_open && l->kind == kind && mk_streq(l->name, name))
			return l;
	}
	return NULL;
}

static struct place *place_with(const struct mk_mesh *m, struct mk_str name, enum mk_link_kind kind)
{
	MK_LIST_EACH(n, &m->places) {
		struct place *p = MK_CONTAINER(n, struct place, node);

		if (!p->is_seed && p->kind == kind && mk_str_eqz(name, p->name))
			return p;
	}
	return NULL;
}

const char *mk_mesh_address(const struct mk_mesh *m, const char *name)
{
	const struct place *p = place_with(m, mk_strz(name), MK_LINK_CONTROL);

	return p != NULL ? p->address : NULL;
}

static struct place *place_add(struct mk_mesh *m, struct mk_str address)
{
	struct place *p = mk_alloc(sizeof(*p));

	memcpy(p->address, address.p, address.n);
	p->since = p->next = now_of(m);
	mk_list_push(&m->places, &p->node);
	return p;
}

/* Where the node of that name is now. */
static struct place *place_set(struct mk_mesh *m, const struct mk_who *who, enum mk_link_kind kind)
{
	struct place *p = place_with(m, who->name, kind);

	if (p == NULL) {
		p = place_add(m, who->address);
		p->kind = kind;
		memcpy(p->name, who->name.p, who->name.n);
		m->places_n++;
	}
	memset(p->address, 0, sizeof(p->address));
	memcpy(p->address, who->address.p, who->address.n);
	return p;
}

static void dial_soon(struct mk_mesh *m, struct place *p)
{
	p->next = now_of(m);
	p->again = 0;
}

static void dial_later(struct mk_mesh *m, struct place *p)
{
	uint32_t chance;

	mk_env_random(m->conf.env, &chance, sizeof(chance));
	p->again = mk_backoff_next(AGAIN_MIN, AGAIN_MAX, p->again);
	p->next = now_of(m) + p->again / 2 + chance % p->again;
}

/* ---- bytes ------------------------------------------------------------------- */

static void end(struct link *l)
{
	struct mk_mesh *m = l->mesh;

	if (l->pipe == NULL)
		return;
	mk_env_close(m->conf.env, l->pipe);
	l->pipe = NULL;
	m->has_ended = true;
	if (l->place != NULL) {
		l->place->dialling = NULL;
		dial_later(m, l->place);
		l->place = NULL;
	}
	if (!l->is_open)
		return;
	l->is_open = false;
	dial_soon(m, place_with(m, mk_strz(l->name), l->kind));
	if (l->kind == MK_LINK_CONTROL)
		mk_members_unlinked(m->members, mk_strz(l->name));
	else
		m->conf.unlinked(m->conf.arg, l->name);
}

static void end_broken(struct link *l)
{
	const struct place *p = l->is_open ? place_with(l->mesh, mk_strz(l->name), l->kind) : l->place;

	if (l->mesh->conf.broken != NULL)
		l->mesh->conf.broken(l->mesh->conf.arg, p != NULL ? p->address : "");
	end(l);
}

static void flush(struct link *l)
{
	size_t sent = 0;
	int r = 0;

	while (l->pipe != NULL && sent < l->out.n) {
		r = mk_env_send(l->mesh->conf.env, l->pipe, l->out.p + sent, l->out.n - sent);
		if (r <= 0)
			break;
		sent += (size_t)r;
	}
	if (sent > 0) {
		memmove(l->out.p, l->out.p + sent, l->out.n - sent);
		l->out.n -= sent;
	}
	/* Why it ended is told with the last that was received. */
}

static void write_to(struct link *l, const struct mk_control *c)
{
	/* Who doesn't read gets the next heartbeat instead. */
	if (l->pipe == NULL || l->out.n > MK_FRAME_CONTROL_MAX)
		return;
	mk_control_write(&l->out, c);
	flush(l);
}

static void send_to(void *arg, const struct mk_member *to, const struct mk_control *c)
{
	struct mk_mesh *m = arg;

	MK_LIST_EACH(n, &m->links) {
		struct link *l = MK_CONTAINER(n, struct link, node);

		if (l->is_open && l->kind == MK_LINK_CONTROL &&
		    (to == NULL || mk_streq(to->name, l->name)))
			write_to(l, c);
	}
}

bool mk_mesh_send(struct mk_mesh *m, const char *name, const struct mk_control *c)
{
	struct link *l = link_with(m, name, MK_LINK_DATA);

	if (l == NULL || l->out.n > 0) {
		if (l != NULL)
			l->is_full = true;
		return false;
	}
	write_to(l, c);
	return true;
}

/* ---- greeting ---------------------------------------------------------------- */

struct mk_who mk_mesh_self(const struct mk_mesh *m)
{
	return (struct mk_who){ mk_strz(m->name), mk_strz(m->address), m->epoch };
}

static void end_all(struct mk_mesh *m)
{
	MK_LIST_EACH(n, &m->links)
		end(MK_CONTAINER(n, struct link, node));
}

static void say_goodbye(struct mk_mesh *m)
{
	m->out.type = MK_FRAME_LEAVE;
	send_to(m, NULL, &m->out);
	end_all(m);
}

static void renew(struct mk_mesh *m, uint64_t known)
{
	uint32_t chance;

	mk_env_random(m->conf.env, &chance, sizeof(chance));
	m->epoch = ((known >> 32) + 1) << 32 | chance;
	m->conf.renewed(m->conf.arg, m->epoch);
	end_all(m);
}

/* Of two links between the same processes, both sides prefer the same one. */
static bool is_better(const struct link *a, const struct link *b)
{
	const char *a_by = a->is_dialled ? a->mesh->name : a->name;
	const char *b_by = b->is_dialled ? b->mesh->name : b->name;

	return a->serial != b->serial ? a->serial > b->serial : strcmp(a_by, b_by) < 0;
}

static void tell_of(struct mk_mesh *m, const struct mk_who *who, struct link *l)
{
	/* Who is there, for the new one; the new one, for all others. */
	m->out.type = MK_FRAME_ALIVE;
	m->out.list_n = 0;
	MK_LIST_EACH(n, &m->links) {
		struct link *other = MK_CONTAINER(n, struct link, node);

		if (other->is_open && other->kind == MK_LINK_CONTROL && other != l)
			m->out.list[m->out.list_n++] = (struct mk_who){ mk_strz(other->name),
				mk_strz(place_with(m, mk_strz(other->name), MK_LINK_CONTROL)->address),
				other->epoch };
	}
	write_to(l, &m->out);
	m->out.list_n = 1;
	m->out.list[0] = *who;
	MK_LIST_EACH(n, &m->links) {
		struct link *other = MK_CONTAINER(n, struct link, node);

		if (other->is_open && other->kind == MK_LINK_CONTROL && other != l)
			write_to(other, &m->out);
	}
}

static void open_link(struct link *l, const struct mk_who *who)
{
	struct mk_mesh *m = l->mesh;
	struct link *old;
	struct place *p;

	memcpy(l->name, who->name.p, who->name.n);
	l->epoch = who->epoch;
	old = link_with(m, l->name, MK_LINK_CONTROL);
	/* Members are those with a link for control. */
	if (l->kind == MK_LINK_DATA && (old == NULL || old->epoch != l->epoch)) {
		end(l);
		return;
	}
	old = link_with(m, l->name, l->kind);
	if (old != NULL && old->epoch == l->epoch && !is_better(l, old)) {
		end(l);
		return;
	}
	if (old != NULL) {
		old->is_open = false;                  /* the node still has a link */
		end(old);
	}
	if (l->place != NULL)
		l->place->dialling = NULL;
	l->place = NULL;
	p = place_set(m, who, l->kind);
	p->serial = l->serial > p->serial ? l->serial : p->serial;
	p->again = 0;
	l->heard = now_of(m);
	if (l->kind == MK_LINK_DATA) {
		l->is_open = true;
		m->conf.linked(m->conf.arg, l->name, l->epoch);
		return;
	}
	dial_soon(m, place_set(m, who, MK_LINK_DATA));
	/* This may end the links of an earlier process. */
	mk_members_linked(m->members, who);
	l->is_open = true;
	tell_of(m, who, l);
}

static void on_hello(struct link *l, int r)
{
	struct mk_mesh *m = l->mesh;
	struct mk_control *in = &m->in, *out = &m->out;
	uint64_t known = 0;

	if (r != -MK_EVERSION && (r < 0 || in->who.address.n == 0 || in->kind > MK_LINK_DATA ||
	                          !mk_env_names(m->conf.env, l->pipe, in->who.name))) {
		end_broken(l);
		return;
	}
	if (r == -MK_EVERSION || in->minor_min > MK_WIRE_MINOR || in->minor_max < MK_WIRE_MINOR_MIN)
		out->refusal = MK_REFUSED_VERSION;
	else if (memcmp(in->cluster, m->conf.cluster, MK_CLUSTER_ID) != 0)
		out->refusal = MK_REFUSED_CLUSTER;
	else if (mk_str_eqz(in->who.name, m->name)) {
		out->refusal = in->who.epoch == m->epoch ? MK_REFUSED_SELF : MK_REFUSED_NAME;
		known = m->epoch;
	} else
		out->refusal = mk_members_judge(m->members, &in->who, &known);
	out->type = MK_FRAME_HELLO_ACK;
	out->minor = in->minor_max < MK_WIRE_MINOR ? in->minor_max : MK_WIRE_MINOR;
	out->who = mk_mesh_self(m);
	out->known_epoch = known;
	write_to(l, out);
	if (out->refusal != MK_REFUSED_NOT) {
		end(l);
		return;
	}
	l->serial = in->serial;
	l->kind = (enum mk_link_kind)in->kind;
	open_link(l, &in->who);
}

static void on_refused(struct link *l, enum mk_refusal why, uint64_t known)
{
	struct mk_mesh *m = l->mesh;
	struct place *p = l->place;

	if (why != p->refusal && why != MK_REFUSED_SELF)
		m->conf.refused(m->conf.arg, p->address, why);
	p->refusal = why;
	end(l);
	if (why == MK_REFUSED_SELF)
		p->next = now_of(m) + SELF_AGAIN;
	if (known <= m->epoch)
		return;
	if (why == MK_REFUSED_EPOCH)
		renew(m, known);
	if (why == MK_REFUSED_NAME) {
		/* Some may have taken us for the holder of the name while a part of the
		 * cluster was cut off. The later process keeps it. */
		say_goodbye(m);
		m->quiet_until = now_of(m) + YIELD;
	}
}

static void on_hello_ack(struct link *l, int r)
{
	struct mk_mesh *m = l->mesh;
	struct mk_control *in = &m->in;
	uint64_t known;

	if (r == -MK_EVERSION) {
		on_refused(l, MK_REFUSED_VERSION, 0);
		return;
	}
	if (r < 0 || in->who.address.n == 0 || !mk_env_names(m->conf.env, l->pipe, in->who.name)) {
		end_broken(l);
		return;
	}
	memset(l->place->name, 0, sizeof(l->place->name));
	memcpy(l->place->name, in->who.name.p, in->who.name.n);
	if (in->refusal != MK_REFUSED_NOT)
		on_refused(l, in->refusal, in->known_epoch);
	else if (in->minor < MK_WIRE_MINOR_MIN || in->minor > MK_WIRE_MINOR ||
	         mk_str_eqz(in->who.name, m->name) ||
	         mk_members_judge(m->members, &in->who, &known) != MK_REFUSED_NOT)
		end(l);
	else {
		l->place->refusal = MK_REFUSED_NOT;
		open_link(l, &in->who);
	}
}

static void on_changed(void *arg, const struct mk_member *member, enum mk_member_state was)
{
	struct mk_mesh *m = arg;
	struct link *l;

	for (int kind = MK_LINK_CONTROL; member->state >= MK_MEMBER_DEAD && kind <= MK_LINK_DATA; kind++)
		if ((l = link_with(m, member->name, kind)) != NULL)
			end(l);
	m->conf.changed(m->conf.arg, member, was);
}

/* ---- frames ------------------------------------------------------------------ */

/* Others have links with these. */
static void on_alive(struct mk_mesh *m)
{
	for (uint32_t k = 0; k < m->in.list_n; k++) {
		const struct mk_who *who = &m->in.list[k];
		const struct place *p = place_with(m, who->name, MK_LINK_CONTROL);

		if (mk_str_eqz(who->name, m->name) || who->address.n == 0 ||
		    (p == NULL && m->places_n >= 2 * MK_NODES_MAX) ||
		    (p != NULL && link_with(m, p->name, MK_LINK_CONTROL) != NULL))
			continue;
		dial_soon(m, place_set(m, who, MK_LINK_CONTROL));
	}
}

static void on_frame(struct link *l, const struct mk_frame *f)
{
	struct mk_mesh *m = l->mesh;
	int r = mk_control_read(f, &m->in);
	unsigned greeting = l->is_dialled ? MK_FRAME_HELLO_ACK : MK_FRAME_HELLO;

	if (!l->is_open && f->type != greeting)
		end_broken(l);
	else if (!l->is_open && l->is_dialled)
		on_hello_ack(l, r);
	else if (!l->is_open)
		on_hello(l, r);
	else if (r == -MK_ENOENT ? f->flags & MK_FRAME_CRITICAL : r < 0 ||
	         m->in.type == MK_FRAME_HELLO || m->in.type == MK_FRAME_HELLO_ACK)
		end_broken(l);
	else if (l->kind == MK_LINK_DATA) {
		if (r == 0)
			m->conf.received(m->conf.arg, l->name, &m->in);
	} else {
		if (r == 0 && m->in.type == MK_FRAME_ALIVE)
			on_alive(m);
		mk_members_heard(m->members, mk_strz(l->name), r == 0 ? &m->in : NULL);
	}
}

static void read_frames(struct link *l)
{
	struct mk_frame f;
	size_t used = 0;
	int r;

	while (l->pipe != NULL) {
		r = mk_frame_read(l->in.p + used, l->in.n - used, MK_FRAME_CONTROL_MAX, &f);
		if (r <= 0) {
			if (r < 0)
				end_broken(l);
			break;
		}
		used += (size_t)r;
		on_frame(l, &f);
	}
	memmove(l->in.p, l->in.p + used, l->in.n - used);
	l->in.n -= used;
}

/* ---- what the env tells ------------------------------------------------------ */

static void free_ended(struct mk_mesh *m)
{
	if (!m->has_ended)
		return;
	m->has_ended = false;
	MK_LIST_EACH(n, &m->links) {
		struct link *l = MK_CONTAINER(n, struct link, node);

		if (l->pipe != NULL)
			continue;
		mk_list_remove(n);
		mk_buf_free(&l->in);
		mk_buf_free(&l->out);
		mk_free(l);
	}
}

static void on_ready(void *node, void *link)
{
	struct mk_mesh *m = node;
	struct link *l = link;
	int r = 0;

	flush(l);
	if (l->is_full && l->out.n == 0 && l->is_open) {
		l->is_full = false;
		m->conf.writable(m->conf.arg);
	}
	while (l->pipe != NULL) {
		r = mk_env_receive(m->conf.env, l->pipe, mk_buf_need(&l->in, 4096), 4096);
		if (r <= 0)
			break;
		l->in.n += (size_t)r;
		l->heard = now_of(m);
		read_frames(l);
	}
	if (r < 0) {
		const char *name = l->place != NULL ? l->place->name : "";

		end(l);
		if (r == -MK_ENOENT && *name != '\0')
			mk_members_gone(m->members, mk_strz(name));
	}
	free_ended(m);
}

static struct link *link_new(struct mk_mesh *m)
{
	struct link *l = mk_alloc(sizeof(*l));

	l->mesh = m;
	l->since = now_of(m);
	mk_list_push(&m->links, &l->node);
	return l;
}

static void *on_accepted(void *node, struct mk_pipe *pipe)
{
	struct mk_mesh *m = node;
	struct link *l = link_new(m), *oldest = NULL;
	unsigned greeting = 0;

	l->pipe = pipe;
	MK_LIST_EACH(n, &m->links) {
		struct link *other = MK_CONTAINER(n, struct link, node);

		if (other->pipe == NULL || other->is_open || other->is_dialled)
			continue;
		oldest = oldest != NULL ? oldest : other;
		greeting++;
	}
	if (greeting > GREETING_MAX)
		end(oldest);
	if (now_of(m) < m->quiet_until)
		end(l);
	return l;
}

static void dial(struct mk_mesh *m, struct place *p)
{
	struct place *of_name = *p->name != '\0' ? place_with(m, mk_strz(p->name), p->kind) : NULL;
	struct link *l = link_new(m);

	l->place = p;
	l->is_dialled = true;
	l->kind = p->kind;
	l->serial = of_name != NULL ? ++of_name->serial : 0;
	p->dialling = l;
	l->pipe = mk_env_dial(m->conf.env, p->address, l);
	m->out.type = MK_FRAME_HELLO;
	memcpy(m->out.cluster, m->conf.cluster, MK_CLUSTER_ID);
	m->out.minor_min = MK_WIRE_MINOR_MIN;
	m->out.minor_max = MK_WIRE_MINOR;
	m->out.who = mk_mesh_self(m);
	m->out.kind = l->kind;
	m->out.serial = l->serial;
	write_to(l, &m->out);
}

static bool is_wanted(struct mk_mesh *m, const struct place *p)
{
	const struct mk_member *member = mk_members_find(m->members, mk_strz(p->name));
	const struct place *same = p->is_seed ? place_with(m, mk_strz(p->name), p->kind) : NULL;

	/* The smaller name dials. */
	if (p->kind == MK_LINK_DATA)
		return strcmp(m->name, p->name) < 0 && link_with(m, p->name, MK_LINK_CONTROL) != NULL &&
			link_with(m, p->name, MK_LINK_DATA) == NULL;
	/* Who has left may come back, and find no seed alive. */
	if (member == NULL || member->state == MK_MEMBER_LEFT)
		return true;
	return (!member->is_linked || mk_members_is_silent(m->members, mk_strz(p->name))) &&
		(same == NULL || !mk_streq(same->address, p->address));
}

static void look_at(struct mk_mesh *m, struct place *p, mk_usec now)
{
	if (p->dialling != NULL) {
		if (now - p->dialling->since >= DIAL_TIMEOUT)
			end(p->dialling);
	} else if (!p->is_seed && now - p->since >= PLACE_ENDS &&
	           mk_members_find(m->members, mk_strz(p->name)) == NULL) {
		mk_list_remove(&p->node);
		mk_free(p);
		m->places_n--;
	} else if (now >= p->next && now >= m->quiet_until && is_wanted(m, p)) {
		dial(m, p);
	}
}

static void on_woken(void *node)
{
	struct mk_mesh *m = node;
	mk_usec now = now_of(m), next = mk_members_run(m->members);

	MK_LIST_EACH(n, &m->links) {
		struct link *l = MK_CONTAINER(n, struct link, node);

		if (!l->is_dialled && !l->is_open && now - l->since >= GREET_TIMEOUT)
			end(l);
		if (l->is_open && l->kind == MK_LINK_DATA && now - l->heard >= DATA_SILENT)
			end(l);
	}
	MK_LIST_EACH(n, &m->places)
		look_at(m, MK_CONTAINER(n, struct place, node), now);
	free_ended(m);
	mk_env_wake(m->conf.env, next);
}

/* ---- the whole --------------------------------------------------------------- */

int mk_mesh_new(const struct mk_mesh_conf *c, struct mk_mesh **out)
{
	static const struct mk_env_events events = { on_woken, on_accepted, on_ready };
	struct mk_members_conf members = { .env = c->env, .send = send_to, .changed = on_changed };
	struct mk_mesh *m;
	int r = mk_env_listen(c->env, c->address);

	if (r < 0)
		return r;
	mk_assert(mk_node_name_is_valid(mk_strz(c->name)) && strlen(c->address) <= MK_NODE_ADDRESS_MAX);
	m = mk_alloc(sizeof(*m));
	m->conf = *c;
	memcpy(m->name, c->name, strlen(c->name));
	memcpy(m->address, c->address, strlen(c->address));
	m->epoch = c->epoch;
	m->quiet_until = INT64_MIN;
	mk_list_init(&m->links);
	mk_list_init(&m->places);
	for (size_t k = 0; k < c->seeds_n; k++)
		place_add(m, mk_strz(c->seeds[k]))->is_seed = true;
	members.name = m->name;
	members.arg = m;
	m->members = mk_members_new(&members);
	c->env->events = &events;
	c->env->node = m;
	mk_env_wake(c->env, now_of(m));
	*out = m;
	return 0;
}

void mk_mesh_leave(struct mk_mesh *m)
{
	say_goodbye(m);
	m->quiet_until = INT64_MAX;
}

void mk_mesh_free(struct mk_mesh **m)
{
	if (*m == NULL)
		return;
	end_all(*m);
	free_ended(*m);
	MK_LIST_EACH(n, &(*m)->places)
		mk_free(MK_CONTAINER(n, struct place, node));
	mk_members_free(&(*m)->members);
	mk_free(*m);
	*m = NULL;
}
