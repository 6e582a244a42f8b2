/*
 * claimed_test.c - entities of a claim: loaded before they are used, and named by it
 *
 * A plugin of the test's own claims things.example.org. Its entities have a state, which a
 * job "reads": the length of the address's local part.
 */
#include "session/test_house.h"

#include "base/cluster_ops.h"
#include "domain/claim.h"
#include "route/route.h"

static uint32_t thing_slot;
static void thing_ends(void *)
{
	note("ends");
}
static int load_things(struct mk_module *m)
{
	static const struct mk_slot slot = { .size = sizeof slot,
		.scope = MK_SLOT_ENTITY | MK_SLOT_KEEPS, .bytes = sizeof(size_t), .fini = thing_ends };
	return mk_slot_register(m, &slot, &thing_slot);
}
static _Atomic unsigned worker_stops;
static void worker_stop(struct mk_inst *)
{
	worker_stops++;
}
PLUGIN(things, "things", .load = load_things, .worker_stop = worker_stop);

static bool needs_load(struct mk_inst *, struct mk_entity *e, const struct mk_stanza *s)
{
	return mk_entity_slot_peek(e, thing_slot) == NULL && mk_stanza_kind(s) != MK_PRESENCE;
}
static int load(struct mk_inst *, struct mk_store *st, const struct mk_jid *bare,
	const struct mk_stanza *s, void **state_out)
{
	mk_assert(st != NULL);
	gate_pass();
	note("load:%s", mk_stanza_id(s));
	if (mk_str_eqz(mk_jid_local(bare), "broken"))
		return -MK_EIO;
	if (!mk_str_eqz(mk_jid_local(bare), "nothing")) {
		*state_out = mk_alloc(sizeof(size_t));
		*(size_t *)*state_out = mk_jid_local(bare).n;
	}
	return 0;
}
static void loaded(struct mk_inst *, struct mk_entity *e, void *state)
{
	note("loaded");
	if (state != NULL)
		*(size_t *)mk_entity_slot(e, thing_slot) = *(size_t *)state;
	mk_free(state);
}
static void say(const char *what, struct mk_entity *e, const struct mk_stanza *s)
{
	const size_t *n = e != NULL ? mk_entity_slot_peek(e, thing_slot) : NULL;

	note("%s:%s:%d", what, mk_stanza_id(s), n != NULL ? (int)*n : e != NULL ? 0 : -1);
}
static enum mk_verdict to_thing(struct mk_inst *, struct mk_ev_stanza *ev)
{
	say("stanza", ev->entity, ev->stanza);
	return MK_DONE;
}
static enum mk_verdict thing_iq(struct mk_inst *, struct mk_iq_req *r)
{
	say("iq", mk_iq_entity(r), mk_iq_stanza(r));
	mk_iq_result(r, NULL);
	return MK_DONE;
}
/* <x node='name'/> */
static struct mk_str named(struct mk_inst *, const struct mk_stanza *s)
{
	const struct mk_elem *x = mk_elem_first(mk_stanza_elem(s));

	return x != NULL ? mk_strz(mk_elem_attr(x, "node")) : MK_STR_NONE;
}
static int claims(struct mk_inst *i)
{
	const struct mk_claim c = { .size = sizeof c, .host = "things.@HOST@", .stanza = to_thing,
		.needs_load = needs_load, .load = load, .loaded = loaded, .entity = named };
	static const struct mk_iq iqs[] = {
		{ sizeof *iqs, MK_IQ_GET | MK_IQ_ROOM, "urn:x", NULL, thing_iq, NULL },
		{ sizeof *iqs, MK_IQ_GET | MK_IQ_SERVICE, "urn:x", NULL, thing_iq, NULL },
	};
	struct mk_claim half = c;

	half.loaded = NULL;
	mk_assert(mk_claim_add(i, &half) == -MK_EINVAL);
	int r = mk_claim_add(i, &c);
	for (size_t k = 0; k < sizeof iqs / sizeof *iqs && r == 0; k++)
		r = mk_iq_handle(i, &iqs[k]);
	return r;
}

static void test_a_state_is_loaded_before_it_is_used(void **)
{
	struct client a = client_new("a", "a@example.org", "r");
	struct mk_inst *i = things(claims);

	bind_begin(&a);
	expect_trail("a=r");
	/* Once, and what comes meanwhile waits in order. */
	gate_set(true);
	send_from(&a, "<message to='cup@things.example.org' id='1'/>");
	until(gate_waiting() == 1);
	send_from(&a, "<message to='cup@things.example.org' id='2'/>");
	send_from(&a, "<message to='cup@things.example.org/handle' id='3'/>");
	gate_set(false);
	expect_trail("load:1 loaded stanza:1:3 stanza:2:3 stanza:3:3");
	/* A request is a reason, too; presence is none, says the plugin. */
	send_from(&a, "<presence to='plate@things.example.org' id='4'/>");
	expect_trail("stanza:4:0");
	send_from(&a, "<iq type='get' to='plate@things.example.org' id='5'><x xmlns='urn:x'/></iq>");
	expect_trail("load:5 loaded iq:5:5 a<5");
	/* What is not there is looked for each time, and once for each. */
	for (int k = 0; k < 2; k++) {
		send_from(&a, "<message to='nothing@things.example.org' id='6'/>");
		expect_trail("load:6 loaded stanza:6:0");
	}
	/* Storage is away: each is answered, and the next one tries again. */
	gate_set(true);
	send_from(&a, "<message to='broken@things.example.org' id='7'/>");
	until(gate_waiting() == 1);
	send_from(&a, "<message to='broken@things.example.org' id='8'/>");
	gate_set(false);
	until(trail_has("load:8") && trail_has("a<7:internal-server-error") &&
	      trail_has("a<8:internal-server-error"));
	trail_clear();
	stop(i);
	expect_trail("ends ends");
	client_end(&a);
}

/* When no worker knows the claim any more. */
static void *open_late(void *)
{
	until(worker_stops == 2);
	gate_set(false);
	return NULL;
}

static void test_an_instance_that_stops_gets_its_state_first(void **)
{
	struct client a = client_new("a", "a@example.org", "r");
	struct mk_jid *cup = jid("cup@things.example.org");
	struct mk_inst *i = things(claims);
	pthread_t opener;

	bind_begin(&a);
	expect_trail("a=r");
	gate_set(true);
	send_from(&a, "<message to='cup@things.example.org' id='1'/>");
	until(gate_waiting() == 1);
	worker_stops = 0;
	assert_int_equal(pthread_create(&opener, NULL, open_late, NULL), 0);
	stop(i);
	pthread_join(opener, NULL);
	until(trail_has("loaded") && trail_has("a<1:remote-server-not-found") && trail_has("ends"));
	trail_clear();
	assert_int_equal(sessions_of(cup), -1);
	mk_jid_unref(&cup);
	client_end(&a);
}

static void test_a_claim_names_entities_without_an_address(void **)
{
	struct client a = client_new("a", "a@example.org", "r"), b = client_new("b", "b@example.org", "r");
	struct mk_jid *service = jid("things.example.org");
	struct mk_jid *blue = mk_claim_entity(service, MK_STR("blue")),
		*red = mk_claim_entity(service, MK_STR("red"));
	struct mk_inst *i = things(claims);

	bind_begin(&a);
	expect_trail("a=r");
	bind_begin(&b);
	expect_trail("b=r");
	assert_false(mk_jid_eq(blue, red));
	assert_true(mk_str_eqz(mk_jid_domain(blue), "things.example.org"));
	/* Of two senders, whose homes differ: still one after the other. */
	gate_set(true);
	send_from(&a, "<message to='things.example.org' id='1'><x xmlns='urn:x' node='blue'/></message>");
	until(gate_waiting() == 1);
	send_from(&b, "<iq type='get' to='things.example.org' id='2'><x xmlns='urn:x' node='blue'/></iq>");
	/* About nothing: at its sender's home, and at once. */
	send_from(&b, "<iq type='get' to='things.example.org' id='3'><x xmlns='urn:x'/></iq>");
	expect_trail("iq:3:-1 b<3");
	assert_int_equal(sessions_of(blue), 0);
	gate_set(false);
	expect_trail("load:1 loaded stanza:1:40 iq:2:40 b<2");
	assert_int_equal(sessions_of(red), -1);
	stop(i);
	expect_trail("ends");
	mk_jid_unref(&service);
	mk_jid_unref(&blue);
	mk_jid_unref(&red);
	client_end(&a);
	client_end(&b);
}

static enum mk_verdict to_gateway(struct mk_inst *, struct mk_ev_stanza *ev)
{
	note("gateway:%s:%s", mk_stanza_id(ev->stanza), mk_jid_full(ev->to));
	return MK_DONE;
}
static int claims_nothing(struct mk_inst *i)
{
	static const struct mk_iq iq = { sizeof iq, MK_IQ_GET | MK_IQ_SERVICE, "urn:x", NULL, thing_iq,
		NULL };
	return mk_iq_handle(i, &iq);
}
static int open_name(struct mk_inst *i, const char *host)
{
	const struct mk_claim c = { .size = sizeof c, .host = host, .stanza = to_gateway };

	return mk_claim_open(i, &c);
}
static int claims_and_opens(struct mk_inst *i)
{
	int r = claims(i);

	return r < 0 ? r : open_name(i, "early.example.org");
}
static int opens_and_fails(struct mk_inst *i)
{
	return open_name(i, "early.example.org") == 0 ? -MK_EIO : 0;
}

static void test_a_name_is_claimed_while_the_plugin_runs(void **)
{
	static const char *const names[] = { "b.example.org", "a.example.org", "c.example.org" };
	struct client a = client_new("a", "a@example.org", "r");
	struct mk_inst *i = things(claims_nothing);
	struct mk_jid *at = jid("romeo@irc.example.org"), *none = jid("x@irc.example.net");
	char xml[128], words[64];

	bind_begin(&a);
	expect_trail("a=r");
	send_from(&a, "<message to='romeo@irc.example.org' id='1'/>");
	expect_trail("a<1:remote-server-not-found");
	/* As people write it. */
	assert_int_equal(open_name(i, "IRC.example.org"), 0);
	send_from(&a, "<message to='romeo@irc.example.org/x' id='2'/>");
	expect_trail("gateway:2:romeo@irc.example.org/x");
	send_from(&a, "<iq type='get' to='irc.example.org' id='3'><x xmlns='urn:x'/></iq>");
	expect_trail("iq:3:-1 a<3");
	assert_true(mk_str_eqz(mk_claim_domain(at), "example.org"));
	assert_null(mk_claim_domain(none).p);
	/* Others beside it, in any order. */
	for (size_t k = 0; k < 3; k++)
		assert_int_equal(open_name(i, names[k]), 0);
	for (size_t k = 0; k < 3; k++) {
		snprintf(xml, sizeof xml, "<message to='%s' id='4'/>", names[k]);
		snprintf(words, sizeof words, "gateway:4:%s", names[k]);
		send_from(&a, xml);
		expect_trail(words);
	}
	mk_claim_close(i, "irc.example.org");
	send_from(&a, "<message to='romeo@irc.example.org' id='5'/>");
	expect_trail("a<5:remote-server-not-found");
	send_from(&a, "<message to='a.example.org' id='6'/>");
	expect_trail("gateway:6:a.example.org");
	assert_int_equal(open_name(i, "irc.example.org"), 0);
	/* What is open ends with the plugin. */
	stop(i);
	for (size_t k = 0; k < 3; k++) {
		snprintf(xml, sizeof xml, "<message to='%s' id='7'/>", names[k]);
		send_from(&a, xml);
		expect_trail("a<7:remote-server-not-found");
	}
	mk_jid_unref(&at);
	mk_jid_unref(&none);
	client_end(&a);
}

static void test_a_name_belongs_to_one(void **)
{
	struct mk_inst *i = things(claims_and_opens);
	struct mk_diag d = { 0 };
	struct mk_inst *second = NULL;

	assert_int_equal(open_name(i, "early.example.org"), -MK_EEXIST);
	assert_int_equal(open_name(i, "things.example.org"), -MK_EEXIST);
	assert_int_equal(open_name(i, "example.org"), -MK_EEXIST);
	/* A plugin of a host type has no say elsewhere. */
	assert_int_equal(open_name(i, "irc.example.net"), -MK_EPERM);
	assert_int_equal(open_name(i, "romeo@irc.example.org"), -MK_EINVAL);
	assert_int_equal(open_name(i, "irc.example.org/x"), -MK_EINVAL);
	assert_int_equal(open_name(i, ""), -MK_EINVAL);
	/* Closing what is not open, or is no name, does nothing. */
	mk_claim_close(i, "other.example.org");
	mk_claim_close(i, "@");
	assert_int_equal(open_name(i, "early.example.org"), -MK_EEXIST);
	stop(i);
	/* A start that fails leaves nothing claimed. */
	things_registers = opens_and_fails;
	assert_int_equal(mk_inst_start(things_module, people, NULL, mk_arena_new(), &d, &second), -MK_EIO);
	mk_diag_fini(&d);
	i = things(claims_and_opens);
	stop(i);
}

static enum mk_verdict to_kept(struct mk_inst *, struct mk_ev_stanza *ev)
{
	*(size_t *)mk_entity_slot(ev->entity, thing_slot) = 1;
	note("kept:%s", mk_stanza_id(ev->stanza));
	return MK_DONE;
}

static void test_a_global_plugin_claims_any_name(void **)
{
	const struct mk_claim c = { .size = sizeof c, .host = "irc.example.net", .stanza = to_kept };
	struct client a = client_new("a", "a@example.org", "r");
	struct mk_jid *romeo = jid("romeo@irc.example.net");
	struct mk_diag d = { 0 };
	struct mk_inst *i = NULL;

	bind_begin(&a);
	expect_trail("a=r");
	things_registers = claims_nothing;
	assert_int_equal(mk_inst_start(things_module, mk_global_type, NULL, mk_arena_new(), &d, &i), 0);
	mk_diag_fini(&d);
	assert_int_equal(mk_claim_open(i, &c), 0);
	send_from(&a, "<message to='romeo@irc.example.net' id='1'/>");
	expect_trail("kept:1");
	send_from(&a, "<iq type='get' to='irc.example.net' id='2'><x xmlns='urn:x'/></iq>");
	expect_trail("iq:2:-1 a<2");
	assert_null(mk_claim_domain(romeo).p);
	assert_int_equal(sessions_of(romeo), 0);
	/* Its state goes with it. */
	stop(i);
	expect_trail("ends");
	assert_int_equal(sessions_of(romeo), -1);
	mk_jid_unref(&romeo);
	client_end(&a);
}

static void test_a_label_below_all_domains_is_claimed(void **)
{
	struct mk_claim c = { .size = sizeof c, .host = "IRC.@HOST@", .stanza = to_gateway,
		.host_type = "nobody's" };
	struct client a = client_new("a", "a@example.org", "r");
	struct mk_jid *at = jid("x@irc.example.org");
	struct mk_diag d = { 0 };
	struct mk_inst *i = NULL;

	bind_begin(&a);
	expect_trail("a=r");
	things_registers = claims_nothing;
	assert_int_equal(mk_inst_start(things_module, mk_global_type, NULL, mk_arena_new(), &d, &i), 0);
	mk_diag_fini(&d);
	/* Below the domains of that host type only. */
	assert_int_equal(mk_claim_open(i, &c), 0);
	assert_int_equal(mk_claim_open(i, &c), -MK_EEXIST);
	assert_false(mk_claim_is_of(i, at));
	mk_claim_close(i, "irc.@HOST@");
	c.host_type = NULL;
	assert_int_equal(mk_claim_open(i, &c), 0);
	assert_true(mk_claim_is_of(i, at));
	assert_true(mk_str_eqz(mk_claim_domain(at), "example.org"));
	send_from(&a, "<message to='x@irc.example.org' id='1'/>");
	expect_trail("gateway:1:x@irc.example.org");
	send_from(&a, "<message to='x@irc.elsewhere.example' id='2'/>");
	expect_trail("a<2:remote-server-not-found");
	mk_claim_close(i, "irc.@HOST@");
	assert_false(mk_claim_is_of(i, at));
	stop(i);
	mk_jid_unref(&at);
	client_end(&a);
}

static void test_an_address_of_a_user_is_claimed(void **)
{
	struct client a = client_new("a", "a@example.org", "r"),
		help = client_new("h", "help@example.org", "r");
	struct mk_jid *at = jid("help@example.org");
	struct mk_inst *i = things(claims_nothing);

	bind_begin(&a);
	expect_trail("a=r");
	bind_begin(&help);
	expect_trail("h=r");
	assert_int_equal(open_name(i, "Help@Example.org"), 0);
	assert_int_equal(open_name(i, "help@example.org"), -MK_EEXIST);
	assert_int_equal(open_name(i, "help@example.net"), -MK_EINVAL);
	assert_int_equal(open_name(i, "help@example.org/x"), -MK_EINVAL);
	/* Whoever has that account gets nothing there any more. */
	send_from(&a, "<message to='help@example.org' id='1'/>");
	expect_trail("gateway:1:help@example.org");
	send_from(&a, "<message to='help@example.org/r' id='2'/>");
	expect_trail("gateway:2:help@example.org/r");
	/* Others do. */
	send_from(&help, "<message to='a@example.org/r' id='3'/>");
	expect_trail("a<3");
	assert_true(mk_claim_is_of(i, at));
	assert_true(mk_str_eqz(mk_claim_domain(at), "example.org"));
	assert_int_equal(mk_account_set_password(NULL, at, MK_STR("secret"), true), -MK_EEXIST);
	mk_claim_close(i, "help@example.org");
	assert_false(mk_claim_is_of(i, at));
	send_from(&a, "<message to='help@example.org/r' id='4'/>");
	expect_trail("h<4");
	stop(i);
	mk_jid_unref(&at);
	client_end(&a);
	client_end(&help);
}

static enum mk_verdict to_elsewhere(struct mk_inst *, struct mk_ev_stanza *ev)
{
	(*(size_t *)mk_entity_slot(ev->entity, thing_slot))++;
	note("%s:%zu:%s:%s", mk_stanza_id(ev->stanza),
		*(size_t *)mk_entity_slot(ev->entity, thing_slot),
		mk_jid_full(mk_entity_jid(ev->entity)), mk_jid_full(ev->to));
	if (strcmp(mk_stanza_id(ev->stanza), "fails") != 0)
		return MK_DONE;
	ev->error = MK_ERR_REMOTE_SERVER_TIMEOUT;
	return MK_FAIL;
}

static void test_what_is_elsewhere_is_claimed(void **)
{
	const struct mk_claim c = { .size = sizeof c, .host = MK_CLAIM_ELSEWHERE,
		.stanza = to_elsewhere };
	struct client a = client_new("a", "a@example.org", "r"), b = client_new("b", "b@example.org", "r");
	struct mk_inst *local = things(claims), *i = NULL;
	struct mk_jid *romeo = jid("romeo@example.net/x"), *below = jid("x@other.example.org");
	struct mk_diag d = { 0 };

	bind_begin(&a);
	expect_trail("a=r");
	bind_begin(&b);
	expect_trail("b=r");
	/* Only a plugin of the whole server can have that, and only one. */
	assert_int_equal(mk_claim_open(local, &c), -MK_EPERM);
	things_registers = claims_nothing;
	assert_int_equal(mk_inst_start(things_module, mk_global_type, NULL, mk_arena_new(), &d, &i), 0);
	mk_diag_fini(&d);
	assert_int_equal(mk_claim_open(i, &c), 0);
	assert_int_equal(mk_claim_open(i, &c), -MK_EEXIST);
	/* A domain is one entity, whoever writes to whom there. */
	send_from(&a, "<message to='romeo@example.net/x' id='1'/>");
	expect_trail("1:1:example.net:romeo@example.net/x");
	send_from(&b, "<presence to='juliet@example.net' id='2'/>");
	expect_trail("2:2:example.net:juliet@example.net");
	send_from(&b, "<iq type='get' to='example.net' id='3'><x xmlns='urn:x'/></iq>");
	expect_trail("3:3:example.net:example.net");
	send_from(&b, "<message to='romeo@example.net' id='fails'/>");
	expect_trail("fails:4:example.net:romeo@example.net b<fails:remote-server-timeout");
	/* So is one below a domain of ours that nobody claims. What somebody claims is his. */
	send_from(&a, "<message to='x@other.example.org' id='5'/>");
	expect_trail("5:1:other.example.org:x@other.example.org");
	send_from(&a, "<message to='cup@things.example.org' id='6'/>");
	expect_trail("load:6 loaded stanza:6:3");
	assert_true(mk_claim_is_of(i, romeo));
	assert_null(mk_claim_domain(romeo).p);
	assert_null(mk_claim_domain(below).p);
	mk_claim_close(i, MK_CLAIM_ELSEWHERE);
	send_from(&a, "<message to='romeo@example.net' id='7'/>");
	expect_trail("a<7:remote-server-not-found");
	stop(local);
	expect_trail("ends");
	stop(i);
	expect_trail("ends ends");
	mk_jid_unref(&romeo);
	mk_jid_unref(&below);
	client_end(&a);
	client_end(&b);
}

/* Another node, as far as this one knows: it has all things that are called far. */
static void take(struct mk_away *, struct mk_parcel *p)
{
	note("away:%s:%s", mk_stanza_id(p->stanza), mk_jid_full(mk_parcel_entity(p)));
	if (strcmp(mk_stanza_id(p->stanza), "lost") == 0)
		mk_bounce_from(p->stanza, p->to, MK_ERR_REMOTE_SERVER_TIMEOUT, NULL);
	mk_parcel_free(p);
}
static struct mk_away *away_of(const struct mk_jid *entity, unsigned)
{
	static struct mk_away other = { take };

	return mk_str_eqz(mk_jid_local(entity), "far") ? &other : NULL;
}
static void ignore_entity(const struct mk_jid *) { }
static void ignore_job(const struct mk_jid *, bool) { }
static int no_claim(const struct mk_jid *) { return MK_CLAIMED_NOWHERE; }
static bool no_replay(const struct mk_jid *) { return false; }
static const struct mk_cluster_ops cluster = { .route_to_home = away_of, .entity_kept = ignore_entity,
	.entity_held = ignore_job, .entity_ended = ignore_entity, .find_claim = no_claim,
	.session_failover_awaits_replay = no_replay };

static void test_a_thing_lives_at_another_node(void **)
{
	struct client a = client_new("a", "a@example.org", "r");
	struct mk_inst *i = things(claims);

	bind_begin(&a);
	expect_trail("a=r");
	mk_cluster = &cluster;
	send_from(&a, "<message to='far@things.example.org/x' id='1'/>");
	expect_trail("away:1:far@things.example.org/x");
	send_from(&a, "<message to='far@things.example.org' id='lost'/>");
	expect_trail("away:lost:far@things.example.org a<lost:remote-server-timeout");
	send_from(&a, "<message to='cup@things.example.org' id='2'/>");
	expect_trail("load:2 loaded stanza:2:3");
	/* The service itself is where its sender is. */
	send_from(&a, "<iq type='get' to='things.example.org' id='3'><x xmlns='urn:x'/></iq>");
	expect_trail("iq:3:-1 a<3");
	mk_cluster = NULL;
	send_from(&a, "<message to='far@things.example.org' id='4'/>");
	expect_trail("load:4 loaded stanza:4:3");
	stop(i);
	expect_trail("ends ends");
	client_end(&a);
}

/* As if a second node sent it, after the first one was lost. */
static void send_number(int64_t number, const struct mk_jid *from, const struct mk_jid *to)
{
	struct mk_stanza *s = mk_stanza_new(MK_MESSAGE, "groupchat", from, NULL);
	char id[2] = { (char)('0' + number), '\0' };

	mk_stanza_set_id(s, id);
	mk_stanza_set_uid(s, number);
	mk_send_once(s, to);
	mk_stanza_unref(&s);
}
static void test_who_has_a_message_does_not_get_it_again(void **)
{
	struct client a = client_new("a", "a@example.org", "r"), b = client_new("b", "b@example.org", "r");
	struct mk_jid *room = jid("cup@things.example.org"), *to_a = jid("a@example.org/r"),
		*to_b = jid("b@example.org/r");

	bind_begin(&a);
	expect_trail("a=r");
	bind_begin(&b);
	expect_trail("b=r");
	mk_cluster = &cluster;
	for (int k = 0; k < 2; k++)
		for (int64_t number = 1; number <= 2; number++)
			send_number(number, room, to_a);
	send_number(3, room, to_a);
	expect_trail("a<1 a<2 a<3");
	send_number(1, room, to_b);
	expect_trail("b<1");
	mk_cluster = NULL;
	mk_jid_unref(&room);
	mk_jid_unref(&to_a);
	mk_jid_unref(&to_b);
	client_end(&a);
	client_end(&b);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_a_state_is_loaded_before_it_is_used),
		cmocka_unit_test(test_an_instance_that_stops_gets_its_state_first),
		cmocka_unit_test(test_a_claim_names_entities_without_an_address),
		cmocka_unit_test(test_a_name_is_claimed_while_the_plugin_runs),
		cmocka_unit_test(test_a_name_belongs_to_one),
		cmocka_unit_test(test_a_global_plugin_claims_any_name),
		cmocka_unit_test(test_a_label_below_all_domains_is_claimed),
		cmocka_unit_test(test_an_address_of_a_user_is_claimed),
		cmocka_unit_test(test_what_is_elsewhere_is_claimed),
		cmocka_unit_test(test_a_thing_lives_at_another_node),
		cmocka_unit_test(test_who_has_a_message_does_not_get_it_again),
	};

	return cmocka_run_group_tests(tests, house_open, house_close_all);
}
