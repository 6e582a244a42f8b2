/*
 * graphql/page.c - GraphiQL, from the files of its npm packages
 *
 * The page loads nothing from other sites. Files are read in jobs, for each request, so they can be
 * installed while the server runs.
 */
#include "graphql.h"

#include <stdio.h>
#include <unistd.h>

#define SCRIPT "text/javascript; charset=utf-8"
#define STYLE  "text/css; charset=utf-8"

/* GraphiQL's style sheet has its fonts as data: URLs. */
static const char policy[] = "default-src 'none'; script-src 'self'; style-src 'self'; font-src data:; "
	"img-src data:; connect-src 'self'; base-uri 'none'; form-action 'none'; frame-ancestors 'none'";

static const char page[] = "<!DOCTYPE html>\n<html lang=\"en\">\n<meta charset=\"utf-8\">\n"
	"<title>GraphiQL</title>\n"
	"<link rel=\"icon\" href=\"data:,\">\n"
	"<link rel=\"stylesheet\" href=\"" PAGE_FILES "graphiql.css\">\n"
	"<link rel=\"stylesheet\" href=\"" PAGE_FILES "page.css\">\n"
	"<div id=\"editor\"></div>\n"
	"<script src=\"" PAGE_FILES "react.js\"></script>\n"
	"<script src=\"" PAGE_FILES "react-dom.js\"></script>\n"
	"<script src=\"" PAGE_FILES "graphiql.js\"></script>\n"
	"<script src=\"" PAGE_FILES "page.js\"></script>\n</html>\n";

static const struct file { const char *name, *type, *installed, *text; } files[] = {
	{ "react.js", SCRIPT, "react/umd/react.production.min.js", NULL },
	{ "react-dom.js", SCRIPT, "react-dom/umd/react-dom.production.min.js", NULL },
	{ "graphiql.js", SCRIPT, "graphiql/graphiql.min.js", NULL },
	{ "graphiql.css", STYLE, "graphiql/graphiql.min.css", NULL },
	{ "page.css", STYLE, NULL, "body { margin: 0 }\n#editor { height: 100vh }\n" },
	{ "page.js", SCRIPT, NULL,
	  "const fetcher = GraphiQL.createFetcher(\n"
	  "  { url: location.pathname, enableIncrementalDelivery: false });\n"
	  "ReactDOM.createRoot(document.getElementById('editor')).render(\n"
	  "  React.createElement(GraphiQL, { fetcher, defaultEditorToolsVisibility: 'headers' }));\n" },
};
enum { FILES = sizeof files / sizeof *files };

static const char *path_of(struct mk_inst *i, struct mk_arena *a, const struct file *f)
{
	const char *folder = ((const struct settings *)mk_inst_conf(i))->graphiql;

	return folder != NULL ? mk_arena_printf(a, "%s/%s", folder, f->installed) : "";
}

void page_file(struct mk_inst *i, const struct mk_http *h, struct mk_http_req *r, struct mk_store *st)
{
	const struct file *f = files;
	char piece[16384];
	FILE *in = NULL;

	(void)st;
	while (f < files + FILES && !mk_streq(f->name, h->path(r) + strlen(PAGE_FILES)))
		f++;
	if (f == files + FILES ||
	    (f->text == NULL && (in = fopen(path_of(i, h->arena(r), f), "re")) == NULL)) {
		h->status(r, 404);
		return;
	}
	h->set(r, "Content-Type", f->type);
	h->set(r, "X-Content-Type-Options", "nosniff");
	if (in == NULL) {
		h->write(r, mk_strz(f->text));
		return;
	}
	while (!feof(in) && !ferror(in))
		h->write(r, (struct mk_str){ piece, fread(piece, 1, sizeof piece, in) });
	if (ferror(in))
		h->status(r, 500);
	else
		h->set(r, "Cache-Control", "max-age=3600");
	fclose(in);
}

struct visit { struct run *x; bool is_installed; };

static void look_for_files(struct mk_inst *i, struct mk_store *st, void *data)
{
	struct visit *v = data;

	v->is_installed = true;
	for (const struct file *f = files; f < files + FILES; f++)
		if (f->installed != NULL && access(path_of(i, mk_store_arena(st), f), R_OK) != 0)
			v->is_installed = false;
}

static void send_page(struct mk_inst *i, void *data)
{
	const struct visit *v = data;
	const struct mk_http *h = v->x->http;
	struct mk_http_req *r = v->x->req;

	(void)i;
	if (!v->is_installed) {
		run_refuse(v->x, 400, "no_query_supplied",
			"The request needs a string named query, and GraphiQL is not installed");
		return;
	}
	h->set(r, "Content-Type", "text/html; charset=utf-8");
	h->set(r, "Content-Security-Policy", policy);
	h->set(r, "Referrer-Policy", "no-referrer");
	h->set(r, "Cache-Control", "no-store");
	h->write(r, mk_strz(page));
	h->answer(r);
}

void page_show(struct run *x)
{
	struct visit *v = mk_arena_alloc(x->r.arena, sizeof *v);

	v->x = x;
	mk_job(x->inst, look_for_files, send_page, v);
}
