/*
 * ctl/client/remote.c - meerkatctl asks a server on another machine: over HTTPS, by the plugin http-api
 *
 * The answers are those of the control socket. Who asks shows a token (plugin api-token). It is wiped when
 * this program ends in an orderly way, and never sent to who can't prove to be that host.
 */
#include <errno.h>
#include <fcntl.h>
#include <jansson.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/file.h"
#include "ctl/client/tool.h"

#ifdef WITH_CURL
#include <curl/curl.h>

#define ANSWER_MAX ((size_t)256 << 20)
#define CONNECT_S  15
#define TOKEN_FILE_MAX 65536

static struct { CURL *curl; const char *url; struct curl_slist *fields; } remote;
struct answer { char *text; size_t n; };

bool remote_is_open(void) { return remote.curl != NULL; }

static size_t on_data(char *p, size_t size, size_t n, void *data)
{
	struct answer *a = data;
	char *more;

	n *= size;
	if (a->n + n > ANSWER_MAX || (more = realloc(a->text, a->n + n + 1)) == NULL)
		return 0;
	a->text = more;
	memcpy(a->text + a->n, p, n);
	a->n += n;
	a->text[a->n] = '\0';
	return n;
}

/* A token in clear is for this machine only. */
static bool is_safe(const char *url)
{
	static const char *const near[] = { "http://127.0.0.1", "http://[::1]", "http://localhost" };

	if (strncmp(url, "https://", 8) == 0)
		return true;
	for (size_t k = 0; k < sizeof near / sizeof *near; k++) {
		size_t n = strlen(near[k]);
		if (strncmp(url, near[k], n) == 0 && (url[n] == '\0' || url[n] == ':' || url[n] == '/'))
			return true;
	}
	return false;
}

/* Returns the file's first line, or $MEERKAT_TOKEN. NULL after printing an error. */
static char *read_token(const char *file)
{
	const char *given = getenv("MEERKAT_TOKEN");

	if (file == NULL) {
		if (given != NULL && *given != '\0')
			return strdup(given);
		fputs("meerkatctl: a token is needed: --token FILE, or $MEERKAT_TOKEN\n", stderr);
		return NULL;
	}
	int fd = open(file, O_RDONLY | O_CLOEXEC);
	size_t n = 0;
	char *line = fd >= 0 ? mk_file_secret(fd, TOKEN_FILE_MAX, &n) : NULL;

	if (n == 0) {
		fprintf(stderr, "meerkatctl: %s: %s\n", file,
			line == NULL ? mk_file_error(errno) : "it is empty");
		free(line);
		line = NULL;
	} else {
		line[strcspn(line, "\r\n")] = '\0';
	}
	if (fd >= 0)
		close(fd);
	return line;
}

bool remote_open(const char *url, const char *token_file, const char *ca)
{
	char *token, *field = NULL;
	size_t n;

	if (!is_safe(url)) {
		fprintf(stderr, "meerkatctl: expected https://HOST[:PORT]: %s\n", url);
		return false;
	}
	if ((token = read_token(token_file)) == NULL)
		return false;
	n = strlen(token) + sizeof "Authorization: Bearer ";
	field = malloc(n);
	remote.curl = curl_global_init(CURL_GLOBAL_DEFAULT) == 0 ? curl_easy_init() : NULL;
	if (field == NULL || remote.curl == NULL)
		return false;
	snprintf(field, n, "Authorization: Bearer %s", token);
	remote.url = url;
	remote.fields = curl_slist_append(NULL, field);
	remote.fields = curl_slist_append(remote.fields, "Content-Type: application/json");
	explicit_bzero(field, strlen(field));
	explicit_bzero(token, strlen(token));
	free(field);
	free(token);
	curl_easy_setopt(remote.curl, CURLOPT_HTTPHEADER, remote.fields);
	curl_easy_setopt(remote.curl, CURLOPT_CONNECTTIMEOUT, (long)CONNECT_S);
	curl_easy_setopt(remote.curl, CURLOPT_WRITEFUNCTION, on_data);
	curl_easy_setopt(remote.curl, CURLOPT_NOSIGNAL, 1L);
	if (ca != NULL)
		curl_easy_setopt(remote.curl, CURLOPT_CAINFO, ca);
	return true;
}

void remote_close(void)
{
	if (remote.curl == NULL)
		return;
	if (remote.fields != NULL)
		explicit_bzero(remote.fields->data, strlen(remote.fields->data));
	curl_slist_free_all(remote.fields);
	curl_easy_cleanup(remote.curl);
	curl_global_cleanup();
	remote.curl = NULL;
}

/* "https://example.org:5281/api/account/register" */
static char *path_of(const char *command)
{
	size_t n = strlen(remote.url), room = n + strlen(command) + sizeof "/api/";
	char *path = malloc(room), *p;

	if (path == NULL)
		return NULL;
	while (n > 0 && remote.url[n - 1] == '/')
		n--;
	snprintf(path, room, "%.*s/api/%s", (int)n, remote.url, command);
	for (p = path + n; (p = strchr(p, ' ')) != NULL; )
		*p = '/';
	return path;
}

json_t *remote_ask(const char *command, const json_t *args, const char **why)
{
	char *path = path_of(command), *text = json_dumps(args, JSON_COMPACT);
	struct answer a = { NULL, 0 };
	CURLcode r = CURLE_OUT_OF_MEMORY;
	json_t *answer = NULL;
	long status = 0;

	if (path != NULL && text != NULL) {
		curl_easy_setopt(remote.curl, CURLOPT_URL, path);
		curl_easy_setopt(remote.curl, CURLOPT_POSTFIELDS, text);
		curl_easy_setopt(remote.curl, CURLOPT_WRITEDATA, &a);
		r = curl_easy_perform(remote.curl);
		curl_easy_getinfo(remote.curl, CURLINFO_RESPONSE_CODE, &status);
		explicit_bzero(text, strlen(text));
	}
	free(text);
	free(path);
	if (r == CURLE_OK && a.text != NULL)
		answer = json_loads(a.text, JSON_REJECT_DUPLICATES, NULL);
	free(a.text);
	if (json_is_object(answer))
		return answer;
	json_decref(answer);
	*why = r != CURLE_OK ? curl_easy_strerror(r)
		: status == 401 || status == 403 ? "it does not take this token"
		: status == 429 ? "too many wrong tokens came from here; try again in a minute"
		: "it does not answer as a Meerkat with the plugin http-api";
	return NULL;
}

#else

bool remote_is_open(void) { return false; }
void remote_close(void) { }

bool remote_open(const char *, const char *, const char *)
{
	fputs("meerkatctl: this program was built without libcurl, which --host needs\n", stderr);
	return false;
}

json_t *remote_ask(const char *, const json_t *, const char **why)
{
	*why = "it can't be asked";
	return NULL;
}

#endif
