/*
 * graphql/page.c - GraphiQL, from the files of its npm packages
 *
 * The page loads nothing from other sites. Files are read in jobs, for each request, so they can be
 * installed while the server runs.
 */
#include "graphql.h"

#include <unistd.h>

#include "../lib/static-file/static-file.h"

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

static const struct file { const char *name, *installed, *text; } files[] = {
	{ "react.js", "react/umd/react.production.min.js", NULL },
	{ "react-dom.js", "react-dom/umd/react-dom.production.min.js", NULL },
	{ "graphiql.js", "graphiql/graphiql.min.js", NULL },
	{ "graphiql.css", "graphiql/graphiql.min.css", NULL },
	{ "page.css", NULL, "body { margin: 0 }\n#editor { height: 100vh }\n" },
	{ "page.js", NULL,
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

void page_file(struct mk_inst *i, const struct mk_http *h, struct mk_http_req *r)
{
	const struct file *f = files;

	while (f < files + FILES && !mk_streq(f->name, h->path(r) + strlen(PAGE_FILES)))
		f++;
	if (f == files + FILES)
		static_file_not_found(h, r);
	else if (f->text != NULL)
		static_file_serve_text(h, r, f->name, f->text);
	else
		static_file_serve(i, h, r,
			&(struct static_file){ .name = path_of(i, h->arena(r), f), .max_age_ms = 3600000 });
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

static void send_page(struct mk_inst *, void *data)
{
	const struct visit *v = data;
	const struct mk_http *h = v->x->http;
	struct mk_http_req *r = v->x->req;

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
