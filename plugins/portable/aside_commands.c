/*
 * portable/aside_commands.c - the commands that list, export and erase the copies of aside.h
 */
#include "aside.h"

#include <meerkat/copies.h>

#include "../lib/command-results/command_results.h"
#include "inner.h"

#define OUT_BYTES (64u << 10)
#define NO_STORAGE "storage does not answer"

/* ---- aside list ---- */

static int run_list(struct mk_inst *, struct mk_cmd *c, struct mk_store *st)
{
	const struct mk_jid *domain = mk_cmd_arg_jid(c, "domain");
	struct mk_cursor all = { .table = &aside_table,
		.domain = domain != NULL ? mk_jid_domain(domain) : MK_STR_NONE };
	bool is_empty = true;

	MK_EACH_ROW(copy, st, &all) {
		struct mk_arena *a = mk_store_arena(st);

		if (copy->v[COPY_STATE].as.i == COPY_BEGUN)
			continue;
		is_empty = false;
		mk_cmd_row(c);
		mk_cmd_str(c, "address", mk_str_copy(a, mk_value_str(&copy->v[COPY_ADDRESS])).p);
		mk_cmd_str(c, "id", mk_arena_printf(a, "%lld", (long long)copy->v[COPY_ID].as.i));
		cmd_time(c, "time", mk_uid_time(copy->v[COPY_ID].as.i));
		mk_cmd_str(c, "reason", mk_str_copy(a, mk_value_str(&copy->v[COPY_REASON])).p);
	}
	if (all.status != MK_STORE_OK)
		return mk_cmd_fail(c, -MK_EAGAIN, NO_STORAGE);
	if (is_empty)
		mk_cmd_none(c, "no import has set data aside");
	return 0;
}

static const struct mk_arg args_list[] = {
	{ "domain", MK_ARG_DOMAIN, true, "only its accounts and rooms" },
	{ 0 },
};
const struct mk_command aside_list_command = { .size = sizeof(struct mk_command),
	.name = "aside list",
	.doc = "Lists the accounts and rooms whose data 'import --sync' has set aside.",
	.args = args_list,
	.run = run_list,
	.place = MK_CMD_HERE,
	.rest = "GET /aside",
	.result = "[address, id, time, reason]" };

/* ---- choosing a copy ---- */

#define ADDRESS_ARG { "address", MK_ARG_JID, false, "the account or room" }
#define ID_ARG { "id", MK_ARG_TEXT, true, "from 'aside list', if the address has several copies" }

struct choice {
	int64_t wanted; /* 0: any */
	struct mk_value copy[COPY_ID + 1];
	uint32_t n;
};

static int choose_copy(struct mk_store *, const struct mk_value *copy, void *choice)
{
	struct choice *x = choice;

	if (copy[COPY_STATE].as.i != COPY_BEGUN && (x->wanted == 0 || x->wanted == copy[COPY_ID].as.i)) {
		x->copy[COPY_ID] = copy[COPY_ID];
		x->n++;
	}
	return 0;
}

/* 0, or an error after mk_cmd_fail. */
static int choose(struct mk_cmd *c, struct mk_store *st, struct choice *x)
{
	const struct mk_jid *address = mk_cmd_arg_jid(c, "address");
	const struct mk_str of_room = mk_claim_domain(address);
	const char *id = mk_cmd_arg(c, "id");

	*x = (struct choice){ .copy = { mk_text(of_room.n != 0 ? of_room : mk_jid_domain(address)),
				      mk_text(mk_jid_bare(address)) } };
	if (id != NULL && mk_parse_int(mk_strz(id), 1, INT64_MAX, &x->wanted) < 0)
		return mk_cmd_fail(c, -MK_EINVAL, "the id is a number; see 'aside list'");
	if (aside_each(st, address, choose_copy, x) < 0)
		return mk_cmd_fail(c, -MK_EAGAIN, NO_STORAGE);
	if (x->n == 0)
		return mk_cmd_fail(c, -MK_ENOENT, "%s has no such copy, or its domain is disabled",
			mk_jid_full(address));
	if (x->n > 1)
		return mk_cmd_fail(c, -MK_EINVAL, "%s has several copies; add the id from 'aside list'",
			mk_jid_full(address));
	return 0;
}

/* ---- aside export ---- */

static void put_tags(struct mk_buf *out, struct mk_arena *a, const struct choice *x,
	const struct mk_jid *address)
{
	const bool is_room = mk_claim_domain(address).n != 0;
	struct mk_portable p = HANDLE(.out = out, .arena = a, .ns = { NS_PIE });
	struct mk_elem *host = mk_elem_new(a, "host", NS_PIE);
	struct mk_elem *e = mk_elem_new(a, is_room ? "room" : "user", is_room ? MK_NS_PORTABLE_ROOM : NS_PIE);

	mk_elem_set_str(host, "jid", mk_value_str(&x->copy[COPY_DOMAIN]));
	mk_elem_set_str(e, is_room ? "jid" : "name", is_room ? mk_jid_bare(address) : mk_jid_local(address));
	MK_BUF_LIT(out, "<?xml version='1.0' encoding='UTF-8'?>\n<server-data xmlns='" NS_PIE "'>\n");
	mk_portable_open(&p, host);
	mk_portable_open(&p, e);
}

static void set_text(struct mk_buf *b, struct mk_str text)
{
	mk_buf_clear(b);
	mk_buf_add(b, text.n != 0 ? text.p : "", text.n);
}

static int run_export(struct mk_inst *, struct mk_cmd *c, struct mk_store *st)
{
	const struct mk_jid *address = mk_cmd_arg_jid(c, "address");
	const int fd = mk_cmd_file(c);
	struct choice x;
	struct mk_cursor items = { .table = &aside_item_table, .partition = x.copy };
	struct mk_buf out = { 0 }, opening = { 0 }, closing = { 0 };
	int r = fd < 0 ? fd : choose(c, st, &x);
	int64_t messages = 0;

	if (r < 0)
		return r;
	put_tags(&out, mk_store_arena(st), &x, address);
	MK_EACH_ROW(item, st, &items) {
		if (!mk_str_eqz(mk_value_str(&item->v[ITEM_OPENING]), mk_buf_z(&opening))) {
			mk_buf_addz(&out, mk_buf_z(&closing));
			set_text(&opening, mk_value_str(&item->v[ITEM_OPENING]));
			set_text(&closing, mk_value_str(&item->v[ITEM_CLOSING]));
			mk_buf_addz(&out, mk_buf_z(&opening));
		}
		mk_buf_add(&out, item->v[ITEM_XML].as.b.p, item->v[ITEM_XML].as.b.n);
		messages += item->v[ITEM_TIME].as.i != NO_MESSAGE;
		if (out.n >= OUT_BYTES && (r = export_write(fd, &out)) != 0)
			break;
	}
	mk_buf_printf(&out, "%s</%s></host>\n</server-data>\n", mk_buf_z(&closing),
		mk_claim_domain(address).n != 0 ? "room" : "user");
	if (r == 0 && items.status == MK_STORE_OK)
		r = export_write(fd, &out);
	mk_buf_free(&out);
	mk_buf_free(&opening);
	mk_buf_free(&closing);
	if (r != 0)
		return mk_cmd_fail(c, -MK_EIO, "the file can't be written: %s", strerror(r));
	if (items.status != MK_STORE_OK)
		return mk_cmd_fail(c, -MK_EAGAIN, NO_STORAGE);
	mk_cmd_int(c, "messages", messages);
	return 0;
}

static const struct mk_arg args_export[] = {
	{ "file", MK_ARG_FILE_NEW, false, "the file to write; - for standard output" },
	ADDRESS_ARG,
	ID_ARG,
	{ 0 },
};
const struct mk_command aside_export_command = { .size = sizeof(struct mk_command),
	.name = "aside export",
	.doc = "Writes data that was set aside as XML (XEP-0227). It may have SCRAM keys, so keep it safe. "
	       "'account import FILE --update' gives it back to the address.",
	.args = args_export,
	.run = run_export,
	.place = MK_CMD_HERE,
	.result = "messages:int" };

/* ---- aside erase ---- */

static int run_erase(struct mk_inst *, struct mk_cmd *c, struct mk_store *st)
{
	struct choice x;
	const int r = choose(c, st, &x);

	if (r < 0 || mk_cmd_is_dry_run(c))
		return r;
	return aside_delete(st, x.copy) < 0 ? mk_cmd_fail(c, -MK_EAGAIN, NO_STORAGE) : 0;
}

static const struct mk_arg args_erase[] = { ADDRESS_ARG, ID_ARG, MK_ARG_DRY_RUN, { 0 } };
const struct mk_command aside_erase_command = { .size = sizeof(struct mk_command),
	.name = "aside erase",
	.doc = "Erases data that was set aside. The present holder of the address keeps hers.",
	.args = args_erase,
	.run = run_erase,
	.place = MK_CMD_HERE,
	.rest = "DELETE /aside/{address}" };
