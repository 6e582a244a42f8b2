"""Members of a MUC Light room on another server, as during a move tenant by tenant."""

import time

import pytest

from mk import text, to_str
from mk.light import Light

pytestmark = pytest.mark.simulated(only=True)


@pytest.fixture
def two_servers(network):
    def start(compatibility="mongooseim", **plugins):
        network.server("here.example", plugins={"muc-light": {}})
        there = network.server("there.example", plugins=plugins)
        if compatibility:
            there.config["host_types"]["people"]["compatibility"] = compatibility
        return network.start()
    return start


def meet(servers, connect, is_online=True):
    """Anna's room with Zoe of the other server, who has written to it."""
    here, there = servers
    light, zoe = Light(here, here.account, connect), there.account()
    anna, phone = light.person(), connect(zoe, server=there, presence="")
    room = light.room(anna, zoe)
    phone.message(anna.bare, "so that Anna is no stranger")
    room.say(phone, "from afar")
    anna.until(lambda e: text(e, "body") == "from afar")
    if not is_online:
        phone.close()
    room.say(anna, "to all")
    anna.until(lambda e: text(e, "body") == "to all")
    time.sleep(1)                      # the chat takes another stream
    anna.message(zoe.jid, "a chat")
    return room, zoe, phone


def bodies_before_the_chat(c):
    found = []
    c.until(lambda e: found.append(text(e, "body")) or found[-1] == "a chat")
    return found


@pytest.mark.workaround("core.remote-light-rooms")
def test_a_member_reads_the_room(two_servers, connect):
    room, _, phone = meet(two_servers(), connect)
    assert phone.until(lambda e: text(e, "body") == "to all").get("from").startswith(room.jid)


def test_an_absent_member_finds_it_waiting_and_in_her_inbox(two_servers, connect):
    servers = two_servers(inbox={"groupchat": ["muclight"]})
    room, zoe, _ = meet(servers, connect, is_online=False)
    phone = connect(zoe, server=servers[1])
    phone.send("<presence/>")
    phone.until(lambda e: text(e, "body") == "to all")
    phone.send("<iq type='set' id='i'><inbox xmlns='erlang-solutions.com:xmpp:inbox:0'/></iq>")
    phone.until(lambda e: "inbox:0" in to_str(e) and room.jid in to_str(e) and "to all" in to_str(e))


@pytest.mark.parametrize("settings", [
    {"compatibility": None}, {"antispam": {"messages": "refuse"}}])
def test_other_sites_refuse_it_as_before(two_servers, connect, settings):
    _, _, phone = meet(two_servers(**settings), connect)
    assert "to all" not in bodies_before_the_chat(phone)
