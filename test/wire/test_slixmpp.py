"""Two clients that share nothing with us: slixmpp, as people use it; with python-omemo for OMEMO."""

import asyncio
import importlib
import re
import ssl

import pytest

from support import device_passwords

slixmpp = pytest.importorskip("slixmpp", reason="slixmpp is not installed")

TIMEOUT = 60                   # an event loop and three clients on a busy machine


class Client(slixmpp.ClientXMPP):
    def __init__(self, server, account, plugins=(), resource=None, loop=None):
        jid = account.jid + ("/" + resource if resource else "")
        super().__init__(jid, account.password)
        self.where = ("127.0.0.1", server.port)
        self.ca_certs = server.cafile
        self.ssl_context.check_hostname = False
        for p in plugins:
            self.register_plugin(p)
        self.started = asyncio.Event()
        self.ended = asyncio.Event()
        self.messages = asyncio.Queue()
        self.add_event_handler("session_start", self.on_start)
        self.add_event_handler("session_resumed", lambda _: self.started.set())
        self.add_event_handler("disconnected", lambda _: self.ended.set())
        self.add_event_handler("message", self.messages.put_nowait)
        self.presences = asyncio.Queue()
        self.add_event_handler("presence", self.presences.put_nowait)
        self.failure = None
        self.add_event_handler("failed_all_auth", self.on_failure)

    async def get_dns_records(self, domain, port=None):
        """It would ask the machine's resolver, though it has an address."""
        return []

    async def on_start(self, _):
        self.send_presence()
        await self.get_roster()
        self.started.set()

    def on_failure(self, f):
        self.failure = f
        self.started.set()

    def dial(self):
        if hasattr(self, "enable_direct_tls"):         # slixmpp 1.10, which would try that first
            self.enable_direct_tls = False
            self.connect(*self.where)
        else:
            self.connect(address=self.where, disable_starttls=False)

    async def go(self):
        self.dial()
        await asyncio.wait_for(self.started.wait(), TIMEOUT)
        assert self.failure is None, self.failure
        return self

    async def join(self, room, nick):
        """Without a sender, slixmpp 1.10 compares the room's answer with an empty address."""
        await self["xep_0045"].join_muc_wait(room, nick, presence_options={"pfrom": self.boundjid},
                                             timeout=TIMEOUT)

    async def leave(self):
        self.disconnect(wait=1)
        await asyncio.wait_for(self.ended.wait(), TIMEOUT)

    async def next_message(self):
        return await asyncio.wait_for(self.messages.get(), TIMEOUT)

    async def presence_from(self, bare, type_="available"):
        while True:
            p = await asyncio.wait_for(self.presences.get(), TIMEOUT)
            if p["from"].bare == bare and p["type"] == type_:
                return p


@pytest.fixture
def play(server):
    """Runs a coroutine function with (server)."""
    def run(fn):
        loop = asyncio.new_event_loop()
        asyncio.set_event_loop(loop)
        try:
            return loop.run_until_complete(asyncio.wait_for(fn(server), 4 * TIMEOUT))
        finally:
            for task in asyncio.all_tasks(loop):
                task.cancel()
            loop.run_until_complete(asyncio.sleep(0))
            loop.close()
            asyncio.set_event_loop(None)
    return run


def test_chat(play, account):
    a, b = account(), account()

    async def story(server):
        alice = await Client(server, a).go()
        bob = await Client(server, b).go()
        alice.send_message(mto=b.jid, mbody="hello, bob", mtype="chat")
        m = await bob.next_message()
        assert m["body"] == "hello, bob" and m["from"] == alice.boundjid
        m.reply("hello, alice").send()
        assert (await alice.next_message())["body"] == "hello, alice"
        await alice.leave()
        await bob.leave()
    play(story)


def test_friends(play, account):
    """Subscriptions both ways (slixmpp accepts and asks back), presence, goodbye."""
    a, b = account(), account()

    async def story(server):
        alice = await Client(server, a).go()
        bob = await Client(server, b).go()
        alice.send_presence_subscription(pto=b.jid, ptype="subscribe")
        await alice.presence_from(b.jid)
        await bob.presence_from(a.jid)
        assert alice.client_roster[b.jid]["subscription"] in ("to", "both")
        alice.send_presence(pshow="away", pstatus="lunch")
        while True:
            p = await bob.presence_from(a.jid, "away")
            if p["status"] == "lunch":
                break
        await alice.leave()
        await bob.presence_from(a.jid, "unavailable")
        await bob.leave()
    play(story)


def test_offline(play, account):
    a, b = account(), account()

    async def story(server):
        alice = await Client(server, a).go()
        for i in range(3):
            alice.send_message(mto=b.jid, mbody="later %d" % i, mtype="chat")
        await alice.get_roster()
        bob = await Client(server, b, ["xep_0203"]).go()
        for i in range(3):
            m = await bob.next_message()
            assert m["body"] == "later %d" % i
            assert m["delay"]["stamp"] is not None
        await alice.leave()
        await bob.leave()
    play(story)


def test_carbons(play, account):
    a, b = account(), account()

    async def story(server):
        plugins = ["xep_0280", "xep_0297"]
        one = await Client(server, a, plugins, "one").go()
        two = await Client(server, a, plugins, "two").go()
        bob = await Client(server, b).go()
        sent, received = asyncio.Queue(), asyncio.Queue()
        two.add_event_handler("carbon_sent", sent.put_nowait)
        two.add_event_handler("carbon_received", received.put_nowait)
        await two["xep_0280"].enable()
        one.send_message(mto=bob.boundjid, mbody="out", mtype="chat")
        m = await asyncio.wait_for(sent.get(), TIMEOUT)
        assert m["carbon_sent"]["body"] == "out"
        bob.send_message(mto=one.boundjid, mbody="in", mtype="chat")
        m = await asyncio.wait_for(received.get(), TIMEOUT)
        assert m["carbon_received"]["body"] == "in"
        for c in (one, two, bob):
            await c.leave()
    play(story)


def test_stream_management(play, account):
    """A connection is cut; slixmpp comes back to its session, and nothing is lost."""
    a, b = account(), account()

    async def story(server):
        alice = Client(server, a, ["xep_0198"])
        enabled = asyncio.Event()
        alice.add_event_handler("sm_enabled", lambda _: enabled.set())
        await alice.go()
        await asyncio.wait_for(enabled.wait(), TIMEOUT)
        bob = await Client(server, b).go()
        alice.started.clear()
        alice.transport.abort()
        bob.send_message(mto=alice.boundjid, mbody="while you were away", mtype="chat")
        if not alice.ended.is_set():
            await asyncio.wait_for(alice.ended.wait(), TIMEOUT)
        jid = alice.boundjid.full
        alice.dial()
        await asyncio.wait_for(alice.started.wait(), TIMEOUT)
        assert (await alice.next_message())["body"] == "while you were away"
        assert alice.boundjid.full == jid
        await alice.leave()
        await bob.leave()
    play(story)


def test_room(play, account):
    """XEP-0045: a room is made, joined, talked in; somebody is kicked; it is left."""
    a, b = account(), account()

    async def story(server):
        plugins = ["xep_0045", "xep_0030", "xep_0004", "xep_0249"]
        room = slixmpp.JID("slix%s@conference.%s" % (a.user, server.domain))
        alice = await Client(server, a, plugins).go()
        bob = await Client(server, b, plugins).go()
        queues = []
        for c in (alice, bob):
            queue = asyncio.Queue()
            c.add_event_handler("groupchat_message", queue.put_nowait)
            queues.append(queue)
        muc = alice["xep_0045"]
        await alice.join(room, "alice")
        form = await muc.get_room_config(room)
        form.reply()
        values = form.get_values()
        values["muc#roomconfig_roomname"] = "Heath"
        form.set_values(values)
        form["type"] = "submit"
        await muc.set_room_config(room, form)
        await bob.join(room, "bob")
        assert sorted(bob["xep_0045"].get_roster(room)) == ["alice", "bob"]
        alice.send_message(mto=room, mbody="hello, room", mtype="groupchat")
        for q in queues:
            m = await asyncio.wait_for(q.get(), TIMEOUT)
            assert m["body"] == "hello, room" and m["mucnick"] == "alice"
        info = await bob["xep_0030"].get_info(jid=room, timeout=TIMEOUT)
        assert "http://jabber.org/protocol/muc" in info["disco_info"]["features"]
        gone = asyncio.Event()
        bob.add_event_handler("muc::%s::self-presence" % room, lambda p: p["type"] ==
                              "unavailable" and gone.set())
        await muc.set_role(room, "bob", "none")
        await asyncio.wait_for(gone.wait(), TIMEOUT)
        muc.leave_muc(room, "alice")
        await alice.leave()
        await bob.leave()
    play(story)


def test_disco_ping_version_time(play, account):
    a = account()

    async def story(server):
        c = await Client(server, a, ["xep_0030", "xep_0199", "xep_0092", "xep_0202"]).go()
        info = await c["xep_0030"].get_info(jid=server.domain, timeout=TIMEOUT)
        features = set(info["disco_info"]["features"])
        assert {"urn:xmpp:ping", "urn:xmpp:carbons:2", "jabber:iq:version"} <= features
        assert ("server", "im") in {(i[0], i[1]) for i in info["disco_info"]["identities"]}
        assert await c["xep_0199"].ping(server.domain, timeout=TIMEOUT) < TIMEOUT
        v = await c["xep_0092"].get_version(server.domain, timeout=TIMEOUT)
        assert v["software_version"]["name"].lower().startswith("meerkat")
        t = await c["xep_0202"].get_entity_time(server.domain, timeout=TIMEOUT)
        # (Its own reading of the stamp stumbles over the Z that XEP-0202 asks for.)
        assert t["entity_time"].xml.find("{urn:xmpp:time}utc").text.endswith("Z")
        await c.leave()
    play(story)


# ---- OMEMO (XEP-0384), in the version that most clients have, and in the newer one --------

OLD, NEW = "eu.siacs.conversations.axolotl", "urn:xmpp:omemo:2"


def omemo_of(client):
    """A session manager of python-omemo that keeps its public keys in PEP nodes."""
    omemo = pytest.importorskip("omemo", reason="python-omemo is not installed")
    etree = {OLD: pytest.importorskip("oldmemo.etree"), NEW: pytest.importorskip("twomemo.etree")}
    me, pubsub = client.boundjid.bare, client["xep_0060"]

    def node(ns, device_id=None):
        """The node and the item."""
        if device_id is None:
            return (OLD + ".devicelist" if ns == OLD else NEW + ":devices"), "current"
        if ns == OLD:
            return OLD + ".bundles:%d" % device_id, "current"
        return NEW + ":bundles", str(device_id)

    async def publish(where, payload):
        options = client["xep_0004"].make_form(ftype="submit")
        options.add_field(var="FORM_TYPE", ftype="hidden",
                          value="http://jabber.org/protocol/pubsub#publish-options")
        options.add_field(var="pubsub#access_model", value="open")
        if where[1] != "current":
            options.add_field(var="pubsub#max_items", value="max")
        await pubsub.publish(None, where[0], id=where[1], payload=payload, options=options, timeout=TIMEOUT)

    async def read(jid, where):
        try:
            iq = await pubsub.get_items(jid, where[0], item_ids=[where[1]], timeout=TIMEOUT)
        except slixmpp.exceptions.IqError as e:
            assert e.condition == "item-not-found", e
            return None
        items = list(iq["pubsub"]["items"])
        return items[0]["payload"] if items else None

    class Keys(omemo.SessionManager):
        @staticmethod
        async def _upload_bundle(bundle):
            await publish(node(bundle.namespace, bundle.device_id),
                          etree[bundle.namespace].serialize_bundle(bundle))

        @staticmethod
        async def _download_bundle(namespace, bare_jid, device_id):
            payload = await read(bare_jid, node(namespace, device_id))
            if payload is None:
                raise omemo.BundleNotFound()
            return etree[namespace].parse_bundle(payload, bare_jid, device_id)

        @staticmethod
        async def _delete_bundle(namespace, device_id):
            where = node(namespace, device_id)
            await pubsub.retract(None, where[0], where[1], timeout=TIMEOUT)

        @staticmethod
        async def _upload_device_list(namespace, device_list):
            await publish(node(namespace), etree[namespace].serialize_device_list(device_list))

        @staticmethod
        async def _download_device_list(namespace, bare_jid):
            payload = await read(bare_jid, node(namespace))
            return {} if payload is None else etree[namespace].parse_device_list(payload)

        async def _evaluate_custom_trust_level(self, device):
            return omemo.TrustLevel(device.trust_level_name)

        async def _make_trust_decision(self, undecided, identifier):
            for d in undecided:
                await self.set_trust(d.bare_jid, d.identity_key, "TRUSTED")

        @staticmethod
        async def _send_message(message, bare_jid):
            m = client.make_message(mto=bare_jid, mbody="[encrypted]", mtype="chat")
            m.append(etree[message.namespace].serialize_message(message))
            m.send()

        async def read_message(self, m, ns):
            """The text of a message that came."""
            e = m.xml.find("{%s}encrypted" % ns)
            sender = m["from"].bare
            parsed = (await etree[OLD].parse_message(e, sender, me, self) if ns == OLD
                      else etree[NEW].parse_message(e, sender))
            return (await self.decrypt(parsed))[0]

    class Memory(omemo.Storage):
        def __init__(self):
            super().__init__()
            self.values = {}

        async def _load(self, key):
            return omemo.Just(self.values[key]) if key in self.values else omemo.Nothing()

        async def _store(self, key, value):
            self.values[key] = value

        async def _delete(self, key):
            self.values.pop(key, None)

    storage = Memory()
    backends = [pytest.importorskip("twomemo").Twomemo(storage),
                pytest.importorskip("oldmemo").Oldmemo(storage)]
    return Keys.create(backends, storage, me, None, "UNDECIDED")


@pytest.mark.parametrize("ns", [OLD, NEW])
def test_omemo_between_people_who_never_met(play, pubsub, ns):
    """Each finds the other's keys without a subscription, and without any setting of the server."""
    server = pubsub.server

    async def story(_):
        plugins = ["xep_0004", "xep_0030", "xep_0060", "xep_0163"]
        alice, bob = [await Client(server, server.account(), plugins).go() for _ in range(2)]
        keys = [await omemo_of(c) for c in (alice, bob)]
        for me, other, mine, theirs, words in ((alice, bob, *keys, b"the owl flies"),
                                               (bob, alice, *keys[::-1], b"at midnight")):
            texts = {OLD: words, NEW: words}
            await mine.refresh_device_list(ns, other.boundjid.bare)
            messages, errors = await mine.encrypt(frozenset({other.boundjid.bare}), texts, [ns])
            assert not errors and [m.namespace for m in messages] == [ns]
            await mine._send_message(next(iter(messages)), other.boundjid.bare)
            while True:                                        # there are some without words, too
                if await theirs.read_message(await other.next_message(), ns) == words:
                    break
        await alice.leave()
        await bob.leave()
    play(story)


def test_wrong_password(play, account):
    a = account()
    a.password = "wrong"

    async def story(server):
        c = Client(server, a)
        conditions = set()
        c.add_event_handler("failed_auth", lambda failure: conditions.add(failure["condition"]))
        c.dial()
        await asyncio.wait_for(c.started.wait(), TIMEOUT)
        assert c.failure is not None and "not-authorized" in conditions
        c.abort()
    play(story)


def test_certificate_is_checked(play, account):
    """slixmpp trusts the authority that it was given; with another one it does not connect."""
    a = account()

    async def story(server):
        c = Client(server, a)
        c.ca_certs = ssl.get_default_verify_paths().cafile or "/etc/ssl/certs/ca-certificates.crt"
        failed = asyncio.Event()
        c.add_event_handler("ssl_invalid_chain", lambda _: failed.set())
        c.add_event_handler("connection_failed", lambda _: failed.set())
        c.add_event_handler("disconnected", lambda _: failed.set())
        c.dial()
        await asyncio.wait_for(failed.wait(), TIMEOUT)
        assert not c.started.is_set()
        c.abort()
    play(story)


def test_a_file_through_the_socks5_proxy(make_server):
    """XEP-0065: it finds the proxy by service discovery."""
    s = make_server({"host_types": {"people": {"plugins": {"proxy65": {"address": "127.0.0.1"}}}}},
                    start=False)
    s.config["listeners"].append({"kind": "proxy65", "address": "127.0.0.1", "port": s.new_port()})
    s.start()
    content = bytes(range(256)) * 4096

    async def transfer():
        a, b = [await Client(s, s.account(), ("xep_0030", "xep_0065")).go() for _ in range(2)]
        got, closed = bytearray(), asyncio.Event()
        b["xep_0065"].auto_accept = True
        b.add_event_handler("socks5_data", got.extend)
        b.add_event_handler("socks5_closed", lambda _: closed.set())
        stream = await a["xep_0065"].handshake(b.boundjid, timeout=TIMEOUT)
        await stream.write(content)
        stream.transport.write_eof()
        await asyncio.wait_for(closed.wait(), TIMEOUT)
        await a.leave()
        await b.leave()
        return got

    assert asyncio.run(transfer()) == content


@pytest.mark.parametrize("mechanism", ["SCRAM-SHA-1", "SCRAM-SHA-256-PLUS"])
def test_a_device_password(play, make_server, monkeypatch, mechanism):
    """slixmpp knows only the binding tls-unique, which TLS 1.3 lacks, so it is given another or none."""
    s = make_server(device_passwords.config())
    phone = device_passwords.add(s, s.account())
    with s.client() as c:
        c.start()
        binding = c.binding("tls-server-end-point") if mechanism.endswith("-PLUS") else b""
    scram = importlib.import_module("slixmpp.util.sasl.mechanisms").SCRAM
    setup, first_message = scram.setup, scram.process_1

    def with_binding(self, name):
        self.credentials["channel_binding"] = binding
        setup(self, name)

    def with_its_type(self, challenge):
        first_message(self, challenge)
        self.gs2_header = re.sub(b"tls-(unique|exporter)", b"tls-server-end-point", self.gs2_header)
        return self.gs2_header + self.client_first_message_bare
    monkeypatch.setattr(scram, "setup", with_binding)
    monkeypatch.setattr(scram, "process_1", with_its_type)

    async def story(_):
        app = Client(s, phone)
        app["feature_mechanisms"].use_mech = mechanism
        await app.go()
        assert app["feature_mechanisms"].mech.name == mechanism
        app.send_message(mto=app.boundjid, mbody="a note", mtype="chat")
        assert (await app.next_message())["body"] == "a note"
        device_passwords.revoke(s, phone)
        await asyncio.wait_for(app.ended.wait(), TIMEOUT)
    play(story)
