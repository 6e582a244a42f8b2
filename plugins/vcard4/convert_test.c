/*
 * convert_test.c - the example of XEP-0292, there and back
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <cmocka.h>

#include "convert.h"

/* XEP-0292 9.2 and 9.3, without keys, logos, and what vCard 4 has no word for. The first address for
 * mail is preferred in both. */
static const char temp[] =
	"<vCard xmlns='vcard-temp'><FN>Peter Saint-Andre</FN><N><FAMILY>Saint-Andre"
	"</FAMILY><GIVEN>Peter</GIVEN><MIDDLE/></N><NICKNAME>stpeter</NICKNAME><NICKNAME>"
	"psa</NICKNAME><PHOTO><EXTVAL>http://stpeter.im/images/stpeter_oscon.jpg</EXTVAL>"
	"</PHOTO><PHOTO><EXTVAL>http://stpeter.im/images/stpeter_hell.jpg</EXTVAL>"
	"</PHOTO><BDAY>1966-08-06</BDAY><ADR><WORK/><PREF/><EXTADD>Suite 600</EXTADD>"
	"<STREET>1899 Wynkoop Street</STREET><LOCALITY>Denver</LOCALITY><REGION>CO"
	"</REGION><PCODE>80202</PCODE><CTRY>USA</CTRY></ADR><ADR><HOME/><EXTADD/>"
	"<STREET/><LOCALITY>Parker</LOCALITY><REGION>CO</REGION><PCODE>80138</PCODE>"
	"<CTRY>USA</CTRY></ADR><TEL><PREF/><WORK/><VOICE/><NUMBER>+1-303-308-3282"
	"</NUMBER></TEL><TEL><WORK/><FAX/><NUMBER>+1-303-308-3219</NUMBER></TEL><TEL>"
	"<CELL/><VOICE/><TEXT/><NUMBER>+1-720-256-6756</NUMBER></TEL><TEL><HOME/><VOICE/>"
	"<NUMBER>+1-303-555-1212</NUMBER></TEL><EMAIL><PREF/><USERID>stpeter@jabber.org"
	"</USERID></EMAIL><EMAIL><WORK/><USERID>psaintan@cisco.com</USERID></EMAIL>"
	"<JABBERID>stpeter@jabber.org</JABBERID><TZ>America/Denver</TZ><GEO><LAT>39.59"
	"</LAT><LON>-105.01</LON></GEO><TITLE>Executive Director</TITLE><ROLE>"
	"Patron Saint</ROLE><ORG><ORGNAME>XMPP Standards Foundation</ORGNAME></ORG><URL>"
	"https://stpeter.im/</URL><URL>http://www.saint-andre.com/</URL><DESC>"
	"More at https://stpeter.im/</DESC></vCard>";
static const char four[] =
	"<vcard xmlns='urn:ietf:params:xml:ns:vcard-4.0'><fn><text>Peter Saint-Andre"
	"</text></fn><n><surname>Saint-Andre</surname><given>Peter</given><additional>"
	"</additional></n><nickname><text>stpeter</text></nickname><nickname><text>psa"
	"</text></nickname><photo><uri>http://stpeter.im/images/stpeter_oscon.jpg</uri>"
	"</photo><photo><uri>http://stpeter.im/images/stpeter_hell.jpg</uri></photo>"
	"<bday><date>1966-08-06</date></bday><adr><parameters><type><text>work</text>"
	"</type><pref><integer>1</integer></pref></parameters><ext>Suite 600</ext>"
	"<street>1899 Wynkoop Street</street><locality>Denver</locality><region>CO"
	"</region><code>80202</code><country>USA</country></adr><adr><parameters><type>"
	"<text>home</text></type></parameters><ext></ext><street></street><locality>"
	"Parker</locality><region>CO</region><code>80138</code><country>USA</country>"
	"</adr><tel><parameters><type><text>work</text><text>voice</text></type><pref>"
	"<integer>1</integer></pref></parameters><uri>tel:+1-303-308-3282</uri></tel>"
	"<tel><parameters><type><text>work</text><text>fax</text></type></parameters>"
	"<uri>tel:+1-303-308-3219</uri></tel><tel><parameters><type><text>cell</text>"
	"<text>voice</text><text>text</text></type></parameters><uri>tel:+1-720-256-6756"
	"</uri></tel><tel><parameters><type><text>home</text><text>voice</text></type>"
	"</parameters><uri>tel:+1-303-555-1212</uri></tel><email><parameters><pref>"
	"<integer>1</integer></pref></parameters><text>stpeter@jabber.org</text></email>"
	"<email><parameters><type><text>work</text></type></parameters><text>"
	"psaintan@cisco.com</text></email><impp><uri>xmpp:stpeter@jabber.org</uri></impp>"
	"<tz><text>America/Denver</text></tz><geo><uri>geo:39.59,-105.01</uri></geo>"
	"<title><text>Executive Director</text></title><role><text>Patron Saint</text>"
	"</role><org><text>XMPP Standards Foundation</text></org><url><uri>"
	"https://stpeter.im/</uri></url><url><uri>http://www.saint-andre.com/</uri></url>"
	"<note><text>More at https://stpeter.im/</text></note></vcard>";

static struct mk_elem *xml(struct mk_arena *a, const char *z)
{
	struct mk_elem *e = NULL;

	assert_int_equal(mk_elem_read(a, mk_strz(z), &e), 0);
	return e;
}

/* The same elements with the same texts, in any order and with any blanks around texts. */
static bool same(const struct mk_elem *a, const struct mk_elem *b)
{
	struct mk_str x = mk_elem_text(a), y = mk_elem_text(b);
	int n = 0;

	while (x.n > 0 && strchr(" \n", x.p[x.n - 1]) != NULL)
		x.n--;
	while (y.n > 0 && strchr(" \n", y.p[y.n - 1]) != NULL)
		y.n--;
	for (; x.n > 0 && strchr(" \n", *x.p) != NULL; x.n--)
		x.p++;
	for (; y.n > 0 && strchr(" \n", *y.p) != NULL; y.n--)
		y.p++;
	if (!mk_streq(mk_elem_name(a), mk_elem_name(b)) || !mk_str_eq(x, y))
		return false;
	for (const struct mk_elem *c = mk_elem_first(a); c != NULL; c = mk_elem_next(c), n++) {
		const struct mk_elem *d = mk_elem_first(b);
		while (d != NULL && !same(c, d))
			d = mk_elem_next(d);
		if (d == NULL)
			return false;
	}
	for (const struct mk_elem *d = mk_elem_first(b); d != NULL; d = mk_elem_next(d))
		n--;
	return n == 0;
}

static void is(struct mk_arena *a, const struct mk_elem *e, const char *wanted)
{
	struct mk_str s = mk_elem_write(a, e);

	if (!same(e, xml(a, wanted)))
		fail_msg("%.*s", (int)s.n, s.p);
}

static void test_the_example_to_vcard_4(void **)
{
	struct mk_arena *a = mk_arena_new();

	is(a, convert_to_4(a, xml(a, temp)), four);
	mk_arena_free(&a);
}

static void test_there_and_back(void **)
{
	struct mk_arena *a = mk_arena_new();

	is(a, convert_to_temp(a, convert_to_4(a, xml(a, temp)), NULL), temp);
	mk_arena_free(&a);
}

static void test_pictures_stay(void **)
{
	struct mk_arena *a = mk_arena_new();

	is(a, convert_to_temp(a, xml(a, "<vcard xmlns='" NS_4 "'><fn><text>Juliet</text></fn>"
			"<photo><uri>data:image/png;base64,AAAA</uri></photo></vcard>"),
			xml(a, "<vCard xmlns='vcard-temp'><FN>J</FN><PHOTO><BINVAL>BBBB</BINVAL></PHOTO></vCard>")),
		"<vCard xmlns='vcard-temp'><FN>Juliet</FN><PHOTO><BINVAL>BBBB</BINVAL></PHOTO></vCard>");
	mk_arena_free(&a);
}

static void test_what_makes_no_sense_is_left_out(void **)
{
	struct mk_arena *a = mk_arena_new();

	is(a, convert_to_temp(a, xml(a, "<vcard xmlns='" NS_4 "'><geo><uri>geo:</uri></geo><fn/>"
			"<impp><uri>sip:a@example.org</uri></impp><x-other><text>x</text></x-other><url><uri>a</uri>"
			"</url></vcard>"), NULL), "<vCard xmlns='vcard-temp'><URL>a</URL></vCard>");
	is(a, convert_to_4(a, xml(a, "<vCard xmlns='vcard-temp'><FN/><TEL><NUMBER/></TEL><GEO><LAT>1</LAT></GEO>"
			"<MAILER>x</MAILER><JABBERID> </JABBERID></vCard>")), "<vcard xmlns='" NS_4 "'/>");
	mk_arena_free(&a);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_the_example_to_vcard_4),
		cmocka_unit_test(test_there_and_back),
		cmocka_unit_test(test_pictures_stay),
		cmocka_unit_test(test_what_makes_no_sense_is_left_out),
	};
	return cmocka_run_group_tests_name("vcard4/convert", tests, NULL, NULL);
}
