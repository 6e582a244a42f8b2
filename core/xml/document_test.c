/*
 * xml/document_test.c - walking through documents, however their bytes come
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <string.h>
#include <cmocka.h>

#include <meerkat/buf.h>
#include <meerkat/document.h>

struct text { const char *p; size_t n, step; };

static ssize_t read_text(void *arg, void *p, size_t n)
{
	struct text *t = arg;

	n = n < t->step ? n : t->step;
	n = n < t->n ? n : t->n;
	memcpy(p, t->p, n);
	t->p += n;
	t->n -= n;
	return (ssize_t)n;
}

/* Enters elements whose names are in upper case, and reads the others: what was seen, as text. */
static const char *walk(struct mk_arena *a, const char *z, size_t n, size_t step)
{
	struct text t = { z, n, step };
	struct mk_document *d = mk_document_new(read_text, &t);
	struct mk_buf out = { 0 };
	struct mk_elem *e;
	unsigned depth = 0;
	int r;

	for (;;) {
		r = mk_document_next(d, a, &e);
		if (r < 0 || (r == 0 && depth == 0))
			break;
		if (r == 0) {
			mk_buf_addc(&out, ')');
			depth--;
		} else if (mk_elem_name(e)[0] < 'a') {
			mk_buf_printf(&out, "%s{%s}(", mk_elem_name(e), mk_elem_xmlns(e));
			mk_document_enter(d);
			depth++;
		} else if (!mk_streq(mk_elem_name(e), "skipped")) {
			r = mk_document_read(d, a, &e);
			if (r < 0 && r != -MK_ELIMIT && r != -MK_EINVAL)
				break;
			struct mk_str xml = r == 0 ? mk_elem_write(a, e)
				: mk_strz(r == -MK_ELIMIT ? "!large" : "!wrong");
			mk_buf_printf(&out, "%.*s ", (int)(xml.n < 300 ? xml.n : 300), xml.p);
		}
	}
	if (r < 0)
		mk_buf_printf(&out, "| %s", mk_document_error(d));
	const char *text = mk_arena_strdup(a, mk_buf_z(&out));
	mk_buf_free(&out);
	mk_document_free(&d);
	return text;
}

/* The same in pieces of any size. */
static void assert_walk(const char *document, const char *expected)
{
	static const size_t steps[] = { SIZE_MAX, 1, 2, 7 };

	for (size_t k = 0; k < sizeof steps / sizeof *steps; k++) {
		struct mk_arena *a = mk_arena_new();
		assert_string_equal(walk(a, document, strlen(document), steps[k]), expected);
		mk_arena_free(&a);
	}
}

static void test_elements_are_entered_read_or_left_out(void **)
{
	assert_walk("<?xml version='1.0'?>\n<!-- a --><A><b "
		"c='1'>x<d/></b><skipped><a>y</a></skipped> <?pi?><C/>\n"
		"<E><f/></E></A>\n", "A{}(<b c='1'>x<d/></b> C{}()E{}(<f/> ))");
	assert_walk("<a/>", "<a/> ");
	assert_walk("\xef\xbb\xbf<A>\r\n</A >", "A{}()");
}

static void test_namespaces_come_from_what_was_entered(void **)
{
	assert_walk("<A xmlns='urn:a' xmlns:p='urn:p'><b/><p:c p:d='1'/><E "
		"xmlns='urn:e'><f/><p:g/></E><h/></A>",
		"A{urn:a}(<b xmlns='urn:a'/> <c xmlns='urn:p' xmlns:a0='urn:p' a0:d='1'/> "
		"E{urn:e}(<f xmlns='urn:e'/> <g xmlns='urn:p'/> )<h xmlns='urn:a'/> )");
	/* A prefix that is declared anew. */
	assert_walk("<A xmlns:p='urn:1'><B xmlns:p='urn:2'><p:c/></B><p:c/></A>",
		"A{}(B{}(<c xmlns='urn:2'/> )<c xmlns='urn:1'/> )");
	assert_walk("<A><q:b/><c/></A>", "A{}(| line 1: this start tag is not well-formed");
	assert_walk("<A><b><q:c/></b><d/></A>", "A{}(!wrong <d/> )");
}

static void test_what_is_wrong_is_told_with_its_line(void **)
{
	static const struct { const char *document, *expected; } wrong[] = {
		{ "", "| line 1: there is no XML in it" },
		{ "<A>\n\nx", "A{}(| line 3: there is text between elements" },
		{ "<A>\n<b>", "A{}(| line 2: the document ends in the middle" },
		{ "<A>\n<b", "A{}(| line 2: the document ends within a start tag" },
		{ "<A>", "A{}(| line 1: the document ends in the middle" },
		{ "<A></B>", "A{}(| line 1: this end tag belongs to no start tag" },
		{ "<A/><A/>", "A{}()| line 1: something stands behind the end of the document" },
		{ "<!DOCTYPE a><A/>", "| line 1: it has a DTD or a CDATA section where none may be" },
		{ "<A><b>&x;</b></A>", "A{}(| line 1: a comment, a processing instruction or an "
			"entity stands "
			"within data" },
		{ "<A><b><!-- c --></b></A>", "A{}(| line 1: a comment, a processing instruction "
			"or an entity "
			"stands within data" },
		{ "<?xml version='1.0' encoding='latin1'?><A b='\xe4'/>",
			"| line 1: these bytes are no UTF-8; save it as UTF-8" },
		{ "\x1f\x8b", "| line 1: this is no XML in UTF-8; unpack it, or save it as UTF-8" },
		{ "\xff\xfe<", "| line 1: this is no XML in UTF-8; unpack it, or save it as UTF-8" },
	};

	for (size_t k = 0; k < sizeof wrong / sizeof *wrong; k++)
		assert_walk(wrong[k].document, wrong[k].expected);
}

/* Memory does not grow with what is left out. */
static void assert_large(const char *filler, unsigned times)
{
	struct mk_arena *a = mk_arena_new();
	struct mk_buf b = { 0 };

	mk_buf_addz(&b, "<A><b>");
	for (unsigned k = 0; k < times; k++)
		mk_buf_addz(&b, filler);
	mk_buf_addz(&b, "</b><c>1</c></A>");
	assert_string_equal(walk(a, b.p, b.n, 100000), "A{}(!large <c>1</c> )");
	mk_buf_free(&b);
	mk_arena_free(&a);
}

static void test_a_large_element_is_left_out(void **)
{
	assert_large("0123456789", MK_DOCUMENT_ELEM / 10 + 1);
	/* More elements than storage gives back. */
	assert_large("<d/>", 70000);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_elements_are_entered_read_or_left_out),
		cmocka_unit_test(test_namespaces_come_from_what_was_entered),
		cmocka_unit_test(test_what_is_wrong_is_told_with_its_line),
		cmocka_unit_test(test_a_large_element_is_left_out),
	};
	return cmocka_run_group_tests_name("document", tests, NULL, NULL);
}
