/*
 * redis/redis_server.c - a Redis or Valkey server of a test program's own
 */
#include "redis_server.h"

#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "../suite/daemon.h"

static const char *folder;
static char path[80];

static const char *program(void)
{
	static const char *const places[] = { "/usr/bin/redis-server", "/usr/bin/valkey-server",
		"/usr/local/bin/redis-server", "/usr/local/bin/valkey-server" };
	const char *named = getenv("MEERKAT_VALKEY_BIN");
	static char valkey[300];

	if (named != NULL && *named != '\0') {
		snprintf(valkey, sizeof valkey, "%s/valkey-server", named);
		return valkey;
	}
	for (size_t i = 0; i < sizeof places / sizeof *places; i++)
		if (access(places[i], X_OK) == 0)
			return places[i];
	daemon_skip("no Redis server was found; install the package redis-server");
}

static void start(void)
{
	char *argv[] = { (char *)(uintptr_t)program(), "--port", "0", "--unixsocket", path, "--dir",
		(char *)(uintptr_t)folder, "--save", "", NULL };
	redisContext *h;

	daemon_start(argv);
	while ((h = redisConnectUnix(path)) == NULL || h->err != 0) {
		redisFree(h);
		daemon_wait();
	}
	redisFree(h);
}

struct redis_conf server_conf(const char *prefix)
{
	if (folder == NULL) {
		(void)program();
		folder = daemon_folder("mk-redis", (const char *const []){ "redis", NULL }, SIGKILL);
		snprintf(path, sizeof path, "%s/socket", folder);
		start();
	}
	return (struct redis_conf){ .target = { .host = path, .port = 6379, .timeout = 5000 },
		.prefix = prefix };
}

void server_settle(void)
{
	mk_usec until = mk_now_usec() + 20 * 1000000;
	redisContext *h = redisConnectUnix(path);
	bool is_alone = false;

	while (!is_alone && mk_now_usec() < until) {
		redisReply *r = redisCommand(h, "INFO clients");
		is_alone = r == NULL || strstr(r->str, "connected_clients:1\r") != NULL;
		freeReplyObject(r);
		usleep(1000);
	}
	redisFree(h);
}
