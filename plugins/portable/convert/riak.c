/*
 * convert/riak.c - the data of MongooseIM up to 6.1 in Riak KV
 *
 * Each kind of data has a bucket type. One connection lists the keys of a bucket, while another reads the
 * objects. Listing keys works with every storage engine of Riak; an index would not.
 */
#include "convert.h"

#include "storage/riak/client.h"
#include "base/ban.h"

#define PIPELINE        100            /* keys that are read at once            */
#define LISTING_MS      (24 * 3600 * 1000)
#define NEVER_EXPIRES   99999999999
#define VCARD_BUCKET    "vcard_"
#define DEFAULTS_OPTION "privacy_defaults_type"

/* An object of a bucket. */
struct entry {
	struct mk_arena *arena;
	const char *bucket, *key;
	struct mk_str content;         /* of a map: the message that has its entries */
	const char *default_list;      /* of the owner of a privacy list        */
};

struct kind {
	const char *option, *type;     /* the bucket type, unless the option names another */
	bool is_map;
	void (*add)(const struct entry *e);
};

struct source {
	const struct remote *remote;
	struct riak_client *lister, *reader;
	const struct kind *kind;
	const char *type, *bucket;
	const char *defaults_type;     /* NULL: there is none                   */
};

/* ---- values -------------------------------------------------------------------------------------- */

static const char *text_of(const struct entry *e, struct mk_str s)
{
	return s.n != 0 ? mk_arena_strndup(e->arena, s.p, s.n) : "";
}

/* p is NULL if the map has no such register. */
static struct mk_str map_register(const struct entry *e, const char *name)
{
	for (struct mk_str rest = e->content, entry; pb_next_bytes(&rest, VALUE_MAP_ENTRY, &entry); )
		if (mk_str_eqz(pb_bytes(pb_bytes(entry, ENTRY_FIELD), FIELD_NAME), name))
			return pb_bytes(entry, ENTRY_REGISTER);
	return MK_STR_NONE;
}

/* field: CONTENT_METADATA or CONTENT_INDEX. */
static struct mk_str pair_value(const struct entry *e, uint32_t field, const char *name)
{
	for (struct mk_str rest = e->content, pair; pb_next_bytes(&rest, field, &pair); )
		if (mk_str_eqz(pb_bytes(pair, PAIR_KEY), name))
			return pb_bytes(pair, PAIR_VALUE);
	return MK_STR_NONE;
}

/* 0 if it is no positive number. */
static int64_t number_of(struct mk_str text)
{
	int64_t n = 0;

	return text.n != 0 && mk_parse_int(text, 0, INT64_MAX, &n) == 0 ? n : 0;
}

static struct mk_str value_of(const struct entry *e)
{
	return pb_bytes(e->content, CONTENT_VALUE);
}

static const struct term *term_of(const struct entry *e, struct mk_str bytes)
{
	return bytes.n != 0 ? term_decode(e->arena, bytes.p, bytes.n) : NULL;
}

static const char *key_up_to(const struct entry *e, const char *separator)
{
	return mk_arena_strndup(e->arena, e->key, strcspn(e->key, separator));
}

/* ---- the kinds of data --------------------------------------------------------------------------- */

/* If there are both, MongooseIM uses the password. */
static void add_user(const struct entry *e)
{
	const struct owner o = { e->key, e->bucket };
	const char *password = text_of(e, map_register(e, "password"));
	const char *scram = text_of(e, map_register(e, "scram"));

	if (*password == '\0' && strncmp(scram, "==", 2) == 0) {
		sorted_row(&tables.users, o, "", "", scram);
		return;
	}
	if (*password == '\0')
		out_left("passwords in a form that is not known");
	sorted_row(&tables.users, o, "", password);
}

static void add_roster(const struct entry *e)
{
	for (struct mk_str rest = e->content, entry; pb_next_bytes(&rest, VALUE_MAP_ENTRY, &entry); ) {
		const struct term *t = term_of(e, pb_bytes(entry, ENTRY_REGISTER));

		record_roster(e->arena, (struct owner){ e->key, e->bucket }, t);
		if (*term_text(e->arena, term_at(t, 8)) != '\0')
			out_left("texts that came with subscription requests");
	}
}

static void add_vcard(const struct entry *e)
{
	if (strncmp(e->bucket, VCARD_BUCKET, strlen(VCARD_BUCKET)) != 0)
		out_left("objects in buckets of vCards whose names do not begin with " VCARD_BUCKET);
	else
		sorted_row(&tables.vcards, ((struct owner){ e->key, e->bucket + strlen(VCARD_BUCKET) }), "",
			text_of(e, value_of(e)));
}

/* The key is USER/NAMESPACE. */
static void add_private(const struct entry *e)
{
	const struct owner o = { key_up_to(e, "/"), e->bucket };

	sorted_row(&tables.private_data, o, "", text_of(e, value_of(e)));
}

static void add_last(const struct entry *e)
{
	record_last(e->arena, (struct owner){ e->key, e->bucket },
		number_of(pair_value(e, CONTENT_INDEX, "timestamp_int")), value_of(e));
}

/* The key is USER@TIME@RANDOM. The bucket is a host type, which need not be a domain. */
static void add_offline(const struct entry *e)
{
	struct mk_elem *message = stored_stanza(e->arena, value_of(e));
	struct owner o = { key_up_to(e, "@"), e->bucket };
	int64_t expire = number_of(pair_value(e, CONTENT_INDEX, "expire_int"));
	struct mk_jid *to = NULL;

	if (message != NULL && mk_elem_attr(message, "to") != NULL &&
	    mk_jid_parse(mk_strz(mk_elem_attr(message, "to")), &to) == 0 &&
	    mk_str_eqz(mk_jid_local(to), o.name))
		o.host = text_of(e, mk_jid_domain(to));
	mk_jid_unref(&to);
	record_offline(e->arena, o, message, text_of(e, pair_value(e, CONTENT_METADATA, "from")),
		number_of(pair_value(e, CONTENT_INDEX, "timestamp_int")),
		expire != NEVER_EXPIRES ? expire : 0);
}

/* The key is USER@DOMAIN/NAME. */
static void add_privacy_list(const struct entry *e)
{
	const struct term *items = term_of(e, value_of(e));
	const char *slash = strchr(e->key, '/');

	if (slash == NULL || items == NULL || items->type != TERM_LIST)
		out_left("privacy lists in a form that is not known");
	else if (items->n == 0)
		out_left("privacy lists without rules");
	else
		record_privacy_list(e->arena, owner_of_jid(e->arena, mk_strz(e->key)), slash + 1, items,
			e->default_list);
}

/* The key is OWNER/PEER/ID. In a room's archive, source_jid has the nickname. */
static void add_archived(const struct entry *e)
{
	int64_t id = number_of(map_register(e, "msg_id"));
	const char *source = text_of(e, map_register(e, "source_jid")), *nick = strchr(source, '/');
	const char *peer = strchr(e->key, '/');
	struct mk_str owner = mk_strz(key_up_to(e, "/")), packet = map_register(e, "packet");

	if (id == 0 || peer == NULL)
		out_left("archived messages without an owner or an id");
	else if (mk_str_eqz(map_register(e, "mam_type"), "muc"))
		record_room_message(e->arena, owner, id, mk_strz(nick != NULL ? nick + 1 : ""),
			map_register(e, "msg_owner_jid"), packet);
	else
		record_archived(e->arena, owner, id, mk_strz(source),
			(struct mk_str){ peer + 1, strcspn(peer + 1, "/") }, packet);
}

/* The types roster_versions and privacy_lists_names have nothing that these lack. */
static const struct kind kinds[] = {
	{ "users_type", "users", true, add_user },
	{ "rosters_type", "rosters", true, add_roster },
	{ "vcard_type", "vcard", false, add_vcard },
	{ "private_type", "private", false, add_private },
	{ "last_type", "last", false, add_last },
	{ "offline_type", "offline", false, add_offline },
	{ "privacy_lists_type", "privacy_lists", false, add_privacy_list },
	{ "archive_type", "mam_yz", true, add_archived },
};

/* ---- reading ------------------------------------------------------------------------------------- */

static void check(const struct riak_client *c, enum riak_result r)
{
	if (r != RIAK_OK)
		fail("Riak at %s", riak_error(c));
}

/* An object counts as missing only if no replica has it. */
static struct riak_request read_request(const struct source *s, struct mk_arena *a, const char *type,
	bool is_map, struct mk_str key)
{
	struct pb_out m = { .arena = a };

	pb_add_bytes(&m, REQUEST_BUCKET, mk_strz(s->bucket));
	pb_add_bytes(&m, REQUEST_KEY, key);
	pb_add_bytes(&m, is_map ? FETCH_TYPE : GET_TYPE, mk_strz(type));
	pb_add_number(&m, is_map ? FETCH_R : GET_R, RIAK_QUORUM);
	pb_add_number(&m, is_map ? FETCH_NOTFOUND_OK : GET_NOTFOUND_OK, false);
	pb_add_number(&m, is_map ? FETCH_TIMEOUT : GET_TIMEOUT, (uint64_t)s->remote->conf.timeout);
	return (struct riak_request){ .code = is_map ? RIAK_FETCH_DATA_TYPE : RIAK_GET,
		.body = pb_written(&m) };
}

/* p is NULL if the object was deleted. */
static struct mk_str newest_content(struct mk_str answer)
{
	struct mk_str newest = MK_STR_NONE;
	uint64_t newest_usec = 0;

	for (struct mk_str content; pb_next_bytes(&answer, OBJECT_CONTENT, &content); ) {
		uint64_t usec = pb_number(content, CONTENT_MODIFIED) * 1000000 +
			pb_number(content, CONTENT_MODIFIED_USEC);

		if (pb_number(content, CONTENT_DELETED) != 0)
			continue;
		if (newest.p != NULL)
			out_left("older siblings of objects that were written concurrently");
		if (usec >= newest_usec) {
			newest = content;
			newest_usec = usec;
		}
	}
	return newest;
}

static void read_objects(struct source *s, const struct mk_str *keys, size_t n)
{
	struct mk_arena *a = mk_arena_new();
	struct riak_request q[2 * PIPELINE];
	bool has_defaults = s->kind->add == add_privacy_list && s->defaults_type != NULL;

	for (size_t k = 0; k < n; k++) {
		const char *slash = memchr(keys[k].p, '/', keys[k].n);
		struct mk_str owner = { keys[k].p, slash != NULL ? (size_t)(slash - keys[k].p) : 0 };

		q[k] = read_request(s, a, s->type, s->kind->is_map, keys[k]);
		q[n + k] = has_defaults && owner.n != 0 ? read_request(s, a, s->defaults_type, false, owner)
			: (struct riak_request){ .is_answered = true };
	}
	check(s->reader, riak_run(s->reader, q, 2 * n, a));
	for (size_t k = 0; k < n; k++) {
		struct entry e = { .arena = a, .bucket = s->bucket, .content = s->kind->is_map
			? pb_bytes(q[k].answer, FETCHED_VALUE) : newest_content(q[k].answer) };

		e.key = text_of(&e, keys[k]);
		e.default_list = text_of(&e, pb_bytes(newest_content(q[n + k].answer), CONTENT_VALUE));
		/* Lists still have the keys of deleted objects. */
		if (e.content.p != NULL)
			s->kind->add(&e);
	}
	mk_arena_free(&a);
}

static void take_keys(void *source, struct mk_str part)
{
	struct mk_str keys[PIPELINE];

	for (size_t n = PIPELINE; n == PIPELINE; ) {
		for (n = 0; n < PIPELINE && pb_next_bytes(&part, LIST_NAME, &keys[n]); n++)
			continue;
		read_objects(source, keys, n);
	}
}

static void read_bucket(struct source *s)
{
	struct pb_out m = { .arena = mk_arena_new() };

	pb_add_bytes(&m, REQUEST_BUCKET, mk_strz(s->bucket));
	pb_add_number(&m, LIST_KEYS_TIMEOUT, LISTING_MS);
	pb_add_bytes(&m, LIST_KEYS_TYPE, mk_strz(s->type));
	struct riak_request q = { .code = RIAK_LIST_KEYS, .body = pb_written(&m) };

	check(s->lister, riak_stream(s->lister, &q, take_keys, s));
	mk_arena_free(&m.arena);
}

/* The parts of a list may repeat a bucket. */
static void take_buckets(void *buckets, struct mk_str part)
{
	for (struct mk_str name; pb_next_bytes(&part, LIST_NAME, &name); ) {
		bool is_known = false;

		for (struct mk_str rest = pb_written(buckets), x; !is_known && pb_next_bytes(&rest, 1, &x); )
			is_known = mk_str_eq(x, name);
		if (!is_known)
			pb_add_bytes(buckets, 1, name);
	}
}

static void read_type(struct source *s)
{
	struct mk_arena *a = mk_arena_new();
	struct pb_out m = { .arena = a }, buckets = m;

	pb_add_number(&m, LIST_BUCKETS_TIMEOUT, LISTING_MS);
	pb_add_number(&m, LIST_BUCKETS_STREAM, true);
	pb_add_bytes(&m, LIST_BUCKETS_TYPE, mk_strz(s->type));
	struct riak_request q = { .code = RIAK_LIST_BUCKETS, .body = pb_written(&m) };

	check(s->lister, riak_stream(s->lister, &q, take_buckets, &buckets));
	for (struct mk_str rest = pb_written(&buckets), name; pb_next_bytes(&rest, 1, &name); ) {
		s->bucket = mk_arena_strndup(a, name.p, name.n);
		read_bucket(s);
	}
	mk_arena_free(&a);
}

/* The bucket type that the option names, or else `usual`. NULL: Riak does not have the usual one. */
static const char *find_type(struct source *s, const char *option, const char *usual)
{
	const char *named = remote_option(s->remote, option, NULL), *type = named != NULL ? named : usual;
	struct mk_arena *a = mk_arena_new();

	s->bucket = "meerkat-convert";
	struct riak_request q = read_request(s, a, type, false, MK_STR("probe"));
	enum riak_result r = riak_run(s->reader, &q, 1, a);

	mk_arena_free(&a);
	if (r == RIAK_NO_BUCKET_TYPE && named != NULL)
		fail("%s has no bucket type %s", s->remote->name, type);
	if (r == RIAK_NO_BUCKET_TYPE) {
		fprintf(stderr, "meerkat-convert: %s has no bucket type %s; if it has another name, set the "
			"option %s\n", s->remote->name, type, option);
		return NULL;
	}
	check(s->reader, r);
	return type;
}

void riak_read(const struct remote *r)
{
	struct remote_hosts *hosts = remote_hosts_new(NULL, &r->conf);
	struct source s = { .remote = r, .lister = riak_client_new(NULL, hosts, &r->conf),
		.reader = riak_client_new(NULL, hosts, &r->conf) };
	bool has_any = false;

	if (*r->path != '\0')
		fail("riak:// takes no path. Options such as users_type name other bucket types");
	if (r->conf.user != NULL ? remote_conf_has_tls(&r->conf, MK_TLS_DISABLE)
	    : r->conf.tls == MK_TLS_REQUIRE || remote_conf_has_tls(&r->conf, MK_TLS_VERIFY))
		fail("Riak takes TLS and a login only together: write riak://USER@HOST?tls=verify%s",
			r->tls_advice);
	s.defaults_type = find_type(&s, DEFAULTS_OPTION, "privacy_defaults");
	for (s.kind = kinds; s.kind < kinds + sizeof kinds / sizeof *kinds; s.kind++) {
		s.type = find_type(&s, s.kind->option, s.kind->type);
		if (s.type != NULL)
			read_type(&s);
		has_any = has_any || s.type != NULL;
	}
	if (!has_any)
		fail("%s has none of MongooseIM's bucket types", r->name);
	riak_client_free(&s.lister);
	riak_client_free(&s.reader);
	remote_hosts_free(&hosts);
}
