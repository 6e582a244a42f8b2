/*
 * convert/document.c - XEP-0227 in one file, or in many that include each other (XEP-0227 5);
 * Openfire's XML
 *
 * ejabberd writes a file for each domain and one that includes them; Prosody may keep one for each
 * user. Large elements are streamed, so that none has to fit into memory.
 */
#include "convert.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include <meerkat/document.h>
#include <meerkat/escape.h>

#include "survey.h"
#include "base/ban.h"

#define NS_XINCLUDE "http://www.w3.org/2001/XInclude"
#define NS_PROSODY  "http://prosody.im/protocol/extended-xep0227"
#define INCLUDES    8                  /* files that lead to each other         */

struct file {
	struct mk_document *doc;
	char *path, *folder;           /* folder: with its slash, or ""         */
	unsigned includes;             /* files that led here                   */
};

static const char *domain;             /* of files that name none, or NULL      */

static void check(const struct file *f, int r)
{
	if (r < 0)
		fail("%s: %s", f->path, mk_document_error(f->doc));
}

static int next(struct file *f, struct mk_arena *a, struct mk_elem **e)
{
	int r = mk_document_next(f->doc, a, e);

	check(f, r);
	return r;
}

/* Calls fn with the start tag of each child of the element that was shown last. */
static void each_child(struct file *f, void (*fn)(struct file *f, struct mk_elem *shown))
{
	mk_document_enter(f->doc);
	for (bool has_more = true; has_more;) {
		struct mk_arena *a = mk_arena_new();
		struct mk_elem *e;

		has_more = next(f, a, &e) > 0;
		if (has_more)
			fn(f, e);
		mk_arena_free(&a);
	}
}

/* ---- the parts of an account ---------------------------------------------------------------------- */

/* Containers of any length: those of 4.5, 4.10 and 4.11, and our own for uploaded files. */
static bool is_long(const struct mk_elem *e)
{
	return mk_streq(mk_elem_name(e), "archive") || mk_streq(mk_elem_name(e), "offline-messages") ||
		mk_streq(mk_elem_name(e), "pubsub") || mk_streq(mk_elem_name(e), "items") ||
		mk_streq(mk_elem_name(e), "files");
}

static void copy_part(struct file *f, struct mk_elem *shown)
{
	struct mk_arena *a = mk_arena_new();
	struct mk_elem *e;

	if (is_long(shown)) {
		mk_portable_open(out, shown);
		each_child(f, copy_part);
		mk_portable_close(out);
	} else {
		int r = mk_document_read(f->doc, a, &e);
		if (r == 0)
			mk_portable_put(out, e);
		else if (r == -MK_ELIMIT || r == -MK_EINVAL)
			out_left(r == -MK_ELIMIT ? "elements that are larger than 4 MB"
				: "elements whose namespaces are wrong");
		else
			check(f, r);
	}
	mk_arena_free(&a);
}

/* ---- files that lead to others ----------------------------------------------------------------------- */

static void convert_file(const char *path, unsigned includes);

/* One of several files. */
static void convert_part(const char *path, unsigned includes)
{
	const struct source_part part = { path, "accounts rooms" };

	/* Without a file that lies within an account, the account would look emptied. */
	if (out->open != 0) {
		convert_file(path, includes);
	} else if (!survey_skips(path)) {
		const struct source_part *outer = survey_blame(&part);

		convert_file(path, includes);
		survey_blame(outer);
	}
}

char *uri_decoded(const char *uri)
{
	char *s = mk_strdup(uri);

	mk_percent_decode(s, mk_strz(uri), '+');
	return s;
}

/* Only the names of its files, DATE-TIME_DOMAIN.xml, show that an export is ejabberd's. */
static void warn_if_ejabberd(const char *name)
{
	static const char digits[] = "0123456789";
	static bool has_warned;

	if (has_warned || strspn(name, digits) != 8 || name[8] != '-' || strspn(name + 9, digits) != 6 ||
	    name[15] != '_')
		return;
	has_warned = true;
	fputs("warning: 'ejabberdctl export_piefxis' writes no archives, rooms or OMEMO keys. To keep them, "
		"import the file of 'ejabberdctl dump', or the SQL database\n", stderr);
}

static void include(struct file *f, const struct mk_elem *e)
{
	const char *href = mk_elem_attr(e, "href");
	struct mk_buf path = { 0 };

	if (href == NULL || *href == '\0' || mk_elem_attr(e, "parse") != NULL ||
	    mk_elem_attr(e, "xpointer") != NULL)
		fail("%s: it leads to another file in a way that XEP-0227 does not have", f->path);
	char *name = uri_decoded(href);
	/* The file is untrusted, so it may include only files in its own folder. */
	if (name[0] == '/' || strstr(name, "..") != NULL || strchr(name, ':') != NULL)
		fail("%s: it leads to %s, which is not in its folder", f->path, href);
	if (f->includes == INCLUDES)
		fail("%s: too many files lead to each other", f->path);
	warn_if_ejabberd(name);
	mk_buf_printf(&path, "%s%s", f->folder, name);
	convert_part(mk_buf_z(&path), f->includes + 1);
	mk_buf_free(&path);
	mk_free(name);
}

static void convert_openfire(struct file *f)
{
	struct mk_arena *a = mk_arena_new();
	struct mk_elem *e;

	if (domain == NULL)
		fail("%s does not tell whose accounts it has: name the domain behind it", f->path);
	fputs("warning: Openfire's export does not tell which accounts are locked out, so they can log in "
		"here. It also lacks block lists, groups and rooms. Import Openfire's database instead\n",
		stderr);
	out_host(domain);
	mk_document_enter(f->doc);
	while (next(f, a, &e) > 0) {
		struct mk_arena *user = mk_arena_new();
		int r = mk_document_read(f->doc, user, &e);
		if (r == 0)
			openfire_user(e);
		else
			check(f, r);
		mk_arena_free(&user);
	}
	mk_arena_free(&a);
}

/* e may be of an older namespace. Prosody writes what else it knows of an account as attributes. */
static void begin_user(struct mk_arena *a, const struct mk_elem *e)
{
	struct mk_elem *user = mk_elem_new(a, "user", NS_PIE);
	bool is_disabled = false;

	for (const struct mk_attr *x = e->attrs; x != NULL; x = x->next)
		if (x->xmlns == NULL && (MK_ATTR_IS(x, "name") || MK_ATTR_IS(x, "password") ||
		    MK_ATTR_IS(x, MK_PORTABLE_REAL_PASSWORD) || MK_ATTR_IS(x, MK_PORTABLE_EXISTING)))
			mk_elem_set(user, x->name, x->value);
		else if (mk_streq(x->xmlns, NS_PROSODY) && MK_ATTR_IS(x, "disabled"))
			is_disabled = !mk_streq(x->value, "false");
		else
			out_left(mk_arena_printf(a, "attributes %.64s of accounts", x->name));
	out_user(user);
	if (is_disabled)
		put_suspension(a, NULL);
}

/* One of the document's own elements, or another part of an account. */
static void convert_element(struct file *f, struct mk_elem *e)
{
	struct mk_arena *a = mk_arena_new();

	if (mk_elem_is(e, "include", NS_XINCLUDE)) {
		include(f, e);
	} else if (mk_streq(mk_elem_name(e), "server-data") || mk_streq(mk_elem_name(e), "host")) {
		if (mk_streq(mk_elem_name(e), "host")) {
			if (mk_elem_attr(e, "jid") == NULL)
				fail("%s: a <host/> does not tell its domain", f->path);
			if (mk_streq(mk_elem_attr(e, MK_PORTABLE_DISABLED), "true"))
				out_disabled_host(mk_elem_attr(e, "jid"));
			else
				out_host(mk_elem_attr(e, "jid"));
		} else {
			out_source(mk_elem_attr(e, MK_PORTABLE_SOURCE), mk_elem_attr(e, MK_PORTABLE_LACKS));
		}
		each_child(f, convert_element);
	} else if (mk_streq(mk_elem_name(e), "user") && out->open == 0) {
		begin_user(a, e);
		each_child(f, convert_element);
		out_user_end();
	} else if (out->open == 0 && (mk_elem_is(e, "room", MK_NS_PORTABLE_ROOM) ||
		   mk_elem_is(e, "service", MK_NS_PORTABLE_SERVICE))) {
		out_user(e);
		each_child(f, copy_part);
		out_user_end();
	} else if (out->open != 0) {
		copy_part(f, e);
	} else if (mk_streq(mk_elem_name(e), "Openfire")) {
		convert_openfire(f);
	} else {
		fail("%s: this is <%s/>, and no document of XEP-0227", f->path, mk_elem_name(e));
	}
	mk_arena_free(&a);
}

static void convert_file(const char *path, unsigned includes)
{
	const char *slash = strrchr(path, '/');
	struct file f = { .path = mk_strdup(path), .includes = includes,
		.folder = slash != NULL ? mk_strndup(path, (size_t)(slash + 1 - path)) : mk_strdup("") };
	int fd = strcmp(path, "-") == 0 ? dup(STDIN_FILENO) : open(path, O_RDONLY | O_CLOEXEC);
	struct mk_arena *a = mk_arena_new();
	struct mk_elem *e;

	if (fd < 0)
		fail("%s: %s", path, strerror(errno));
	struct input *in = input_open(fd, path);
	if (includes > 0 || !convert_dump_input(in, path)) {
		out_sort();
		f.doc = mk_document_new(input_read, in);
		if (next(&f, a, &e) > 0)
			convert_element(&f, e);
		next(&f, a, &e);       /* nothing may follow                    */
		mk_document_free(&f.doc);
	}
	mk_arena_free(&a);
	input_close(&in);
	mk_free(f.folder);
	mk_free(f.path);
}

void convert_document(const char *path, const char *of_domain)
{
	domain = of_domain;
	convert_file(path, 0);
}

/* ---- folders ------------------------------------------------------------------------------------------- */

/* Whether it is a whole document, and not one that another leads to. */
static bool is_main(const char *path)
{
	int fd = open(path, O_RDONLY | O_CLOEXEC);
	char b[4096];
	ssize_t n = fd >= 0 ? read(fd, b, sizeof b) : -1;

	if (fd >= 0)
		close(fd);
	return n > 0 && memmem(b, (size_t)n, "server-data", 11) != NULL;
}

static int is_xml(const struct dirent *d)
{
	size_t n = strlen(d->d_name);

	return n > 4 && strcmp(d->d_name + n - 4, ".xml") == 0;
}

bool convert_documents(const char *folder)
{
	struct dirent **found;
	int n = scandir(folder, &found, is_xml, alphasort);
	bool any = false;

	for (int k = 0; k < n; k++) {
		struct mk_buf path = { 0 };
		mk_buf_printf(&path, "%s/%s", folder, found[k]->d_name);
		if (is_main(mk_buf_z(&path))) {
			convert_part(mk_buf_z(&path), 0);
			any = true;
		}
		mk_buf_free(&path);
		free(found[k]);
	}
	if (n >= 0)
		free(found);
	return any;
}
