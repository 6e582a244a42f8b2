/*
 * http-api.h - what the files of the plugin share
 */
#ifndef HTTP_API_H
#define HTTP_API_H

#include <meerkat/svc/http.h>

#define API_JSON "application/json"
#define API_V1   "/api/v1"
#define API_PIECE (256 << 10)          /* more bytes of rows are sent in pieces of this size */

/* A request that waits for an answer; in its arena. */
struct call {
	const struct mk_http *http;
	struct mk_http_req *r;
	struct mk_arena *arena;
};
struct call *call_new(const struct mk_http *h, struct mk_http_req *r);
/* Maps a failed command's error code and text to an HTTP status. */
int api_status(const char *code, const char *error);
/* Sends the response. type is NULL if there is no body. */
void api_answer(const struct call *c, int status, const char *type, struct mk_str body);
/* Whether a body, if there is one, is JSON, and no other site's page can have sent it (S-13). */
bool api_is_json(const struct call *c);

/* Runs a command for whoever sent the request; done answers by api_answer_rows. */
void api_ask(struct mk_inst *i, const struct call *c, const char *name, struct mk_json *args,
	void (*done)(struct mk_inst *i, const struct mk_cmd_told *told, void *data), void *data);
static inline bool api_has_rows(const struct mk_cmd_told *told)
{
	return told->code == NULL && (told->rows.n != 0 || *told->spool != NULL);
}

/* ---- spool.c ---------------------------------------------------------------------------- */

extern const struct mk_http_stream api_stream;
/* Answers with 200: head, the rows, and tail, which must live as long as the request. */
void api_answer_rows(struct mk_inst *i, const struct call *c, struct mk_str head,
	const struct mk_cmd_told *told, struct mk_str tail);

/* ---- events.c --------------------------------------------------------------------------- */

/* After MK_EVENT_STREAM_COMMAND has succeeded. */
void api_answer_events(const struct call *c, const struct mk_cmd_told *told);

/* ---- table.c: the commands, as HTTP names them ------------------------------------------ */

enum { SEGMENTS = 8 };
struct route {
	uint32_t method;               /* enum mk_http_method                   */
	const char *path;              /* "/accounts/{jid}"                     */
	struct mk_str segment[SEGMENTS];
	uint32_t n;
	const struct mk_json *command; /* a row of the command `commands`       */
	bool takes_path_only;          /* no arguments but those of the path    */
};
/* The routes of all commands. Immutable; any worker. */
struct table { struct route *route; uint32_t n; };
const char *command_name(const struct mk_json *command);
const struct mk_json *command_arg(const struct mk_json *command, const char *name);
bool arg_is(const struct mk_json *arg, const char *type);
/* Whether its lines are FIELD=VALUE, as the settings of a room are. */
bool arg_has_fields(const struct mk_json *arg);
/* Calls fn with the table, which is valid during the call, or NULL if the server is stopping. is_new
 * asks for a rebuild, since plugins may have been added. The caller owns data. */
typedef void table_fn(struct mk_inst *i, const struct table *t, void *data);
void table_with(struct mk_inst *i, bool is_new, table_fn *fn, void *data);
/* Keeps it beyond that call. */
const struct table *table_ref(const struct table *t);
void table_unref(const struct table *t);
void table_forget(void);

/* ---- shapes.c ---------------------------------------------------------------------------- */

/*
 * A field that may be missing has '?' behind its name. Its type is text, int, bool, time, object, words with
 * '|' between them, or the name of a schema, which has '_' or a capital.
 * "[]" behind that makes a list, and then '?' also allows null.
 */
struct field { const char *name, *type, *doc; };
/* The optional fields that a value of `kind` always has, with spaces between them. */
struct variant { const char *kind, *fields; };
/* Lists end with a zeroed element. doc is NULL if the shape belongs to a command. */
struct shape { const char *name, *doc; const struct field *fields; const struct variant *variants; };
extern const struct shape shapes[];

/* ---- rest.c, openapi.c, domains.c -------------------------------------------------------- */

#define API_PROBLEM "application/problem+json"
/* The body of an error (RFC 9457), in a. */
struct mk_str api_problem(struct mk_arena *a, int status, const char *code, const char *detail);
void on_login(struct mk_inst *i, const struct mk_http *h, struct mk_http_req *r, struct mk_store *st);
void on_rest(struct mk_inst *i, const struct mk_http *h, struct mk_http_req *r);
/* is_for_chat: only the routes that a chat app needs. */
void openapi_answer(struct mk_inst *i, const struct call *c, const struct table *t, bool is_for_chat);
/* Parses a request's body, which must be a JSON object. Returns NULL, or what is wrong with it. */
const char *api_read_object(struct mk_arena *a, struct mk_str body, struct mk_json **out);
void on_domain(struct mk_inst *i, const struct mk_http *h, struct mk_http_req *r);

#endif
