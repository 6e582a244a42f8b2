/*
 * setup.c - the commands that make servers regions
 *
 * A token is MARK and, in base64, the membership that the new region stores. With --dry-run the commands
 * return the settings for a missing listener, which meerkatctl writes to conf.d (core/ctl/client/join.c).
 */
#include "setup.h"

#include <stdio.h>

#include "registry.h"

#define MARK "meerkat-region1."
#define TOKEN_MAX (128u << 10)
#define DEFAULT_PRIMARY "primary"

/* One run of a command. */
struct setup {
	struct mk_cmd *cmd;
	struct mk_store *st;
	const char *name;
	char addresses[ADDRESSES_MAX + 1];
	struct membership *token;      /* that was given */
	const char *issued;            /* the token that was made */
	bool is_dry_run, has_failed;
	char own_addresses[ADDRESSES_MAX + 1];         /* afterwards */
};

#define FAIL(s, ...) ((s)->has_failed = true, mk_cmd_fail((s)->cmd, __VA_ARGS__))

static int parse_addresses(struct setup *s, const char *list, char out[ADDRESSES_MAX + 1])
{
	if (addresses_format(mk_strz(list), out))
		return 0;
	return FAIL(s, -MK_EINVAL, "an address is HOST, HOST:PORT or [IPV6]:PORT, and those of one region "
		"take at most %d bytes", ADDRESSES_MAX);
}

static int check_name(struct setup *s, const char *name)
{
	if (name_is_valid(mk_strz(name)))
		return 0;
	return FAIL(s, -MK_EINVAL, "a region's name begins with a lower-case letter, and has at most %d of "
		"these, digits and '-'", REGION_NAME - 1);
}

static int check_primary(struct setup *s, const struct membership *m)
{
	if (m->own.number == REGION_PRIMARY)
		return 0;
	if (m->own.number == REGION_NONE)
		return FAIL(s, -MK_ENOENT, "this server is no region");
	return FAIL(s, -MK_EPERM, "only the primary region can do that: run it in '%s'",
		m->member[REGION_PRIMARY].name);
}

/* ---- the listener --------------------------------------------------------------------- */

/* --listen, or else any address with the port of this region's first one. */
static int listener_settings(struct setup *s)
{
	const char *given = mk_cmd_arg(s->cmd, "listen"), *host = "";
	struct mk_str list = mk_strz(given != NULL ? given : s->own_addresses);
	struct address a = { .port = REGION_PORT };
	int64_t port;

	if (given != NULL && mk_parse_int(list, 1, UINT16_MAX, &port) == 0)
		a.port = (uint16_t)port;
	else if (given == NULL)
		address_next(&list, &a);
	else if (address_next(&list, &a) && list.n == 0 && mk_conf_is_network(a.host))
		host = mk_arena_printf(mk_store_arena(s->st), ", address: \"%s\"", a.host);
	else
		return FAIL(s, -MK_EINVAL, "--listen takes PORT, IP or IP:PORT");
	mk_cmd_str(s->cmd, "settings", mk_arena_printf(mk_store_arena(s->st),
		"listeners:\n  - { kind: region, port: %u%s }\n", (unsigned)a.port, host));
	return 0;
}

/* Applies fn to the stored membership, or with --dry-run to a copy. */
static int run(struct setup *s, int (*fn)(struct membership *m, void *setup))
{
	bool is_listening = mk_transport_is_listening(region_inst);
	struct membership *m = membership_new();
	int r;

	if (s->is_dry_run) {
		if ((r = registry_read(s->st, m)) == 0 && (r = fn(m, s)) > 0)
			r = 0;
		memcpy(s->own_addresses, m->member[m->own.number].addresses, sizeof s->own_addresses);
		if (r == 0 && !is_listening)
			r = listener_settings(s);
	} else if (is_listening) {
		r = registry_change(s->st, fn, s);
	} else {
		r = FAIL(s, -MK_EINVAL, "this server has no listener of kind region: add one, or run "
			"meerkatctl on its machine, which does that");
	}
	membership_free(&m);
	return r < 0 && !s->has_failed ? FAIL(s, r, "storage does not answer") : r;
}

/* ---- region ca ------------------------------------------------------------------------ */

static void set_addresses(struct member *x, const char *addresses)
{
	x->version = later_than(x->version);
	snprintf(x->addresses, sizeof x->addresses, "%s", addresses);
}

/* by NULL: a CA. */
static int make_certificate(struct setup *s, const char *subject, const struct identity *by,
	char certificate_out[PEM_MAX], char key_out[PEM_MAX])
{
	const struct mk_certificate ca = { by != NULL ? by->ca : NULL, by != NULL ? by->ca_key : NULL };
	struct mk_certificate made;

	if (mk_certificate_issue(mk_store_arena(s->st), subject, by != NULL ? &ca : NULL, &made) < 0)
		return FAIL(s, -MK_EIO, "GnuTLS can't make a certificate");
	snprintf(certificate_out, PEM_MAX, "%s", made.certificate);
	snprintf(key_out, PEM_MAX, "%s", made.key);
	return 0;
}

/* Enters or replaces a member of m, and puts its new certificate into out. */
static int certify(struct setup *s, struct membership *m, region_id number, const char *name,
	const char *addresses, struct identity *out)
{
	struct member *x = &m->member[number];
	char subject[HOST_MAX];

	snprintf(x->name, sizeof x->name, "%s", name);
	set_addresses(x, addresses);
	x->generation = later_than(x->generation);
	out->number = number;
	out->generation = x->generation;
	subject_format(subject, number, x->generation);
	return make_certificate(s, subject, &m->own, out->certificate, out->key);
}

static int become_primary(struct setup *s, struct membership *m)
{
	const char *name = mk_cmd_arg(s->cmd, "primary-name"), *list = mk_cmd_arg(s->cmd, "primary-address");
	char addresses[ADDRESSES_MAX + 1];
	int r;

	if (name == NULL)
		name = DEFAULT_PRIMARY;
	if (list == NULL)
		return FAIL(s, -MK_EINVAL, "this call makes this server the primary region, so it needs "
			"--primary-address, where the others reach it; --primary-name names it");
	if (mk_streq(name, s->name))
		return FAIL(s, -MK_EINVAL, "the new region needs another name than the primary");
	if ((r = check_name(s, name)) < 0 || (r = parse_addresses(s, list, addresses)) < 0 ||
	    (r = make_certificate(s, "Meerkat regions", NULL, m->own.ca, m->own.ca_key)) < 0)
		return r;
	mk_server_secret(m->own.secret);
	return certify(s, m, REGION_PRIMARY, name, addresses, &m->own);
}

/* A script may repeat these options in each call, but they change nothing then. */
static int check_primary_options(struct setup *s, const struct membership *m)
{
	const char *name = mk_cmd_arg(s->cmd, "primary-name"), *list = mk_cmd_arg(s->cmd, "primary-address");
	const struct member *primary = &m->member[REGION_PRIMARY];
	char addresses[ADDRESSES_MAX + 1];

	if ((name == NULL || mk_streq(name, primary->name)) && (list == NULL ||
	    (addresses_format(mk_strz(list), addresses) && mk_streq(addresses, primary->addresses))))
		return 0;
	return FAIL(s, -MK_ECONFLICT, "the primary region is '%s' at %s already; 'region address' changes "
		"its addresses", primary->name, primary->addresses);
}

static const char *encode_token(struct mk_arena *a, const struct membership *m)
{
	struct mk_buf w = { 0 };
	char *text;

	membership_put(&w, m);
	text = mk_arena_alloc(a, sizeof MARK + 4 * ((w.n + 2) / 3));
	memcpy(text, MARK, sizeof MARK);
	mk_base64_encode(text + strlen(MARK), w.p, w.n);
	explicit_bzero(w.p, w.n);
	mk_buf_free(&w);
	return text;
}

static int issue_token(struct setup *s, struct membership *m, region_id number)
{
	struct membership *token = membership_new();
	int r = certify(s, m, number, s->name, s->addresses, &token->own);

	if (r == 0) {
		memcpy(token->own.ca, m->own.ca, PEM_MAX);
		memcpy(token->own.secret, m->own.secret, MK_SERVER_SECRET);
		membership_merge(token, m);
		s->issued = encode_token(mk_store_arena(s->st), token);
	}
	membership_free(&token);
	return r;
}

static int issue(struct membership *m, void *setup)
{
	struct setup *s = setup;
	int r = m->own.number == REGION_NONE ? become_primary(s, m) : check_primary(s, m);
	region_id number = membership_find(m, mk_strz(s->name));

	if (r < 0 || (r = check_primary_options(s, m)) < 0)
		return r;
	for (region_id k = 1; number == REGION_NONE && k <= REGION_MAX; k++)
		if (m->member[k].generation == 0)
			number = k;
	if (number == REGION_NONE)
		return FAIL(s, -MK_ELIMIT, "there can't be more than %d regions", REGION_MAX);
	r = number == REGION_PRIMARY ? certify(s, m, number, s->name, s->addresses, &m->own) :
		issue_token(s, m, number);
	return r < 0 ? r : 1;
}

int setup_issue(struct mk_cmd *c, struct mk_store *st, const char *name, const char *addresses,
	const char **token_out)
{
	struct setup s = { .cmd = c, .st = st, .name = name, .is_dry_run = mk_cmd_flag(c, "dry-run") };
	int r;

	if ((r = check_name(&s, name)) < 0 || (r = parse_addresses(&s, addresses, s.addresses)) < 0 ||
	    (r = run(&s, issue)) < 0)
		return r;
	*token_out = s.is_dry_run ? NULL : s.issued;
	return 0;
}

static int run_ca(struct mk_inst *, struct mk_cmd *c, struct mk_store *st)
{
	const char *token = NULL;
	int r = setup_issue(c, st, mk_cmd_arg(c, "region"), mk_cmd_arg(c, "addresses"), &token);

	if (token != NULL)
		mk_cmd_text(c, "%s\n", token);
	else if (r == 0 && !mk_cmd_flag(c, "dry-run"))
		mk_cmd_text(c, "this region has a new certificate, and needs no token\n");
	return r;
}

#define ARG_LISTEN { "listen", MK_ARG_TEXT, true, \
	"PORT, IP or IP:PORT of a new listener (any IP, and the port of this region's first address)" }
#define ARG_DRY_RUN { "dry-run", MK_ARG_FLAG, true, "only check, and show the settings of a new listener" }
#define ARG_ADDRESSES { "addresses", MK_ARG_WORDS, false, \
	"HOST or HOST:PORT of its nodes, where the other regions reach them (port 5291)" }

static const struct mk_arg args_ca[] = {
	{ "region", MK_ARG_TEXT, false, "its name: lower-case letters, digits and '-'" }, ARG_ADDRESSES,
	{ "primary-address", MK_ARG_TEXT, true, "in the first call: this region's addresses, with commas" },
	{ "primary-name", MK_ARG_TEXT, true, "in the first call: this region's name (" DEFAULT_PRIMARY ")" },
	ARG_LISTEN, ARG_DRY_RUN, { 0 }
};
const struct mk_command setup_ca = { .size = sizeof(struct mk_command), .name = "region ca",
	.who = MK_CMD_NO_TOKEN,
	.doc = "Prints the token with which a region joins. The first call makes this server the primary "
	"region. For an existing region, its old certificate stops working. Keep the token secret.",
	.args = args_ca, .run = run_ca, .place = MK_CMD_HERE, .rest = "POST /regions/ca",
	.result = "settings" };

/* ---- region join ---------------------------------------------------------------------- */

static int decode_token(struct setup *s, struct mk_str text)
{
	const size_t mark = strlen(MARK);
	char *bytes = NULL;
	struct reader r;
	int n = -1;

	if (text.n > mark && text.n <= TOKEN_MAX && memcmp(text.p, MARK, mark) == 0) {
		bytes = mk_arena_alloc(mk_store_arena(s->st), text.n);
		n = mk_base64_decode_lines(bytes, text.p + mark, text.n - mark);
	}
	r = reader_of((struct mk_str){ bytes, n > 0 ? (size_t)n : 0 });
	if (membership_get(&r, s->token) && registry_check(&s->token->own) == 0)
		return 0;
	return FAIL(s, -MK_EINVAL, "that is no token of 'meerkatctl region ca', or only a part of one");
}

static int check_empty(struct setup *s)
{
	uint64_t accounts = 0;

	if (mk_cmd_flag(s->cmd, "ignore-accounts"))
		return 0;
	if (mk_server_count_accounts(s->st, &accounts) < 0)
		return FAIL(s, -MK_EAGAIN, "a credential source does not answer");
	if (accounts == 0)
		return 0;
	return FAIL(s, -MK_ECONFLICT, "this server has accounts (%llu), which nobody could reach afterwards. "
		"Join with an empty database, and import them then. If all regions read them from one "
		"directory, add --ignore-accounts", (unsigned long long)accounts);
}

static int join(struct membership *m, void *setup)
{
	struct setup *s = setup;
	const struct identity *own = &s->token->own;
	int r;

	if (m->own.number == REGION_NONE) {
		if ((r = check_empty(s)) < 0)
			return r;
	} else if (m->own.number != own->number || !mk_streq(m->own.ca, own->ca)) {
		return FAIL(s, -MK_ECONFLICT, "this server is region '%s' already, and the token is %s",
			m->member[m->own.number].name, mk_streq(m->own.ca, own->ca) ? "for another one" :
			"from another primary region");
	} else if (own->generation < m->member[own->number].generation) {
		return FAIL(s, -MK_ECONFLICT, "a newer token has replaced this one");
	}
	m->own = *own;
	membership_merge(m, s->token);
	return 1;
}

static int run_join(struct mk_inst *, struct mk_cmd *c, struct mk_store *st)
{
	struct setup s = { .cmd = c, .st = st, .token = membership_new(),
		.is_dry_run = mk_cmd_flag(c, "dry-run") };
	int r = decode_token(&s, mk_strz(mk_cmd_arg(c, "token")));

	if (r == 0 && (r = run(&s, join)) == 0 && !s.is_dry_run)
		mk_cmd_text(c, "this is region '%s' now; 'meerkatctl region status' shows its links\n",
			s.token->member[s.token->own.number].name);
	membership_free(&s.token);
	return r;
}

static const struct mk_arg args_join[] = {
	{ "token", MK_ARG_SECRET, false, "what 'region ca' printed in the primary region" }, ARG_LISTEN,
	{ "ignore-accounts", MK_ARG_FLAG, true, "join despite accounts, as in a shared directory" },
	ARG_DRY_RUN, { 0 }
};
const struct mk_command setup_join = { .size = sizeof(struct mk_command), .name = "region join",
	.who = MK_CMD_NO_TOKEN,
	.doc = "Makes this server, or its cluster, the region that a token names.", .args = args_join,
	.run = run_join, .place = MK_CMD_HERE, .rest = "POST /regions/join", .result = "settings" };

/* ---- region address, region listen ---------------------------------------------------- */

static int readdress(struct membership *m, void *setup)
{
	struct setup *s = setup;
	region_id number = membership_find(m, mk_strz(s->name));
	int r = check_primary(s, m);

	if (r < 0)
		return r;
	if (number == REGION_NONE)
		return FAIL(s, -MK_ENOENT, "there is no region '%s'", s->name);
	set_addresses(&m->member[number], s->addresses);
	return 1;
}

static int run_address(struct mk_inst *, struct mk_cmd *c, struct mk_store *st)
{
	struct setup s = { .cmd = c, .st = st, .name = mk_cmd_arg(c, "region") };
	int r = parse_addresses(&s, mk_cmd_arg(c, "addresses"), s.addresses);

	return r < 0 ? r : run(&s, readdress);
}

static const struct mk_arg args_address[] = {
	{ "region", MK_ARG_TEXT, false, "its name" }, ARG_ADDRESSES, { 0 }
};
const struct mk_command setup_address = { .size = sizeof(struct mk_command), .name = "region address",
	.doc = "In the primary region: replaces the addresses of a region. Its certificate stays.",
	.args = args_address, .run = run_address, .place = MK_CMD_HERE,
	.rest = "PUT /regions/{region}/addresses", .result = "settings" };

static int leave_alone(struct membership *, void *)
{
	return 0;
}

static int run_listen(struct mk_inst *, struct mk_cmd *c, struct mk_store *st)
{
	struct setup s = { .cmd = c, .st = st, .is_dry_run = mk_cmd_flag(c, "dry-run") };

	return run(&s, leave_alone);
}

static const struct mk_arg args_listen[] = { ARG_LISTEN, ARG_DRY_RUN, { 0 } };
const struct mk_command setup_listen = { .size = sizeof(struct mk_command), .name = "region listen",
	.doc = "Enables the plugin region and its listener. In a cluster, run it on each node before 'region "
	"ca' or 'region join'.", .args = args_listen, .run = run_listen, .place = MK_CMD_HERE,
	.rest = "POST /regions/listen", .result = "settings" };
