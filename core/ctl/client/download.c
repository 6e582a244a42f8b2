/*
 * ctl/client/download.c - meerkatctl: downloads, and the npm registry of this machine
 */
#include "ctl/client/download.h"

#include <errno.h>
#include <limits.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>
#include <sys/mman.h>
#include <sys/wait.h>
#include <unistd.h>

#include <meerkat/io.h>

/* npm reads the names of its variables in any case. prefix ends with '='. */
static const char *npm_variable(const char *prefix)
{
	size_t n = strlen(prefix);

	for (char **v = environ; *v != NULL; v++)
		if (strncasecmp(*v, prefix, n) == 0 && (*v)[n] != '\0')
			return *v + n;
	return NULL;
}

static bool copy_url(const char *value, char *url_out, size_t size)
{
	size_t n;

	value += strspn(value, " \t\"'");
	n = strcspn(value, " \t\r\n\"';#");
	while (n > 0 && value[n - 1] == '/')
		n--;
	snprintf(url_out, size, "%.*s", (int)n, value);
	return n > 0;
}

static bool read_npmrc(const char *path, char *url_out, size_t size)
{
	FILE *f = path != NULL ? fopen(path, "re") : NULL;
	char *line = NULL;
	size_t capacity = 0;
	bool is_found = false;

	if (f == NULL)
		return false;
	while (getline(&line, &capacity, f) > 0) {
		int value_at = 0;

		if (sscanf(line, " registry =%n", &value_at) != EOF && value_at > 0)
			is_found = copy_url(line + value_at, url_out, size);
	}
	free(line);
	fclose(f);
	return is_found;
}

/* An installed npm also knows its default, and the files of its own prefix. */
static bool ask_npm(char *url_out, size_t size)
{
	static const char *const words[] = { "npm", "config", "--global", "get", "registry", NULL };
	int fd = memfd_create("npm", MFD_CLOEXEC), status = -1;
	char line[2048] = "";
	bool is_found;
	pid_t pid;

	if (fd < 0)
		return false;
	if ((pid = mk_spawn(words, STDIN_FILENO, fd, false)) > 0)
		waitpid(pid, &status, 0);
	is_found = status == 0 && pread(fd, line, sizeof line - 1, 0) > 0 && copy_url(line, url_out, size);
	close(fd);
	return is_found;
}

bool npm_registry(char *url_out, size_t size)
{
	const char *value = npm_variable("npm_config_registry="), *home = getenv("HOME");
	const char *user_file = npm_variable("npm_config_userconfig=");
	char path[PATH_MAX];

	if (value != NULL)
		return copy_url(value, url_out, size);
	if (user_file == NULL && home != NULL) {
		snprintf(path, sizeof path, "%s/.npmrc", home);
		user_file = path;
	}
	return read_npmrc(user_file, url_out, size) ||
	       read_npmrc(npm_variable("npm_config_globalconfig="), url_out, size) ||
	       read_npmrc("/etc/npmrc", url_out, size) || ask_npm(url_out, size);
}

#ifdef WITH_CURL
#include <curl/curl.h>

#define CONNECT_S 10L
#define STALLED_S 30L

struct sink { int fd, error; size_t room; };

static size_t on_data(char *p, size_t size, size_t n, void *data)
{
	struct sink *s = data;

	n *= size;
	if (n > s->room) {
		s->error = EFBIG;
		return 0;
	}
	s->room -= n;
	return write(s->fd, p, n) == (ssize_t)n ? n : 0;
}

const char *download(const char *url, int fd, size_t max_bytes)
{
	static char detail[CURL_ERROR_SIZE];
	struct sink sink = { .fd = fd, .room = max_bytes };
	const char *ca_file = getenv("SSL_CERT_FILE");
	CURL *curl = curl_global_init(CURL_GLOBAL_DEFAULT) == 0 ? curl_easy_init() : NULL;
	CURLcode r;

	if (curl == NULL)
		return "libcurl does not start";
	curl_easy_setopt(curl, CURLOPT_URL, url);
	curl_easy_setopt(curl, CURLOPT_USERAGENT, "meerkatctl");
	curl_easy_setopt(curl, CURLOPT_FOLLOWLOCATION, 1L);
	curl_easy_setopt(curl, CURLOPT_MAXREDIRS, 5L);
	curl_easy_setopt(curl, CURLOPT_FAILONERROR, 1L);
	curl_easy_setopt(curl, CURLOPT_CONNECTTIMEOUT, CONNECT_S);
	curl_easy_setopt(curl, CURLOPT_LOW_SPEED_LIMIT, 1000L);
	curl_easy_setopt(curl, CURLOPT_LOW_SPEED_TIME, STALLED_S);
	curl_easy_setopt(curl, CURLOPT_ERRORBUFFER, detail);
	curl_easy_setopt(curl, CURLOPT_WRITEFUNCTION, on_data);
	curl_easy_setopt(curl, CURLOPT_WRITEDATA, &sink);
	if (ca_file != NULL && *ca_file != '\0')
		curl_easy_setopt(curl, CURLOPT_CAINFO, ca_file);
	r = curl_easy_perform(curl);
	curl_easy_cleanup(curl);
	curl_global_cleanup();
	if (r == CURLE_OK)
		return NULL;
	if (sink.error != 0)
		return strerror(sink.error);
	return *detail != '\0' ? detail : curl_easy_strerror(r);
}

#else

const char *download(const char *, int, size_t)
{
	return "this program was built without libcurl";
}

#endif
