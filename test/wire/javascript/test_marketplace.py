"""The example etc/javascript/marketplace in Chromium, with a buyer and a seller.

MEERKAT_PICTURE=docs/images/marketplace.png makes the first test save the manual's picture. That needs a font
with emojis.
"""

import contextlib
import json
import os
import pathlib
import select
import shutil
import signal
import subprocess
import types

import pytest

import mk
from docs.screenshots import ENTER, Visitor, sunset
from mk import axe
from mk.browser import missing
from mk.client import TIMEOUT
from mk.nodes import Nodes, where
from mk.server import BUILD, Ports
from support import javascript
from support.javascript import Network, token

pytestmark = [pytest.mark.outside("starts a browser"),
              pytest.mark.skipif(bool(missing()), reason="not installed: " + missing())]

EXAMPLE = javascript.SOURCE / "marketplace"
ASK = """const [url, request] = arguments;
window.answer = null;
fetch("/api/token?user=bob").then((response) => response.json()).then(({ token }) => {
    const socket = new WebSocket(url, "xmpp"), ns = "urn:ietf:params:xml:ns:xmpp-";
    const open = `<open xmlns='${ns}framing' to='localhost' version='1.0'/>`;
    const steps = [`<auth xmlns='${ns}sasl' mechanism='PLAIN'>${btoa("\\0bob\\0" + token)}</auth>`, open,
        `<iq xmlns='jabber:client' type='set' id='bind'><bind xmlns='${ns}bind'/></iq>`, request];
    socket.onopen = () => socket.send(open);
    socket.onmessage = ({ data }) => {
        if (/^<iq [^>]*id=.ask/.test(data)) window.answer = data;
        else if (!data.startsWith("<open") && steps.length) socket.send(steps.shift());
    };
})"""


class User(Visitor):
    def enter(self, home, name):
        self.emulate(1000, 680)
        self.open("about:blank")
        self.open(f"{home}?user={name}")
        self.has_status("online")

    def has_status(self, status):
        self.until(f"document.getElementById('status').textContent == '{status}'", 4 * TIMEOUT)

    def say(self, text):
        self.act("#text", "value", text + ENTER)

    def click(self, label, near, answer=None):
        """The page can change at any moment, so this finds and clicks the button in one step."""
        self.run("window.prompt = () => arguments[0]", answer)
        self.until("""[...document.querySelectorAll('button')].some((b) => b.textContent.includes(%r) &&
            b.closest('li, form').textContent.includes(%r) && !b.click())""" % (label, near))

    def mouse(self, *actions):
        self.call("POST", self.session + "/actions", {"actions": [
            {"type": "pointer", "id": "mouse", "actions": actions}]})

    def press_down(self, selector):
        x, y = self.run("""const { x, y } = document.querySelector(arguments[0]).getBoundingClientRect();
            return [Math.round(x) + 5, Math.round(y) + 5]""", selector)
        self.mouse({"type": "pointerMove", "x": x, "y": y}, {"type": "pointerDown", "button": 0})

    def release(self):
        self.mouse({"type": "pointerUp", "button": 0})

    def can_tap(self, selector):
        """Whether it is on the screen without scrolling, and nothing covers it."""
        return self.run("""const element = document.querySelector(arguments[0]);
            const { x, y, width, height } = element?.getBoundingClientRect() ?? {};
            return !!width && element.contains(document.elementFromPoint(x + width / 2, y + height / 2))""",
                        selector)

    def draft(self):
        return self.run("return document.getElementById('text').value")

    def sees(self, *texts):
        self.until("(window.seen = JSON.stringify([...document.querySelectorAll('#messages li > p')]"
                   ".map((p) => p.textContent))) == JSON.stringify(%s) && "
                   "!document.querySelector('.sending')" % json.dumps(texts), 4 * TIMEOUT)


@pytest.fixture(scope="module")
def users():
    with User() as alice, User() as bob:
        yield alice, bob


@contextlib.contextmanager
def running(words, folder, **env):
    """Yields the address that the program prints, and then ends it as Ctrl-C does."""
    p = subprocess.Popen(words, cwd=folder, env=dict(os.environ, **env), bufsize=0,
                         stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, start_new_session=True)
    with p:
        try:
            line = b""
            while not line.startswith(b"Open "):
                assert select.select([p.stdout], [], [], 600)[0]
                line = p.stdout.readline()
                assert line, "it has ended"
            yield line.split()[1].decode()
            os.killpg(p.pid, signal.SIGINT)
            p.wait(2 * TIMEOUT)
            with pytest.raises(ProcessLookupError):
                os.killpg(p.pid, 0)
        finally:
            with contextlib.suppress(ProcessLookupError):
                os.killpg(p.pid, signal.SIGKILL)


def meet(home, alice, bob):
    alice.enter(home, "alice")
    bob.enter(home, "bob")
    alice.click("Ask", "City bike")
    alice.says("Bob is online")
    alice.say("Is the bike still for sale?")
    bob.click("City bike · Alice", "still for sale")
    bob.sees("Is the bike still for sale?")


def test_the_backend_has_fewer_than_100_lines():
    assert len((EXAMPLE / "backend.js").read_text().splitlines()) < 100


def test_one_command_starts_it_and_two_users_make_a_deal(users, tmp_path):
    alice, bob = users
    (tmp_path / "tour.png").write_bytes(sunset())
    (port, lock), (meerkat_port, meerkat_lock) = Ports.take(), Ports.take()
    start = dict(words=[EXAMPLE / "start", tmp_path / "run"], folder="/", PORT=str(port),
                 MEERKAT_PORT=str(meerkat_port), MEERKAT_BUILD=BUILD)
    story = ["Is the bike still for sale?", "Yes! It took me here last week.", "Offer: €120", "It's a deal!"]
    with lock, meerkat_lock:
        with running(**start) as home:
            meet(home, alice, bob)
            bob.say("Yes! <img src=x>")
            alice.sees(story[0], "Yes! <img src=x>")
            bob.click("Edit", "Yes!", answer=story[1])
            bob.act("#file", "value", str(tmp_path / "tour.png"))
            alice.until("document.querySelector('#messages img')?.naturalWidth == 220")
            alice.click("Like", "last week")
            alice.click("Make an offer", "", answer="120")
            bob.click("Accept", "€120")
            for user in users:
                user.sees(*story)
                user.says("👍 1")
            alice.until("document.querySelector('.mine:has(.offer)').textContent.includes('read')")
            bob.act("#text", "value", "When")
            alice.says("Bob is typing")
            if path := os.environ.get("MEERKAT_PICTURE"):
                alice.save(pathlib.Path(path))
            axe.check(alice)
            alice.click("Delete", "still for sale")
            story[0] = "This message was deleted."
            bob.sees(*story)
            assert [user.texts("#problem") for user in users] == [[""], [""]]
            bob.open("about:blank")
            alice.says("Bob is away")
        alice.has_status("connecting")
        alice.say("Tomorrow?")
        with running(**start) as home:
            alice.sees(*story, "Tomorrow?")
            bob.enter(home, "bob")
            bob.click("City bike · Alice", "Tomorrow?")
            bob.sees(*story, "Tomorrow?")
            alice.enter(home, "alice")
            alice.click("Ask", "City bike")
            alice.sees(*story, "Tomorrow?")


def test_users_neither_make_groups_nor_add_members(users, tmp_path):
    """Bob's page logs in with his token, as any program of his could."""
    (port, lock), (meerkat_port, meerkat_lock) = Ports.take(), Ports.take()
    light = "<iq xmlns='jabber:client' type='set' id='ask' to='%s@muclight.localhost'>" \
            "<query xmlns='urn:xmpp:muclight:0#%s'>%s</query></iq>"
    with lock, meerkat_lock, running([EXAMPLE / "start", tmp_path / "run"], "/", PORT=str(port),
                                     MEERKAT_PORT=str(meerkat_port), MEERKAT_BUILD=BUILD) as home:
        meet(home, *users)
        for request in (light % ("bike.carol", "create", ""), light % (
                "bike.alice", "affiliations", "<user affiliation='member'>carol@localhost</user>")):
            users[1].run(ASK, f"ws://127.0.0.1:{meerkat_port}/xmpp-websocket", request)
            users[1].until("window.answer")
            assert "<not-allowed " in users[1].run("return window.answer")


@contextlib.contextmanager
def market(server):
    """The backend, for that server behind a load balancer. Yields its address and the balancer."""
    with javascript.project() as folder, contextlib.closing(Network(server.ws_port)) as network:
        shutil.copytree(EXAMPLE, folder, dirs_exist_ok=True)
        made = server.ctl_json("api-token", "create", "backend", "--commands", "account, muc-light, roster")
        with running(["node", "backend.js"], folder, PORT=str(server.new_port()),
                     MEERKAT_DOMAIN=server.domain,
                     MEERKAT_URL="http://127.0.0.1:%d" % network.listener.getsockname()[1],
                     MEERKAT_API_TOKEN=made[0]["token"], MEERKAT_LOGIN_SECRET=javascript.SECRET) as home:
            yield home, network


@pytest.fixture
def deal(users, make_server):
    """Alice has asked Bob about the bike, and both have that chat open."""
    s = make_server(javascript.SETTINGS, start=False)
    javascript.add_web(s)
    s.config["host_types"]["people"]["plugins"]["chat"] = {}
    with market(s.start()) as (home, network):
        meet(home, *users)
        yield types.SimpleNamespace(home=home, network=network, server=s, stored=lambda: [
            m["text"] for m in s.ctl_json("chat", "history", "bob@" + s.domain,
                                          "bike.alice@muclight." + s.domain, "--order", "oldest")
            if m["kind"] == "message"])
        for user in users:
            user.open("about:blank")


def test_an_unsent_message_outlasts_a_reload_and_two_tabs_send_it_once(users, deal):
    alice, bob = users
    deal.network.down()
    alice.has_status("connecting")
    alice.say("Unsent")
    alice.says("sending")
    alice.reload()
    alice.says("Unsent")
    alice.window()
    alice.open(deal.home + "?user=alice")
    alice.has_status("connecting")
    deal.network.up()
    story = ["Is the bike still for sale?", "Unsent"]
    bob.sees(*story)
    alice.click("City bike", "Unsent")
    alice.say("From the other tab")
    bob.sees(*story, "From the other tab")
    assert deal.stored() == [*story, "From the other tab"]
    alice.call("DELETE", alice.session + "/window")
    alice.window(0)
    alice.sees(*story, "From the other tab")
    assert alice.texts("#problem") == [""]


def test_a_draft_stays_in_its_chat(users, deal):
    alice, _ = users
    alice.act("#text", "value", "Only for Bob")
    alice.click("Ask", "Electric guitar")
    alice.says("Carol is away")
    assert alice.draft() == ""
    alice.click("City bike", "still for sale")
    assert alice.draft() == "Only for Bob"
    alice.reload()
    alice.sees("Is the bike still for sale?")
    assert alice.draft() == "Only for Bob"


def test_an_offer_may_have_a_comma_and_a_wrong_one_is_explained(users, deal):
    alice, bob = users
    alice.click("Make an offer", "", answer="120,50")
    bob.sees("Is the bike still for sale?", "Offer: €120.50")
    for wrong in "1.200", "-5", "0", "cheap", "1e3":
        alice.click("Make an offer", "", answer=wrong)
        alice.says(f'"{wrong}" is not an amount')
    alice.click("Make an offer", "", answer=" € 99.9 ")
    bob.sees("Is the bike still for sale?", "Offer: €120.50", "Offer: €99.90")


def test_an_offer_is_accepted_only_once(users, deal):
    alice, bob = users
    alice.click("Make an offer", "", answer="120")
    bob.until("""[...document.querySelectorAll('button')].some((b) => b.textContent == 'Accept' &&
        [b.click(), b.click()])""")
    bob.say("See you")
    alice.says("See you")
    assert deal.stored() == ["Is the bike still for sale?", None, "It's a deal!", "See you"]
    bob.reload()
    bob.says("accepted")
    assert bob.texts("#messages button") == ["Like", "Like", "Edit", "Delete"]


def test_a_click_is_not_lost_when_the_other_one_types_or_writes(users, deal):
    alice, bob = users
    bob.press_down("#messages button")
    alice.act("#text", "value", "And")
    bob.says("Alice is typing")
    bob.release()
    alice.says("👍 1")
    alice.click("Ask", "Electric guitar")
    alice.says("Carol is away")
    bob.say("Yes")
    alice.until("document.querySelector('#chats li:first-child mark')")
    alice.press_down("#chats li:first-child button")
    bob.say("Come and see")
    alice.says("Come and see")
    alice.release()
    alice.sees("Is the bike still for sale?", "Yes", "Come and see")


def test_names_come_from_profiles_and_stay_text(users, deal):
    alice, _ = users
    deal.server.ctl("account", "put", "bob@" + deal.server.domain, "--name", "<b>Robert</b>")
    alice.reload()
    for text in "<b>Robert</b> is online", "City bike · <b>Robert</b>", "€140 · <b>Robert</b>":
        alice.says(text)


def test_a_phone_shows_the_chats_or_one_of_them(users, deal):
    alice, bob = users
    bob.open("about:blank")
    bob.emulate(375, 667)
    bob.open(deal.home + "?user=bob")
    bob.says("City bike · Alice")
    assert bob.can_tap("#chats button")
    bob.act("#chats button", "click")
    bob.sees("Is the bike still for sale?")
    assert all(bob.can_tap(part) for part in ("#messages li", "#text", "#attach")) and not bob.off_screen()
    bob.act("#back", "click")
    alice.say("Hello?")
    bob.until("document.querySelector('#chats mark')?.textContent == '1'")
    assert bob.can_tap("#chats button")
    axe.check(bob)


def test_a_cut_connection_an_expired_token_and_a_restart(users, make_server):
    alice, bob = users
    s = make_server(javascript.SETTINGS, start=False)
    javascript.add_web(s)
    with market(s.start()) as (home, network):
        meet(home, alice, bob)
        story = ["Is the bike still for sale?", "Bob gets this, but Alice gets no answer."]
        network.swallows_answers = True
        alice.say(story[-1])
        alice.says("sending")
        network.down()
        for user in users:
            user.has_status("connecting")
        story.append("This is written without a connection.")
        alice.say(story[-1])
        network.up()
        for user in users:
            user.sees(*story)

        # The next token that Bob's page fetches has expired on its way.
        bob.run("""const [real, token] = [fetch, arguments[0]];
            window.fetch = async () => {
                [window.fetch, window.wasLate] = [real, true];
                return Response.json({ token });
            }""", token("bob", lifetime=-3600))
        network.cut()
        bob.until("window.wasLate")
        story.append("Bob is back with a fresh token.")
        bob.say(story[-1])
        alice.sees(*story)

        for hard in (False, True):
            s.kill() if hard else s.stop()
            alice.has_status("connecting")
            story.append("The server was %s." % ("killed" if hard else "stopped"))
            alice.say(story[-1])
            s.start()
            for user in users:
                user.sees(*story)
        assert [user.texts("#problem") for user in users] == [[""], [""]]


def test_a_lost_node(users):
    alice, bob = users
    with contextlib.closing(Nodes(3, javascript.SETTINGS)) as nodes:
        for node in nodes.servers:
            javascript.add_web(node)
        nodes.start().agree()
        # Both are connected to the node that is the home of their group.
        name = where(nodes[0], "bike.alice@muclight." + mk.server.DOMAIN)
        lost, other, _ = sorted(nodes.servers, key=lambda node: node.name != name)
        with market(lost) as (home, network):
            meet(home, alice, bob)
            story = ["Is the bike still for sale?", *map(str, range(30))]
            alice.run("""for (const text of arguments[0]) {
                document.getElementById('text').value = text;
                document.getElementById('composer').requestSubmit() }""", story[1:])
            network.target = "127.0.0.1", other.ws_port
            lost.kill()
            for user in users:
                user.sees(*story)
            bob.say("Got them all.")
            alice.sees(*story, "Got them all.")
            alice.says("Bob is online")
            assert [user.texts("#problem") for user in users] == [[""], [""]]
