/*
 * fields_test.c - what others search for, and the hash of a picture
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <cmocka.h>

#include "vcard.h"

static struct mk_elem *xml(struct mk_arena *a, const char *z)
{
	struct mk_elem *e = NULL;

	assert_int_equal(mk_elem_read(a, mk_strz(z), &e), 0);
	return e;
}

static void test_fields_of_a_vcard(void **)
{
	struct mk_arena *a = mk_arena_new();
	struct mk_str f[MK_VCARD_FIELD_COUNT];
	struct mk_jid *user;

	assert_int_equal(mk_jid_parsez("juliet@capulet.com", &user), 0);
	fields_split(fields_join(a, user, xml(a, "<vCard xmlns='vcard-temp'><FN>Juliet\nCapulet</FN>"
		"<N><FAMILY>Capulet</FAMILY><GIVEN>Juliet</GIVEN></N><ADR><WORK/><CTRY/></ADR>"
		"<ADR><HOME/><CTRY>Italy</CTRY><LOCALITY>Verona</LOCALITY></ADR>"
		"<EMAIL><USERID>jcapulet@shakespeare.lit</USERID></EMAIL></vCard>")), f);
	assert_true(mk_str_eqz(f[MK_VCARD_USER], "juliet"));
	assert_true(mk_str_eqz(f[MK_VCARD_FN], "Juliet Capulet"));
	assert_true(mk_str_eqz(f[MK_VCARD_FIRST], "Juliet"));
	assert_true(mk_str_eqz(f[MK_VCARD_LAST], "Capulet"));
	assert_true(mk_str_eqz(f[MK_VCARD_CTRY], "Italy"));
	assert_true(mk_str_eqz(f[MK_VCARD_EMAIL], "jcapulet@shakespeare.lit"));
	assert_int_equal(f[MK_VCARD_ORGUNIT].n, 0);
	mk_jid_unref(&user);
	mk_arena_free(&a);
}

static void test_words_match(void **)
{
	static const struct { const char *text, *asked; bool is; } cases[] = {
		{ "Juliet Capulet", "jul", true }, { "Juliet Capulet", "Capulet juliet", true },
		{ "Juliet Capulet", "jul*", true }, { "Juliet Capulet", "apulet", false },
		{ "Juliet Capulet", "juliet montague", false }, { "Juliet Capulet", "", true },
		{ "", "j", false }, { "j.capulet@shakespeare.lit", "shakespeare", true },
		{ "Ren\u00e9e", "ren\u00e9", true }, { "Ren\u00e9e", "renate", false },
	};

	for (size_t k = 0; k < sizeof cases / sizeof *cases; k++)
		assert_int_equal(fields_match(mk_strz(cases[k].text), mk_strz(cases[k].asked)), cases[k].is);
}

static void test_the_hash_of_a_picture(void **)
{
	struct mk_arena *a = mk_arena_new();
	char hash[41] = "";

	assert_true(fields_photo(xml(a, "<vCard xmlns='vcard-temp'><PHOTO><TYPE>image/png</TYPE>"
		"<BINVAL>\n  YW\n  Jj  </BINVAL></PHOTO></vCard>"), hash));
	assert_string_equal(hash, "a9993e364706816aba3e25717850c26c9cd0d89d");         /* "abc"     */
	assert_false(fields_photo(xml(a, "<vCard xmlns='vcard-temp'><PHOTO/></vCard>"), hash));
	assert_false(fields_photo(xml(a, "<vCard xmlns='vcard-temp'><PHOTO><BINVAL>?</BINVAL></PHOTO></vCard>"),
		hash));
	assert_false(fields_photo(xml(a, "<vCard xmlns='vcard-temp'/>"), hash));
	mk_arena_free(&a);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_fields_of_a_vcard),
		cmocka_unit_test(test_words_match),
		cmocka_unit_test(test_the_hash_of_a_picture),
	};
	return cmocka_run_group_tests_name("vcard/fields", tests, NULL, NULL);
}
