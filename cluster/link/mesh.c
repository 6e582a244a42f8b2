/*
 * link/mesh.c - dialling, the handshake, and frames on control and data links
 *
 * Every control frame is repeated or superseded by a later one, so a link that closes loses nothing that
 * matters. A closed link is freed only when the env's callback returns.
 */
#include <meerkat/backoff.h>

#include "base/assert.h"
#include "base/list.h"
#include "cluster/link/mesh.h"
#include "base/ban.h"

#define MS            INT64_C(1000)
#define DIAL_TIMEOUT  (1000 * MS)      /* until HELLO_ACK arrives */
#define HELLO_TIMEOUT (5000 * MS)      /* until HELLO arrives on an accepted link */
#define HANDSHAKES_MAX  64             /* accepted links without a HELLO */
#define RETRY_MIN     (50 * MS)        /* backoff between dials */
#define RETRY_MAX     (2000 * MS)
#define YIELD         (5000 * MS)      /* after losing its name; enough for all peers to redial */
#define TARGET_EXPIRY    (60000 * MS)  /* for a node that was announced but never reached */
#define DATA_SILENT   (5000 * MS)      /* each side sends at least once a second */
#define TICK          (50 * MS)        /* while links or members change */
#define STABLE_AFTER  (5000 * MS)      /* without a change; then only heartbeats wake the thread */
#define SELF_RETRY    (60000 * MS)     /* for a seed that is this node; DNS may change */

/*
 * An address to dial: a seed, or a node known by name. A node that has had a link has a target for each kind
 * of link.
 */
struct target {
	struct mk_list node;
	enum mk_link_kind kind;
	char address[MK_NODE_ADDRESS_MAX + 1];
	char name[MK_NODE_NAME_MAX + 1];       /* "": no answer yet */
	bool is_seed;
	enum mk_refusal refusal;               /* the last one reported */
	uint32_t serial;                         /* of the last link            */
	mk_usec since, next, backoff;
	struct link *dialling;                 /* NULL: no dial in progress */
};

struct link {
	struct mk_list node;
	struct mk_mesh *mesh;
	struct mk_pipe *pipe;                  /* NULL: closed */
	struct target *target;                 /* while it is being dialled   */
	bool is_dialled;                       /* by this node                */
	enum mk_link_kind kind;
	mk_usec since, last_input;
	bool is_full;                          /* a send was refused for lack of room */
	struct mk_buf in, out;
	/* Set when the handshake is complete. */
	bool is_open;
	char name[MK_NODE_NAME_MAX + 1];
	uint64_t epoch;
	uint32_t serial;
};

struct mk_mesh {
	struct mk_mesh_conf conf;              /* its seeds are copied to targets */
	char name[MK_NODE_NAME_MAX + 1], address[MK_NODE_ADDRESS_MAX + 1];
	uint64_t epoch;
	struct mk_members *members;
	struct mk_list links, targets;
	bool has_ended;                        /* some link waits to be freed */
	size_t targets_n;                      /* not counting seeds */
	mk_usec stable_at;
	mk_usec quiet_until;                   /* until then it neither dials nor accepts */
	struct mk_control in, out;             /* too large for the stack */
};

static mk_usec now_of(const struct mk_mesh *m) { return mk_env_now(m->conf.env); }

static void note_change(struct mk_mesh *m)
{
	if (now_of(m) >= m->stable_at)
		mk_env_wake(m->conf.env, now_of(m));
	m->stable_at = now_of(m) + STABLE_AFTER;
}

const struct mk_members *mk_mesh_members(const struct mk_mesh *m) { return m->members; }
void mk_mesh_set_extra_time(struct mk_mesh *m, mk_usec time) { mk_members_set_extra_time(m->members, time); }

bool mk_mesh_admits(const struct mk_mesh *m, const char *name, uint64_t epoch)
{
	return m->conf.admits == NULL || m->conf.admits(m->conf.arg, name, epoch);
}

static struct link *link_with(struct mk_mesh *m, const char *name, enum mk_link_kind kind)
{
	MK_LIST_EACH(n, &m->links) {
		struct link *l = MK_CONTAINER(n, struct link, node);

		if (l->is_open && l->kind == kind && mk_streq(l->name, name))
			return l;
	}
	return NULL;
}

static struct target *target_with(const struct mk_mesh *m, struct mk_str name, enum mk_link_kind kind)
{
	MK_LIST_EACH(n, &m->targets) {
		struct target *p = MK_CONTAINER(n, struct target, node);

		if (!p->is_seed && p->kind == kind && mk_str_eqz(name, p->name))
			return p;
	}
	return NULL;
}

const char *mk_mesh_address(const struct mk_mesh *m, const char *name)
{
	const struct target *p = target_with(m, mk_strz(name), MK_LINK_CONTROL);

	return p != NULL ? p->address : NULL;
}

static struct target *target_add(struct mk_mesh *m, struct mk_str address)
{
	struct target *p = mk_alloc(sizeof(*p));

	memcpy(p->address, address.p, address.n);
	p->since = p->next = now_of(m);
	note_change(m);
	mk_list_push(&m->targets, &p->node);
	return p;
}

/* Records the current address of a node. */
static struct target *target_set(struct mk_mesh *m, const struct mk_who *who, enum mk_link_kind kind)
{
	struct target *p = target_with(m, who->name, kind);

	if (p == NULL) {
		p = target_add(m, who->address);
		p->kind = kind;
		memcpy(p->name, who->name.p, who->name.n);
		m->targets_n++;
	}
	memset(p->address, 0, sizeof(p->address));
	memcpy(p->address, who->address.p, who->address.n);
	return p;
}

static void dial_soon(struct mk_mesh *m, struct target *p)
{
	p->next = now_of(m);
	p->backoff = 0;
	note_change(m);
}

static void dial_later(struct mk_mesh *m, struct target *p)
{
	uint32_t random_part;

	mk_env_random(m->conf.env, &random_part, sizeof(random_part));
	p->backoff = mk_backoff_next(RETRY_MIN, RETRY_MAX, p->backoff);
	p->next = now_of(m) + p->backoff / 2 + random_part % p->backoff;
}

/* ---- sending and closing -------------------------------------------------------- */

static void end(struct link *l)
{
	struct mk_mesh *m = l->mesh;

	if (l->pipe == NULL)
		return;
	mk_env_close(m->conf.env, l->pipe);
	l->pipe = NULL;
	m->has_ended = true;
	if (l->target != NULL) {
		l->target->dialling = NULL;
		dial_later(m, l->target);
		l->target = NULL;
	}
	if (!l->is_open)
		return;
	l->is_open = false;
	dial_soon(m, target_with(m, mk_strz(l->name), l->kind));
	if (l->kind == MK_LINK_CONTROL)
		mk_members_unlinked(m->members, mk_strz(l->name));
	else
		m->conf.unlinked(m->conf.arg, l->name);
}

static void end_malformed(struct link *l)
{
	const struct target *p = l->is_open ? target_with(l->mesh, mk_strz(l->name), l->kind) : l->target;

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
	/* An error is handled when receive reports it, after the remaining input. */
}

static void queue(struct link *l, const struct mk_control *c)
{
	/* If the peer does not read, drop the frame: the next heartbeat replaces it. */
	if (l->pipe != NULL && l->out.n <= MK_FRAME_CONTROL_MAX)
		mk_control_write(&l->out, c);
}

static void write_to(struct link *l, const struct mk_control *c)
{
	queue(l, c);
	flush(l);
}

static void send_to(void *arg, const struct mk_member *to, const struct mk_control *c)
{
	struct mk_mesh *m = arg;

	MK_LIST_EACH(n, &m->links) {
		struct link *l = MK_CONTAINER(n, struct link, node);

		if (l->is_open && l->kind == MK_LINK_CONTROL &&
		    (to == NULL || mk_streq(to->name, l->name)))
			queue(l, c);
	}
	if (c->type == MK_FRAME_PING && now_of(m) >= m->stable_at && m->conf.before_heartbeat != NULL)
		m->conf.before_heartbeat();
	MK_LIST_EACH(n, &m->links) {
		struct link *l = MK_CONTAINER(n, struct link, node);

		if (l->is_open && l->kind == MK_LINK_CONTROL)
			flush(l);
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

void mk_mesh_send_lease(struct mk_mesh *m, const char *name, struct mk_str message)
{
	struct link *l = link_with(m, name, MK_LINK_CONTROL);

	m->out.type = MK_FRAME_LEASE;
	m->out.bytes = message;
	if (l != NULL)
		write_to(l, &m->out);
}

/* ---- the handshake -------------------------------------------------------------- */

struct mk_who mk_mesh_self(const struct mk_mesh *m)
{
	return (struct mk_who){ mk_strz(m->name), mk_strz(m->address), m->epoch };
}

static void end_all(struct mk_mesh *m)
{
	MK_LIST_EACH(n, &m->links)
		end(MK_CONTAINER(n, struct link, node));
}

static void send_leave(struct mk_mesh *m)
{
	m->out.type = MK_FRAME_LEAVE;
	send_to(m, NULL, &m->out);
	end_all(m);
}

static void renew(struct mk_mesh *m, uint64_t known)
{
	uint32_t random_part;

	mk_env_random(m->conf.env, &random_part, sizeof(random_part));
	m->epoch = ((known >> 32) + 1) << 32 | random_part;
	m->conf.renewed(m->conf.arg, m->epoch);
	end_all(m);
}

/* Both sides prefer the same one of two links between them. */
static bool is_better(const struct link *a, const struct link *b)
{
	const char *a_by = a->is_dialled ? a->mesh->name : a->name;
	const char *b_by = b->is_dialled ? b->mesh->name : b->name;

	return a->serial != b->serial ? a->serial > b->serial : strcmp(a_by, b_by) < 0;
}

static void announce(struct mk_mesh *m, const struct mk_who *who, struct link *l)
{
	/* Tell the new node about all others, and all others about the new node. */
	m->out.type = MK_FRAME_ALIVE;
	m->out.list_n = 0;
	MK_LIST_EACH(n, &m->links) {
		struct link *other = MK_CONTAINER(n, struct link, node);

		if (other->is_open && other->kind == MK_LINK_CONTROL && other != l)
			m->out.list[m->out.list_n++] = (struct mk_who){ mk_strz(other->name),
				mk_strz(target_with(m, mk_strz(other->name), MK_LINK_CONTROL)->address),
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
	struct target *p;

	memcpy(l->name, who->name.p, who->name.n);
	l->epoch = who->epoch;
	old = link_with(m, l->name, MK_LINK_CONTROL);
	/* A data link requires a control link to the same process. */
	if (l->kind == MK_LINK_DATA &&
	    (old == NULL || old->epoch != l->epoch || !mk_mesh_admits(m, l->name, l->epoch))) {
		end(l);
		return;
	}
	old = link_with(m, l->name, l->kind);
	if (old != NULL && old->epoch == l->epoch && !is_better(l, old)) {
		end(l);
		return;
	}
	if (old != NULL) {
		old->is_open = false;                  /* so that the node is not reported as unlinked */
		end(old);
	}
	if (l->target != NULL)
		l->target->dialling = NULL;
	l->target = NULL;
	p = target_set(m, who, l->kind);
	p->serial = l->serial > p->serial ? l->serial : p->serial;
	p->backoff = 0;
	l->last_input = now_of(m);
	if (l->kind == MK_LINK_DATA) {
		l->is_open = true;
		m->conf.linked(m->conf.arg, l->name, l->epoch);
		return;
	}
	dial_soon(m, target_set(m, who, MK_LINK_DATA));
	if (m->conf.greeted != NULL)
		m->conf.greeted(m->conf.arg, l->name, l->epoch);
	/* This may close the links of an earlier process of that node. */
	mk_members_linked(m->members, who);
	l->is_open = true;
	announce(m, who, l);
}

static enum mk_refusal verify(const struct mk_mesh *m, const struct mk_who *who)
{
	return m->conf.verify != NULL && who->epoch != m->epoch ? m->conf.verify(who) : MK_REFUSED_NOT;
}

static void report_if_outdated(const struct mk_mesh *m, struct mk_str name, uint32_t minor)
{
	if (minor < MK_WIRE_MINOR_MIN && m->conf.outdated != NULL)
		m->conf.outdated(m->conf.arg, name, minor);
}

static void on_hello(struct link *l, int r)
{
	struct mk_mesh *m = l->mesh;
	struct mk_control *in = &m->in, *out = &m->out;
	uint64_t known = 0;

	if (r != -MK_EVERSION && (r < 0 || in->who.address.n == 0 || in->kind > MK_LINK_DATA ||
	                          !mk_env_names(m->conf.env, l->pipe, in->who.name))) {
		end_malformed(l);
		return;
	}
	if (r == 0 && memcmp(in->cluster, m->conf.cluster, MK_CLUSTER_ID) == 0)
		report_if_outdated(m, in->who.name, in->minor_max);
	if (r == -MK_EVERSION || in->minor_min > MK_WIRE_MINOR || in->minor_max < MK_WIRE_MINOR_MIN)
		out->refusal = MK_REFUSED_VERSION;
	else if (memcmp(in->cluster, m->conf.cluster, MK_CLUSTER_ID) != 0)
		out->refusal = MK_REFUSED_CLUSTER;
	else
		out->refusal = verify(m, &in->who);
	if (out->refusal == MK_REFUSED_NOT && mk_str_eqz(in->who.name, m->name)) {
		out->refusal = in->who.epoch == m->epoch ? MK_REFUSED_SELF : MK_REFUSED_NAME;
		known = m->epoch;
	} else if (out->refusal == MK_REFUSED_NOT) {
		out->refusal = mk_members_judge(m->members, &in->who, &known);
	}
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
	struct target *p = l->target;

	if (why != p->refusal && why != MK_REFUSED_SELF)
		m->conf.refused(m->conf.arg, p->address, why);
	/* Reading a proof takes only a moment. */
	if (why != p->refusal && why == MK_REFUSED_UNPROVEN)
		p->backoff = 0;
	p->refusal = why;
	end(l);
	if (why == MK_REFUSED_SELF)
		p->next = now_of(m) + SELF_RETRY;
	if (known <= m->epoch)
		return;
	if (why == MK_REFUSED_EPOCH)
		renew(m, known);
	if (why == MK_REFUSED_NAME) {
		/*
		 * A later process has this name. Some peers may have accepted this one during a split, so
		 * leave them.
		 */
		send_leave(m);
		m->quiet_until = now_of(m) + YIELD;
	}
}

/* The verdict of both sides, after a HELLO_ACK. */
static enum mk_refusal verify_answer(const struct mk_mesh *m, const struct mk_control *in)
{
	if (in->refusal == MK_REFUSED_VERSION) {
		report_if_outdated(m, in->who.name, in->minor);
		return in->refusal;
	}
	enum mk_refusal ours = verify(m, &in->who);

	if (in->refusal != MK_REFUSED_CLUSTER && in->refusal != MK_REFUSED_UNPROVEN)
		return ours;
	if (m->conf.doubted != NULL)
		m->conf.doubted(in->who.epoch, in->refusal);
	return in->refusal;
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
		end_malformed(l);
		return;
	}
	memset(l->target->name, 0, sizeof(l->target->name));
	memcpy(l->target->name, in->who.name.p, in->who.name.n);
	enum mk_refusal doubt = verify_answer(m, in);
	if (doubt != MK_REFUSED_NOT)
		on_refused(l, doubt, 0);
	else if (in->refusal != MK_REFUSED_NOT)
		on_refused(l, in->refusal, in->known_epoch);
	else if (in->minor < MK_WIRE_MINOR_MIN || in->minor > MK_WIRE_MINOR ||
	         mk_str_eqz(in->who.name, m->name) ||
	         mk_members_judge(m->members, &in->who, &known) != MK_REFUSED_NOT)
		end(l);
	else {
		l->target->refusal = MK_REFUSED_NOT;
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

/* The peer has links to the listed nodes: dial those that this node lacks. */
static void on_alive(struct mk_mesh *m)
{
	for (uint32_t k = 0; k < m->in.list_n; k++) {
		const struct mk_who *who = &m->in.list[k];
		const struct target *p = target_with(m, who->name, MK_LINK_CONTROL);

		if (m->conf.vouched != NULL)
			m->conf.vouched(who->epoch);
		if (mk_str_eqz(who->name, m->name) || who->address.n == 0 ||
		    (p == NULL && m->targets_n >= 2 * MK_NODES_MAX) ||
		    (p != NULL && link_with(m, p->name, MK_LINK_CONTROL) != NULL))
			continue;
		dial_soon(m, target_set(m, who, MK_LINK_CONTROL));
	}
}

static void on_frame(struct link *l, const struct mk_frame *f)
{
	struct mk_mesh *m = l->mesh;
	int r = mk_control_read(f, &m->in);
	unsigned first = l->is_dialled ? MK_FRAME_HELLO_ACK : MK_FRAME_HELLO;

	if (!l->is_open && f->type != first)
		end_malformed(l);
	else if (!l->is_open && l->is_dialled)
		on_hello_ack(l, r);
	else if (!l->is_open)
		on_hello(l, r);
	else if (r == -MK_ENOENT ? f->flags & MK_FRAME_CRITICAL : r < 0 ||
	         m->in.type == MK_FRAME_HELLO || m->in.type == MK_FRAME_HELLO_ACK)
		end_malformed(l);
	else if (l->kind == MK_LINK_DATA) {
		if (r == 0)
			m->conf.received(m->conf.arg, l->name, &m->in);
	} else {
		if (r == 0 && m->in.type == MK_FRAME_ALIVE)
			on_alive(m);
		mk_members_receive(m->members, mk_strz(l->name), r == 0 ? &m->in : NULL);
		if (r == 0 && m->in.type == MK_FRAME_LEASE && m->conf.lease_received != NULL &&
		    !m->conf.lease_received(m->conf.arg, l->name, l->epoch, m->in.bytes))
			end_malformed(l);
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
				end_malformed(l);
			break;
		}
		used += (size_t)r;
		on_frame(l, &f);
	}
	memmove(l->in.p, l->in.p + used, l->in.n - used);
	l->in.n -= used;
}

/* ---- events of the env ---------------------------------------------------------- */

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
		l->last_input = now_of(m);
		read_frames(l);
	}
	if (r < 0) {
		const char *name = l->target != NULL ? l->target->name : "";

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
	note_change(m);
	mk_list_push(&m->links, &l->node);
	return l;
}

static void *on_accepted(void *node, struct mk_pipe *pipe)
{
	struct mk_mesh *m = node;
	struct link *l = link_new(m), *oldest = NULL;
	unsigned handshakes = 0;

	l->pipe = pipe;
	MK_LIST_EACH(n, &m->links) {
		struct link *other = MK_CONTAINER(n, struct link, node);

		if (other->pipe == NULL || other->is_open || other->is_dialled)
			continue;
		oldest = oldest != NULL ? oldest : other;
		handshakes++;
	}
	if (handshakes > HANDSHAKES_MAX)
		end(oldest);
	if (now_of(m) < m->quiet_until)
		end(l);
	return l;
}

static void dial(struct mk_mesh *m, struct target *p)
{
	struct target *of_name = *p->name != '\0' ? target_with(m, mk_strz(p->name), p->kind) : NULL;
	struct link *l = link_new(m);

	l->target = p;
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

static bool is_wanted(struct mk_mesh *m, const struct target *p)
{
	const struct mk_member *member = mk_members_find(m->members, mk_strz(p->name));
	const struct target *same = p->is_seed ? target_with(m, mk_strz(p->name), p->kind) : NULL;

	/* The node with the smaller name dials the data link. */
	if (p->kind == MK_LINK_DATA)
		return strcmp(m->name, p->name) < 0 && link_with(m, p->name, MK_LINK_CONTROL) != NULL &&
			link_with(m, p->name, MK_LINK_DATA) == NULL && member != NULL &&
			mk_mesh_admits(m, p->name, member->epoch);
	/* Keep dialling a node that has left: it may return when none of its seeds is alive. */
	if (member == NULL || member->state == MK_MEMBER_LEFT)
		return true;
	return (!member->is_linked || mk_members_is_silent(m->members, mk_strz(p->name))) &&
		(same == NULL || !mk_streq(same->address, p->address));
}

static void check_target(struct mk_mesh *m, struct target *p, mk_usec now)
{
	if (p->dialling != NULL) {
		if (now - p->dialling->since >= DIAL_TIMEOUT)
			end(p->dialling);
	} else if (!p->is_seed && now - p->since >= TARGET_EXPIRY &&
	           mk_members_find(m->members, mk_strz(p->name)) == NULL) {
		mk_list_remove(&p->node);
		mk_free(p);
		m->targets_n--;
	} else if (now >= p->next && now >= m->quiet_until && is_wanted(m, p)) {
		dial(m, p);
	}
}

static void on_woken(void *node)
{
	struct mk_mesh *m = node;
	mk_usec now = now_of(m), next;

	if (!mk_members_are_healthy(m->members))
		note_change(m);
	next = mk_members_run(m->members, now >= m->stable_at);
	MK_LIST_EACH(n, &m->links) {
		struct link *l = MK_CONTAINER(n, struct link, node);

		if (!l->is_dialled && !l->is_open && now - l->since >= HELLO_TIMEOUT)
			end(l);
		if (l->is_open && l->kind == MK_LINK_DATA &&
		    (now - l->last_input >= DATA_SILENT || !mk_mesh_admits(m, l->name, l->epoch)))
			end(l);
	}
	MK_LIST_EACH(n, &m->targets)
		check_target(m, MK_CONTAINER(n, struct target, node), now);
	free_ended(m);
	mk_env_wake(m->conf.env, now < m->stable_at && next > now + 2 * TICK ? now + TICK : next);
}

/* ---- life cycle ----------------------------------------------------------------- */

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
	mk_list_init(&m->targets);
	for (size_t k = 0; k < c->seeds_n; k++)
		target_add(m, mk_strz(c->seeds[k]))->is_seed = true;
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
	send_leave(m);
	m->quiet_until = INT64_MAX;
}

void mk_mesh_free(struct mk_mesh **m)
{
	if (*m == NULL)
		return;
	end_all(*m);
	free_ended(*m);
	MK_LIST_EACH(n, &(*m)->targets)
		mk_free(MK_CONTAINER(n, struct target, node));
	mk_members_free(&(*m)->members);
	mk_free(*m);
	*m = NULL;
}
