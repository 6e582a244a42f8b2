/*
 * wire/control.c - see control.h
 *
 * Any thread; no state.
 */
#include "base/assert.h"
#include "cluster/wire/control.h"
#include "cluster/wire/field.h"
#include "base/ban.h"

/* The longest encoding of a struct mk_who. */
#define WHO_MAX (1 + MK_NODE_NAME_MAX + 2 + MK_NODE_ADDRESS_MAX + 8)
_Static_assert(2 + MK_NODES_MAX * (2 + WHO_MAX) <= MK_FRAME_CONTROL_MAX, "a full list fits");

enum kind {
	END,
	MAGIC,                         /* "MKC1" and the major version          */
	CLUSTER,
	INT,                           /* uint32_t in the struct, LEB128 on the wire */
	U64,                           /* eight bytes, for numbers that are usually large */
	BYTES,
	CELLS,                         /* bytes, in units of 16                 */
	WHO,
	LIST,
};

struct field { enum kind kind; size_t at; };
#define F(kind, member) { kind, offsetof(struct mk_control, member) }

/* Fields in wire order. Older nodes skip what is appended after the last one. */
static const struct field fields[][9] = {
	[MK_FRAME_HELLO] = { { MAGIC, 0 }, F(INT, minor_min), F(INT, minor_max),
		F(CLUSTER, cluster), F(WHO, who), F(INT, kind), F(INT, serial), F(INT, worker) },
	[MK_FRAME_HELLO_ACK] = { { MAGIC, 0 }, F(INT, refusal), F(INT, minor), F(WHO, who),
		F(U64, known_epoch) },
	[MK_FRAME_PING] = { F(LIST, list) },
	[MK_FRAME_PROBE_REQ] = { F(WHO, who) },
	[MK_FRAME_PROBE_RES] = { F(WHO, who), F(INT, age_ms) },
	[MK_FRAME_ALIVE] = { F(LIST, list) },
	[MK_FRAME_LEAVE] = { { END, 0 } },
	[MK_FRAME_LEASE] = { F(BYTES, bytes) },
	[MK_FRAME_OPS] = { F(U64, seq), F(U64, sum), F(INT, is_last), F(CELLS, cells) },
	[MK_FRAME_OWNER_REQ] = { F(CELLS, cells) },
	[MK_FRAME_OWNER_RES] = { F(INT, is_ready), F(CELLS, cells) },
	[MK_FRAME_FOLLOW] = { F(U64, seq) },
	[MK_FRAME_SNAPSHOT] = { F(U64, seq), F(INT, is_first), F(CELLS, cells) },
	[MK_FRAME_CRASH] = { F(U64, seq), F(CELLS, cells) },
};
static const char magic[4] = { 'M', 'K', 'C', '1' };

static bool is_known(unsigned type)
{
	return type < sizeof(fields) / sizeof(*fields) &&
		(fields[type][0].kind != END || type == MK_FRAME_LEAVE);
}

bool mk_node_name_is_valid(struct mk_str name)
{
	for (size_t k = 0; k < name.n; k++) {
		char c = name.p[k];

		if (!(c >= 'a' && c <= 'z') && !(c >= 'A' && c <= 'Z') && !(c >= '0' && c <= '9') &&
		    c != '.' && c != '_' && c != '-')
			return false;
	}
	return name.n > 0 && name.n <= MK_NODE_NAME_MAX;
}

static bool address_is_valid(struct mk_str address)
{
	for (size_t k = 0; k < address.n; k++)
		if (address.p[k] <= ' ' || address.p[k] > '~')
			return false;
	return address.n <= MK_NODE_ADDRESS_MAX;
}

/* It has a length prefix, so that newer versions can add fields to it. */
static void read_who(struct mk_fields *f, struct mk_who *out)
{
	struct mk_fields part = mk_fields_of(mk_field_str(f, MK_FRAME_CONTROL_MAX));

	out->name = mk_field_str(&part, MK_NODE_NAME_MAX);
	out->address = mk_field_str(&part, MK_NODE_ADDRESS_MAX);
	out->epoch = mk_field_u64(&part);
	if (mk_fields_end(&part) < 0 || !mk_node_name_is_valid(out->name) ||
	    !address_is_valid(out->address)) {
		f->is_bad = true;
		f->p = f->end;
	}
}

static void write_who(struct mk_buf *b, const struct mk_who *who)
{
	char bytes[WHO_MAX];
	struct mk_buf part = { bytes, 0, sizeof(bytes) + 1 };   /* never grows */

	mk_assert(mk_node_name_is_valid(who->name) && address_is_valid(who->address));
	mk_field_add_str(&part, who->name);
	mk_field_add_str(&part, who->address);
	mk_field_add_u64(&part, who->epoch);
	mk_field_add_str(b, (struct mk_str){ part.p, part.n });
}

int mk_control_read(const struct mk_frame *frame, struct mk_control *out)
{
	struct mk_fields f = mk_fields_of(frame->body);
	struct mk_str s;

	if (!is_known(frame->type))
		return -MK_ENOENT;
	/* The list is large, so only the entries that are read are written. */
	memset(out, 0, offsetof(struct mk_control, list));
	out->type = frame->type;
	for (const struct field *x = fields[frame->type]; x->kind != END; x++) {
		void *at = (char *)out + x->at;

		switch (x->kind) {
		case MAGIC:
			s = mk_field_bytes(&f, sizeof(magic));
			if (s.n == 0 || memcmp(s.p, magic, s.n) != 0)
				return -MK_EINVAL;
			if (mk_field_int(&f, UINT32_MAX) != MK_WIRE_MAJOR)
				return f.is_bad ? -MK_EINVAL : -MK_EVERSION;
			break;
		case CLUSTER:
			s = mk_field_bytes(&f, MK_CLUSTER_ID);
			if (s.n > 0)
				memcpy(at, s.p, s.n);
			break;
		case INT:
			*(uint32_t *)at = (uint32_t)mk_field_int(&f, UINT32_MAX);
			break;
		case U64:
			*(uint64_t *)at = mk_field_u64(&f);
			break;
		case BYTES:
		case CELLS:
			s = mk_field_str(&f, MK_FRAME_CONTROL_MAX);
			if (x->kind == CELLS && s.n % 16 != 0)
				return -MK_EINVAL;
			*(struct mk_str *)at = s;
			break;
		case WHO:
			read_who(&f, at);
			break;
		case LIST:
			out->list_n = (uint32_t)mk_field_int(&f, MK_NODES_MAX);
			for (uint32_t k = 0; k < out->list_n; k++)
				read_who(&f, &out->list[k]);
			break;
		case END:
			break;
		}
	}
	return mk_fields_end(&f);
}

void mk_control_write(struct mk_buf *b, const struct mk_control *c)
{
	struct mk_frame frame = { .type = (uint8_t)c->type };
	size_t at;

	mk_assert(is_known(c->type));
	at = mk_frame_begin(b, &frame);
	for (const struct field *x = fields[c->type]; x->kind != END; x++) {
		const void *from = (const char *)c + x->at;

		switch (x->kind) {
		case MAGIC:
			mk_buf_add(b, magic, sizeof(magic));
			mk_field_add_int(b, MK_WIRE_MAJOR);
			break;
		case CLUSTER:
			mk_buf_add(b, from, MK_CLUSTER_ID);
			break;
		case INT:
			mk_field_add_int(b, *(const uint32_t *)from);
			break;
		case U64:
			mk_field_add_u64(b, *(const uint64_t *)from);
			break;
		case BYTES:
		case CELLS:
			mk_field_add_str(b, *(const struct mk_str *)from);
			break;
		case WHO:
			write_who(b, from);
			break;
		case LIST:
			mk_assert(c->list_n <= MK_NODES_MAX);
			mk_field_add_int(b, c->list_n);
			for (uint32_t k = 0; k < c->list_n; k++)
				write_who(b, &c->list[k]);
			break;
		case END:
			break;
		}
	}
	mk_frame_end(b, at);
}
