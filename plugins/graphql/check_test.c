/*
 * graphql/check_test.c - which documents fit a schema
 *
 * The schema and the documents are those of the specification (October 2021, section 5).
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <cmocka.h>

#include "check.h"
#include "json.h"
#include "texts.h"

#define DOGS "schema { query: Query, mutation: Mutation, subscription: Subscription }\n" \
	"type Query { dog: Dog, human: Human, pet: Pet, catOrDog: CatOrDog, arguments: Arguments\n" \
	"  findDog(complex: ComplexInput): Dog, booleanList(booleanListArg: [Boolean!]): Boolean }\n" \
	"type Mutation { mutateDog: Dog } type Subscription { newMessage: Message, second: Int }\n" \
	"type Message { body: String, sender: String } enum DogCommand { SIT DOWN HEEL }\n" \
	"type Dog implements Pet { name: String!, nickname: String, barkVolume: Int\n" \
	"  doesKnowCommand(dogCommand: DogCommand!): Boolean!\n" \
	"  isHouseTrained(atOtherHomes: Boolean): Boolean!, owner: Human }\n" \
	"interface Sentient { name: String! } interface Pet { name: String! }\n" \
	"type Alien implements Sentient { name: String!, homePlanet: String }\n" \
	"type Human implements Sentient { name: String!, pets: [Pet!] } enum CatCommand { JUMP }\n" \
	"type Cat implements Pet { name: String!, nickname: String, meowVolume: Int\n" \
	"  doesKnowCommand(catCommand: CatCommand!): Boolean! }\n" \
	"union CatOrDog = Cat | Dog union DogOrHuman = Dog | Human union HumanOrAlien = Human | Alien\n" \
	"type Arguments { multipleRequirements(x: Int!, y: Int!): Int!\n" \
	"  booleanArgField(booleanArg: Boolean): Boolean, floatArgField(floatArg: Float): Float\n" \
	"  intArgField(intArg: Int): Int, nonNullBooleanArgField(nonNullBooleanArg: Boolean!): Boolean!\n" \
	"  booleanListArgField(booleanListArg: [Boolean]!): [Boolean]\n" \
	"  optionalNonNullBooleanArgField(optionalBooleanArg: Boolean! = false): Boolean! }\n" \
	"input ComplexInput { name: String, owner: String }\n"

static struct mk_arena *arena;
static struct schema dogs, admin, user;

static int set_up(void **)
{
	const struct mk_str own[] = { mk_strz(schema_language), MK_STR(DOGS) },
		admins[] = { mk_strz(schema_language), mk_strz(schema_types), mk_strz(schema_admin) },
		users[] = { mk_strz(schema_language), mk_strz(schema_types), mk_strz(schema_user) };
	struct gql_error e = { 0 };

	arena = mk_arena_new();
	if (schema_read(arena, own, 2, &dogs, &e) < 0 || schema_read(arena, admins, 3, &admin, &e) < 0 ||
	    schema_read(arena, users, 3, &user, &e) < 0)
		fail_msg("line %u: %s", e.line, e.why);
	return 0;
}

static int tear_down(void **)
{
	mk_arena_free(&arena);
	return 0;
}

static struct request request(struct mk_arena *a, const struct schema *s, const char *text)
{
	struct request r = { .arena = a, .schema = s, .depth_max = 20, .aliases_max = 5, .fields_max = 100 };
	struct gql_error e = { 0 };

	r.document = gql_parse(a, mk_strz(text), &(struct gql_limits){ 30, 2000 }, &e);
	if (r.document == NULL)
		fail_msg("%s: line %u: %s", text, e.line, e.why);
	return r;
}

/* "" : it fits. */
static void expect(const struct schema *s, const char *text, const char *name, const char *variables,
	const char *code)
{
	struct mk_arena *a = mk_arena_new();
	struct request r = request(a, s, text);
	struct mk_json *j = NULL;
	const struct gql_value *v = NULL;

	if (variables != NULL) {
		assert_int_equal(mk_json_read(mk_strz(variables), NULL, &j), 0);
		v = value_of_json(a, j);
	}
	if (request_check(&r, name, v != NULL ? v->first : NULL) != (*code == '\0') ||
	    (*code != '\0' && strcmp(r.problem.code, code) != 0))
		fail_msg("%s: %s: %s", text, r.problem.code, r.problem.message);
	if (j != NULL)
		mk_json_free(&j);
	mk_arena_free(&a);
}

#define DOG(fragment) "{ dog { ...f } } fragment f on Dog { " fragment " }"
#define PET(fragment) "{ pet { ...f } } fragment f on Pet { " fragment " }"
#define CAT_OR_DOG(fragment) "{ catOrDog { ...f } } fragment f on CatOrDog { " fragment " }"
#define ARGUMENTS(fragment) "{ arguments { ...f } } fragment f on Arguments { " fragment " }"
#define TRAINED " fragment t on Dog { isHouseTrained(atOtherHomes: $atOtherHomes) }"

static void test_the_examples_of_the_specification(void **)
{
	static const struct { const char *code, *text, *name; } rows[] = {
		/* 5.1 and 5.2 */
		{ "not_executable", "query getDogName { dog { name color } } extend type Dog { color: String }", NULL },
		{ "", "query getDogName { dog { name } } query getOwnerName { dog { owner { name } } }", "getDogName" },
		{ "not_unique", "query getName { dog { name } } query getName { dog { owner { name } } }", "getName" },
		{ "not_unique", "query d { dog { name } } mutation d { mutateDog { name } }", "d" },
		{ "", "{ dog { name } }", NULL },
		{ "not_unique", "{ dog { name } } query getName { dog { owner { name } } }", NULL },
		{ "operation_not_found", "query a { dog { name } } query b { dog { name } }", NULL },
		{ "operation_not_found", "query a { dog { name } }", "c" },
		{ "", "subscription sub { newMessage { body sender } }", NULL },
		{ "", "subscription s { ...f } fragment f on Subscription { newMessage { body sender } }", NULL },
		{ "not_unique", "subscription sub { newMessage { body sender } second }", NULL },
		{ "not_unique", "subscription s { ...f } fragment f on Subscription { newMessage { body } second }", NULL },
		{ "not_unique", "subscription sub { __typename }", NULL },
		/* 5.3.1 */
		{ "unknown_field", DOG("meowVolume"), NULL }, { "unknown_field", DOG("barkVolume: kawVolume"), NULL },
		{ "", PET("name"), NULL }, { "unknown_field", PET("nickname"), NULL },
		{ "", CAT_OR_DOG("__typename ... on Pet { name } ... on Dog { barkVolume }"), NULL },
		{ "unknown_field", CAT_OR_DOG("name barkVolume"), NULL },
		/* 5.3.2 */
		{ "", DOG("name name"), NULL }, { "", DOG("otherName: name otherName: name"), NULL },
		{ "not_unique", DOG("name: nickname name"), NULL },
		{ "", DOG("doesKnowCommand(dogCommand: SIT) doesKnowCommand(dogCommand: SIT)"), NULL },
		{ "", "query ($c: DogCommand! = SIT) { dog { ...f } } fragment f on Dog {"
			" doesKnowCommand(dogCommand: $c) doesKnowCommand(dogCommand: $c) }", NULL },
		{ "not_unique", DOG("doesKnowCommand(dogCommand: SIT) doesKnowCommand(dogCommand: HEEL)"), NULL },
		{ "not_unique", "query ($c: DogCommand! = SIT) { dog { ...f } } fragment f on Dog {"
			" doesKnowCommand(dogCommand: SIT) doesKnowCommand(dogCommand: $c) }", NULL },
		{ "not_unique", DOG("isHouseTrained(atOtherHomes: true) isHouseTrained"), NULL },
		{ "", PET("... on Dog { volume: barkVolume } ... on Cat { volume: meowVolume }"), NULL },
		{ "", PET("... on Dog { doesKnowCommand(dogCommand: SIT) }"
			"... on Cat { doesKnowCommand(catCommand: JUMP) }"), NULL },
		{ "not_unique", PET("... on Dog { some: nickname } ... on Cat { some: meowVolume }"), NULL },
		{ "not_unique", "{ dog { owner { x: name } } dog { owner { x: pets { name } } } }", NULL },
		/* 5.3.3 */
		{ "", DOG("barkVolume"), NULL }, { "selection_on_scalar", DOG("barkVolume { sinceWhen }"), NULL },
		{ "fieldless_object", "{ human }", NULL }, { "fieldless_object", "{ pet }", NULL },
		{ "fieldless_object", "{ catOrDog }", NULL },
		/* 5.4 */
		{ "", DOG("doesKnowCommand(dogCommand: SIT) isHouseTrained(atOtherHomes: true) @include(if: true)"), NULL },
		{ "unknown_argument", DOG("doesKnowCommand(command: CLEAN_UP_HOUSE)"), NULL },
		{ "unknown_argument", DOG("isHouseTrained(atOtherHomes: true) @include(unless: false)"), NULL },
		{ "", ARGUMENTS("multipleRequirements(x: 1, y: 2)"), NULL },
		{ "", ARGUMENTS("multipleRequirements(y: 2, x: 1)"), NULL },
		{ "not_unique", ARGUMENTS("multipleRequirements(y: 2, x: 1, y: 2)"), NULL },
		{ "", ARGUMENTS("booleanArgField(booleanArg: true) nonNullBooleanArgField(nonNullBooleanArg: true)"), NULL },
		{ "", ARGUMENTS("booleanArgField"), NULL },
		{ "missing_non_null_param", ARGUMENTS("nonNullBooleanArgField"), NULL },
		{ "null_input", ARGUMENTS("nonNullBooleanArgField(nonNullBooleanArg: null)"), NULL },
		/* 5.5 */
		{ "", "{ dog { ...a ...b } } fragment a on Dog { name } fragment b on Dog { owner { name } }", NULL },
		{ "not_unique", "{ dog { ...a } } fragment a on Dog { name } fragment a on Dog { owner { name } }", NULL },
		{ "", DOG("... on Dog { name } ... @include(if: true) { name }"), NULL },
		{ "type_not_found", "{ dog { ...f } } fragment f on NotInSchema { name }", NULL },
		{ "type_not_found", DOG("... on NotInSchema { name }"), NULL },
		{ "fragment_spread", "{ dog { ...f } } fragment f on Int { something }", NULL },
		{ "fragment_spread", DOG("... on Boolean { somethingElse }"), NULL },
		{ "unknown_fragment", "{ dog { ...undefinedFragment } }", NULL },
		{ "cycles_in_fragments", "{ dog { ...a } } fragment a on Dog { name ...b }"
			"fragment b on Dog { barkVolume ...a }", NULL },
		{ "cycles_in_fragments", "{ dog { ...a } } fragment a on Dog { name owner { ...b } }"
			"fragment b on Human { name pets { ...a } }", NULL },
		{ "fragment_spread", DOG("... on Cat { meowVolume }"), NULL },
		{ "", DOG("...p") " fragment p on Pet { name }", NULL },
		{ "", DOG("...p") " fragment p on CatOrDog { ... on Cat { meowVolume } }", NULL },
		{ "", PET("name ... on Dog { barkVolume }"), NULL }, { "", CAT_OR_DOG("... on Cat { meowVolume }"), NULL },
		{ "fragment_spread", "{ human { ... on Sentient { ... on Dog { barkVolume } } } }", NULL },
		{ "fragment_spread", "{ human { ... on HumanOrAlien { ... on Cat { meowVolume } } } }", NULL },
		{ "", PET("...p") " fragment p on DogOrHuman { ... on Dog { barkVolume } }", NULL },
		{ "fragment_spread", PET("...p") " fragment p on Sentient { name }", NULL },
		/* 5.6 */
		{ "", ARGUMENTS("floatArgField(floatArg: 123)"), NULL },
		{ "", "query q($search: ComplexInput = { name: \"Fido\" }) { findDog(complex: $search) { name } }", NULL },
		{ "type_mismatch", ARGUMENTS("intArgField(intArg: \"123\")"), NULL },
		{ "type_mismatch", "{ findDog(complex: { name: 123 }) { name } }", NULL },
		{ "", "{ findDog(complex: { name: \"Fido\" }) { name } }", NULL },
		{ "excess_fields_in_object", "{ findDog(complex: { favoriteCookieFlavor: \"Bacon\" }) { name } }", NULL },
		{ "input_object_not_unique", "{ findDog(complex: { name: \"a\", name: \"b\" }) { name } }", NULL },
		{ "enum_string_literal", DOG("doesKnowCommand(dogCommand: \"SIT\")"), NULL },
		{ "unknown_enum", DOG("doesKnowCommand(dogCommand: FLY)"), NULL },
		{ "", "{ booleanList(booleanListArg: true) }", NULL },
		/* 5.7 */
		{ "unknown_directive", "{ dog @unknown { name } }", NULL },
		{ "invalid_directive_location", "query @skip(if: true) { dog { name } }", NULL },
		{ "directives_not_unique", "query ($a: Boolean = true, $b: Boolean = false) {"
			" dog @skip(if: $a) @skip(if: $b) { name } }", NULL },
		{ "", "query ($a: Boolean = true, $b: Boolean = false) {"
			" dog @skip(if: $a) { name } dog @skip(if: $b) { nickname } }", NULL },
		/* 5.8 */
		{ "param_not_unique", "query q($a: Boolean, $a: Boolean) { dog { isHouseTrained(atOtherHomes: $a) } }", NULL },
		{ "", "query A($atOtherHomes: Boolean) { dog { ...t } }"
			"query B($atOtherHomes: Boolean) { dog { ...t } }" TRAINED, "B" },
		{ "", "query q($b: [Boolean!]) { booleanList(booleanListArg: $b) }", NULL },
		{ "not_input_type", "query q($cat: Cat) { dog { name } }", NULL },
		{ "not_input_type", "query q($pets: [Pet]) { dog { name } }", NULL },
		{ "unbound_variable", "query q { dog { isHouseTrained(atOtherHomes: $atOtherHomes) } }", NULL },
		{ "unbound_variable", "query q { dog { ...t } }" TRAINED, NULL },
		{ "unbound_variable", "query q { dog { ...s } } fragment s on Dog { ...t }" TRAINED, NULL },
		{ "unbound_variable", "query A($atOtherHomes: Boolean) { dog { ...t } } query B { dog { ...t } }"
			TRAINED, "A" },
		{ "type_mismatch", "query q($a: Int) { arguments { booleanArgField(booleanArg: $a) } }", NULL },
		{ "type_mismatch", "query q($a: [Boolean]) { arguments { booleanArgField(booleanArg: $a) } }", NULL },
		{ "type_mismatch",
		  "query q($a: Boolean) { arguments { nonNullBooleanArgField(nonNullBooleanArg: $a) } }", NULL },
		{ "type_mismatch",
		  "query q($a: [Boolean]) { arguments { booleanListArgField(booleanListArg: $a) } }", NULL },
		{ "",
		  "query q($a: Boolean) { arguments { optionalNonNullBooleanArgField(optionalBooleanArg: $a) } }", NULL },
		{ "",
		  "query q($a: Boolean = true) { arguments { nonNullBooleanArgField(nonNullBooleanArg: $a) } }", NULL },
		/* As MongooseIM, we don't mind what nobody uses (5.5.1.4, 5.8.4). */
		{ "", "fragment f on Dog { name } { dog { name } }", NULL },
		{ "", "query q($a: Boolean) { dog { isHouseTrained } }", NULL },
	};

	for (size_t k = 0; k < sizeof rows / sizeof *rows; k++)
		expect(&dogs, rows[k].text, rows[k].name, NULL, rows[k].code);
}

static void test_variables(void **)
{
	static const struct { const char *code, *type, *json; } rows[] = {
		{ "", "[Boolean!]", "{\"a\": [true, false]}" }, { "", "[Boolean!]", "{\"a\": true}" },
		{ "", "[Boolean!]", "{}" }, { "", "[Boolean!]", "{\"a\": null, \"unknown\": 1}" },
		{ "type_mismatch", "[Boolean!]", "{\"a\": [1]}" }, { "null_input", "[Boolean!]", "{\"a\": [null]}" },
		{ "missing_non_null_param", "[Boolean!]!", "{}" },
		{ "missing_non_null_param", "[Boolean!]!", "{\"a\": null}" } };
	struct mk_arena *a = mk_arena_new();

	for (size_t k = 0; k < sizeof rows / sizeof *rows; k++)
		expect(&dogs, mk_arena_printf(a, "query ($a: %s) { booleanList(booleanListArg: $a) }",
			rows[k].type), NULL, rows[k].json, rows[k].code);
	mk_arena_free(&a);
	expect(&dogs, "query ($c: DogCommand!) { dog { doesKnowCommand(dogCommand: $c) } }", NULL,
		"{\"c\": \"SIT\"}", "");
	expect(&dogs, "query ($c: DogCommand!) { dog { doesKnowCommand(dogCommand: $c) } }", NULL,
		"{\"c\": \"FLY\"}", "unknown_enum");
	expect(&dogs, "query ($c: ComplexInput) { findDog(complex: $c) { name } }", NULL,
		"{\"c\": {\"name\": \"Fido\"}}", "");
	expect(&dogs, "query ($c: ComplexInput) { findDog(complex: $c) { name } }", NULL,
		"{\"c\": {\"nam\": \"Fido\"}}", "excess_fields_in_object");
}

static void test_scalars(void **)
{
	static const struct { const char *code, *user; } rows[] = {
		{ "", "\"Alice@example.org/x\"" }, { "input_coercion", "\"@\"" }, { "input_coercion", "\"example.org\"" },
		{ "type_mismatch", "1" }, { "null_input", "null" } };
	struct mk_arena *a = mk_arena_new();

	for (size_t k = 0; k < sizeof rows / sizeof *rows; k++)
		expect(&admin, mk_arena_printf(a, "{ account { checkUser(user: %s) { exist } } }", rows[k].user),
			NULL, NULL, rows[k].code);
	mk_arena_free(&a);
	expect(&admin, "{ account { listUsers(domain: \"x.org\", limit: 0) } }", NULL, NULL, "input_coercion");
	expect(&admin, "{ account { listUsers(domain: \"\") } }", NULL, NULL, "input_coercion");
	expect(&admin, "{ last { listOldUsers(timestamp: \"soon\") { jid } } }", NULL, NULL, "input_coercion");
	expect(&admin, "mutation { stanza { sendStanza(stanza: \"<a>\") { id } } }", NULL, NULL, "input_coercion");
	expect(&admin, "mutation { stanza { sendStanza(stanza: \"<a b='c'/>\") { id } } }", NULL, NULL, "");
}

static void test_limits(void **)
{
	static char text[4000] = "{";
	size_t n = 1;

	expect(&dogs, "{ dog { a: name b: name c: name d: name e: name f: name } }", NULL, NULL, "too_complex");
	/* Each fragment has the one behind it twice, in two places: 2^20 fields. */
	n = (size_t)snprintf(text, sizeof text, "{ human { ...f0 } }");
	for (int k = 0; k < 20; k++)
		n += (size_t)snprintf(text + n, sizeof text - n,
			" fragment f%d on Human { ...f%d ... on Sentient { ...f%d } }", k, k + 1, k + 1);
	snprintf(text + n, sizeof text - n, " fragment f20 on Human { name }");
	expect(&dogs, text, NULL, NULL, "too_complex");
	/* Not deep in the text, but in the answer. */
	n = (size_t)snprintf(text, sizeof text, "{ __schema { types { ...f0 } } }");
	for (int k = 0; k < 25; k++)
		n += (size_t)snprintf(text + n, sizeof text - n, " fragment f%d on __Type { ofType { ...f%d } }", k,
			k + 1);
	snprintf(text + n, sizeof text - n, " fragment f25 on __Type { name }");
	expect(&dogs, text, NULL, NULL, "too_complex");
}

static size_t operations(const struct schema *s, bool *has_all)
{
	size_t n = 0;

	for (size_t k = 0; k <= GQL_SUBSCRIPTION; k++)
		for (const struct gql_item *c = s->root[k]->items; c != NULL; c = c->next) {
			const struct gql_definition *t = schema_inner(s, c->type);

			if (directive_named(t->directives, "protected") == NULL) {
				n++;
				continue;
			}
			for (const struct gql_item *f = t->items; f != NULL; f = f->next, n++)
				*has_all &= s != &admin || directive_named(f->directives, "protected") != NULL;
		}
	return n;
}

/* 207 operations; each of the administrators' says for whom it is. */
static void test_mongooseim_s_schemas(void **)
{
	bool has_all = true;

	assert_int_equal(operations(&admin, &has_all), 142);
	assert_int_equal(operations(&user, &has_all), 65);
	assert_true(has_all);
}

static void test_what_is_chosen(void **)
{
	struct mk_arena *a = mk_arena_new();
	struct request r = request(a, &dogs, "query ($no: Boolean = false) { dog { name @include(if: $no) ...f"
		" ... on Cat { meowVolume } ... on Pet { nick: name } isHouseTrained(atOtherHomes: $no) } }"
		"fragment f on Pet { name @skip(if: $no) }");
	struct chosen *c;

	assert_false(request_check(&r, NULL, NULL));           /* a dog is no cat */
	r = request(a, &dogs, "query ($no: Boolean = false, $x: Boolean) { pet { name @include(if: $no) ...f"
		" ... on Cat { meowVolume } ... on Dog { isHouseTrained(atOtherHomes: $no) barkVolume } } }"
		"fragment f on Pet { nick: name @skip(if: $no) }");
	assert_true(request_check(&r, NULL, NULL));
	c = request_choose(&r, dogs.root[GQL_QUERY], NULL);
	assert_string_equal(c->as, "pet");
	c = request_choose(&r, schema_type(&dogs, "Dog"), c);
	assert_string_equal(c->as, "nick");
	assert_string_equal(c->field->name, "name");
	c = c->next;
	assert_string_equal(request_args(&r, c)->text.p, "false");
	assert_string_equal(c->next->as, "barkVolume");
	assert_null(c->next->next);
	mk_arena_free(&a);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_the_examples_of_the_specification), cmocka_unit_test(test_variables),
		cmocka_unit_test(test_scalars), cmocka_unit_test(test_limits),
		cmocka_unit_test(test_mongooseim_s_schemas), cmocka_unit_test(test_what_is_chosen),
	};
	return cmocka_run_group_tests(tests, set_up, tear_down);
}
