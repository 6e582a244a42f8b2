/*
 * sessions-redis/keys.c - the keys in Redis, and the script that changes them
 *
 * A script is atomic, so readers never see a session in one set and not in the other. README.md has the
 * layout.
 */
#include "mirror.h"

#include <stdio.h>

#include "../lib/text/text.h"

#define SCRIPT_WORDS 9                 /* before an operation's own arguments   */
#define CHANGE_WORDS 5

static const char script[] =
"local op, prefix, me, epoch, lease_ms, expire_ms = unpack(ARGV, 1, 6)\n"
"local nodes = prefix .. 'meerkat-nodes'\n"
"local function lease(node) return prefix .. 'meerkat-lease:' .. node end\n"
"local function index(node) return prefix .. 'n:' .. node end\n"
"local function sets(user, domain, resource)\n"
"  local bare = user .. ':' .. domain\n"
"  return prefix .. 's2:' .. bare, prefix .. 's3:' .. bare .. ':' .. resource\n"
"end\n"
"local function renew(key)\n"
"  if expire_ms == '0' then redis.call('PERSIST', key) else redis.call('PEXPIRE', key, expire_ms) end\n"
"end\n"
/* What all members of a node begin with. The epoch follows. */
"local function head(node) return '{\"node\":' .. cjson.encode(node) .. ',\"epoch\":\"' end\n"
/* Removes the members of a full address that begin with `start`, and returns their epochs. */
"local function remove(s2, s3, start)\n"
"  local epochs = {}\n"
"  for _, member in ipairs(redis.call('SMEMBERS', s3)) do\n"
"    if member:sub(1, #start) == start then\n"
"      redis.call('SREM', s2, member)\n"
"      redis.call('SREM', s3, member)\n"
"      epochs[#epochs + 1] = member:match(',\"epoch\":\"(%x+)\"')\n"
"    end\n"
"  end\n"
"  return epochs\n"
"end\n"
"local function to_hex(c) return string.format('%02x', c:byte()) end\n"
"local function from_hex(digits) return string.char(tonumber(digits, 16)) end\n"

"if op == 'scan' then\n"
"  local node, removed = ARGV[7], 0\n"
"  local live = redis.call('GET', lease(node))\n"
/* A process that has taken the lease since replaces these entries itself. */
"  if live and live ~= epoch then return { '0', 0 } end\n"
"  local page = redis.call('SSCAN', index(node), ARGV[8], 'COUNT', 256)\n"
"  for _, entry in ipairs(page[2]) do\n"
"    local user, domain, hex, its = entry:match('^s5:([^:]*):(.*):(%x*):(%x+)$')\n"
"    if its and #hex % 2 == 0 then\n"
"      local s2, s3 = sets(user, domain, (hex:gsub('..', from_hex)))\n"
"      if its == live then renew(s2) renew(s3) else remove(s2, s3, head(node) .. its) end\n"
"    end\n"
"    if its ~= live then removed = removed + redis.call('SREM', index(node), entry) end\n"
"  end\n"
"  if not live and redis.call('EXISTS', index(node)) == 0 then redis.call('SREM', nodes, node) end\n"
"  return { page[1], removed }\n"
"end\n"

"if op ~= 'begin' and redis.call('GET', lease(me)) ~= epoch then\n"
"  return redis.error_reply('LEASE is gone: Redis lost data, this node was silent for too long, '\n"
"    .. 'or another server has its name')\n"
"end\n"
"redis.call('SET', lease(me), epoch, 'PX', lease_ms)\n"
"redis.call('SADD', nodes, me)\n"
"renew(nodes)\n"
"local answer = ''\n"
"if op == 'write' then\n"
"  local start = head(me)\n"
"  for k = 7, #ARGV, 5 do\n"
"    local user, domain, resource, priority, since = unpack(ARGV, k, k + 4)\n"
"    local s2, s3 = sets(user, domain, resource)\n"
"    local entry = 's5:' .. user .. ':' .. domain .. ':' .. resource:gsub('.', to_hex) .. ':'\n"
"    for _, old in ipairs(remove(s2, s3, start)) do redis.call('SREM', index(me), entry .. old) end\n"
"    if priority ~= '' then\n"
"      local member = start .. epoch .. '\",\"resource\":' .. cjson.encode(resource)\n"
"        .. ',\"priority\":' .. priority .. ',\"since\":' .. since .. '}'\n"
"      redis.call('SADD', s2, member)\n"
"      redis.call('SADD', s3, member)\n"
"      redis.call('SADD', index(me), entry .. epoch)\n"
"      renew(s2) renew(s3)\n"
"    end\n"
"  end\n"
"elseif op == 'heartbeat' then\n"
"  for _, node in ipairs(redis.call('SMEMBERS', nodes)) do\n"
"    if redis.call('EXISTS', lease(node)) == 0 then answer = node end\n"
"  end\n"
"elseif op == 'revoke' then\n"
"  redis.call('DEL', lease(ARGV[7]))\n"
"end\n"
"renew(index(me))\n"
"return answer\n";

/* word has room for SCRIPT_WORDS in front of the operation's n arguments. out may be NULL. */
static int call(struct keys *k, const char *op, const char **word, size_t n, redisReply **out)
{
	char lease[24], expire[24];
	const char *const first[SCRIPT_WORDS] = { "EVALSHA", k->script, "0", op, k->conf->prefix, k->node,
		k->epoch, lease, expire };

	snprintf(lease, sizeof lease, "%lld", (long long)k->conf->lease);
	snprintf(expire, sizeof expire, "%lld", (long long)k->conf->expire);
	memcpy(word, first, sizeof first);
	return redis_ask(&k->redis, out, (int)(SCRIPT_WORDS + n), word);
}

static int unexpected(struct keys *k)
{
	snprintf(k->redis.error, sizeof k->redis.error, "the server's answer has the wrong type");
	return -MK_EIO;
}

/* Copies the text of r, and frees r. */
static int take_text(struct keys *k, redisReply *r, char *out, size_t size)
{
	int e = r->type == REDIS_REPLY_STRING ? 0 : unexpected(k);

	if (e == 0)
		snprintf(out, size, "%s", r->str);
	freeReplyObject(r);
	return e;
}

int keys_connect(struct keys *k)
{
	redisReply *r = NULL;
	int e = redis_open_master(&k->redis, &k->conf->redis);

	if (e == 0)
		e = REDIS_ASK(&k->redis, &r, "SCRIPT", "LOAD", script);
	return e != 0 ? e : take_text(k, r, k->script, sizeof k->script);
}

int keys_begin_epoch(struct keys *k)
{
	uint64_t epoch;

	mk_random(&epoch, sizeof epoch);
	snprintf(k->epoch, sizeof k->epoch, "%016llx", (unsigned long long)epoch);
	return call(k, "begin", (const char *[SCRIPT_WORDS]){ 0 }, 0, NULL);
}

int keys_write(struct keys *k, const struct change *c, size_t n)
{
	struct mk_arena *a = mk_arena_new();
	const char **word = mk_arena_alloc(a, (SCRIPT_WORDS + CHANGE_WORDS * n) * sizeof *word);
	const char **next = word + SCRIPT_WORDS;

	for (const struct change *end = c + n; c < end; c++) {
		*next++ = str_text(a, mk_jid_local(c->jid));
		*next++ = str_text(a, mk_jid_domain(c->jid));
		*next++ = str_text(a, mk_jid_resource(c->jid));
		*next++ = c->state == ENDED ? "" : c->state == UNAVAILABLE ? "null"
			: mk_arena_printf(a, "%d", c->state);
		*next++ = mk_arena_printf(a, "%lld", (long long)c->since_ms);
	}
	int e = call(k, "write", word, CHANGE_WORDS * n, NULL);

	mk_arena_free(&a);
	return e;
}

int keys_heartbeat(struct keys *k, char dead_out[NODE_NAME])
{
	redisReply *r = NULL;
	int e = call(k, "heartbeat", (const char *[SCRIPT_WORDS]){ 0 }, 0, &r);

	return e < 0 ? e : take_text(k, r, dead_out, NODE_NAME);
}

int keys_revoke(struct keys *k, const char *node)
{
	return call(k, "revoke", (const char *[]){ [SCRIPT_WORDS] = node }, 1, NULL);
}

void scan_begin(struct scan *s, const char *node)
{
	snprintf(s->node, sizeof s->node, "%s", node);
	snprintf(s->cursor, sizeof s->cursor, "0");
}

int keys_scan(struct keys *k, struct scan *s)
{
	redisReply *r = NULL;
	int e = call(k, "scan", (const char *[]){ [SCRIPT_WORDS] = s->node, s->cursor }, 2, &r);

	if (e < 0)
		return e;
	if (r->elements == 2 && r->element[0]->type == REDIS_REPLY_STRING) {
		snprintf(s->cursor, sizeof s->cursor, "%s", r->element[0]->str);
		if (strcmp(s->cursor, "0") == 0)
			s->node[0] = '\0';
		e = (int)r->element[1]->integer;
	} else {
		e = unexpected(k);
	}
	freeReplyObject(r);
	return e;
}
