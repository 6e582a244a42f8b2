"""XEP-0050: commands, example by example; the plugin `services` has those of the examples."""

import os

import pytest

import mk
from mk import NS, child, children, name, text, to_str
from mk.play import differs, parse

pytestmark = mk.without("invite", "mam", "announce", "admin",
                        why="they add commands to the lists of the examples")

COMMANDS = "http://jabber.org/protocol/commands"
DATA = "jabber:x:data"
INFO, ITEMS = NS.DISCO_INFO, "http://jabber.org/protocol/disco#items"


@pytest.fixture(scope="module")
def _adhoc():
    build = mk.server.BUILD
    s = mk.Server({
        "server": {"plugin_dirs": [os.path.join(build, "modules"),
                                   os.path.join(build, "modules-test")]},
        "host_types": {"people": {"plugins": {"adhoc": {}, "services": {}}}}}).start()
    yield s
    s.close()


@pytest.fixture
def adhoc(_adhoc):
    _adhoc.accounts.clear()
    yield _adhoc
    assert _adhoc.alive(), _adhoc.log()[-4000:]


@pytest.fixture
def c(adhoc, connect):
    return connect(adhoc.account(), server=adhoc)


class Talk:
    """One execution: what the specification shows is sent and compared, with the session's id in
    the place of its own."""

    def __init__(self, c, to=None):
        self.c, self.id, self.to = c, None, to or c.server.domain

    def sends(self, xml, iq=""):
        self.c.send("<iq type='set' to='%s' id='exec1'%s>%s</iq>" % (
            self.to, iq, xml.replace("SESSION", self.id or "")))
        self.answer = self.c.answer("exec1")
        command = child(self.answer, "command", COMMANDS)
        if command is not None:
            assert self.id in (None, command.get("sessionid"))
            self.id = command.get("sessionid")
        return self

    def gets(self, xml):
        why = differs(self.answer, parse("<iq type='result' from='%s' id='exec1'>%s</iq>" % (
            self.to, xml.replace("SESSION", self.id or ""))))
        assert why is None, "%s\nin: %s" % (why, to_str(self.answer))
        return self

    def refused(self, condition, special=None, type_=None):
        assert self.answer.get("type") == "error", to_str(self.answer)
        error = child(self.answer, "error")
        assert child(error, condition, NS.STANZAS) is not None, to_str(error)
        assert [name(e) for e in children(error, xmlns=COMMANDS)] == ([special] if special else [])
        assert type_ in (None, error.get("type"))
        return error


def run(c, node, action=None, to=None):
    t = Talk(c, to)
    return t.sends("<command xmlns='%s' node='%s'%s/>" % (
        COMMANDS, node, " action='%s'" % action if action else ""))


def disco(c, xmlns, to=None, node=None):
    a = c.iq("get", "<query xmlns='%s'%s/>" % (xmlns, " node='%s'" % node if node else ""),
             to=to or c.server.domain)
    assert a.get("type") == "result", to_str(a)
    return child(a, "query", xmlns)


def features(query):
    return {f.get("var") for f in children(query, "feature")}


# ---- 2.1, 2.2 ---------------------------------------------------------------------------

def test_support(c):
    """Examples 1, 2; an entity that has no commands does not say so."""
    assert COMMANDS in features(disco(c, INFO))
    assert COMMANDS not in features(disco(c, INFO, c.bare))


def test_list(c):
    """Examples 3, 4: those that one may use."""
    q = disco(c, ITEMS, node=COMMANDS)
    assert q.get("node") == COMMANDS
    assert [(i.get("jid"), i.get("node"), i.get("name")) for i in q] == [
        (c.server.domain, "list", "List Service Configurations"),
        (c.server.domain, "config", "Configure Service"),
        (c.server.domain, "reset", "Reset Service Configuration"),
        (c.server.domain, "start", "Start Service")]
    q = disco(c, INFO, node=COMMANDS)
    assert [(i.get("category"), i.get("type")) for i in children(q, "identity")] == [
        ("automation", "command-list")]
    # They are no services of the domain.
    assert "config" not in {i.get("node") for i in disco(c, ITEMS)}


def test_information_about_a_command(c):
    """Examples 5, 6."""
    why = differs(disco(c, INFO, node="config"), parse("""
<query xmlns='http://jabber.org/protocol/disco#info' node='config'>
  <identity name='Configure Service' category='automation' type='command-node'/>
  <feature var='http://jabber.org/protocol/commands'/>
  <feature var='jabber:x:data'/>
</query>"""))
    assert why is None, why
    for node in ("stop", "nonsense"):
        a = c.iq("get", "<query xmlns='%s' node='%s'/>" % (INFO, node), to=c.server.domain)
        assert a.get("type") == "error"


# ---- 2.4.1 --------------------------------------------------------------------------------

@pytest.mark.parametrize("action", [None, "execute"])
def test_simple_execution(c, action):
    """Examples 8, 9."""
    run(c, "list", action).gets("""
<command xmlns='http://jabber.org/protocol/commands' sessionid='SESSION' node='list'
         status='completed'>
  <x xmlns='jabber:x:data' type='result'>
    <title>Available Services</title>
    <reported>
      <field var='service' label='Service'/>
      <field var='runlevel-3' label='Full Multi-User mode'/>
    </reported>
    <item>
      <field var='service'><value>httpd</value></field>
      <field var='runlevel-3'><value>on</value></field>
    </item>
    <item><field var='service'><value>postgresql</value></field></item>
    <item><field var='service'><value>jabberd</value></field></item>
  </x>
  <actions absent=''/>
</command>""")


# ---- 2.4.2 --------------------------------------------------------------------------------

CONFIG = "<command xmlns='%s' node='config' action='execute'/>" % COMMANDS
FIRST = """
<command xmlns='http://jabber.org/protocol/commands' sessionid='SESSION' node='config'
         status='executing'>
  <actions execute='next'>
    <next/>
    <prev absent=''/>
    <complete absent=''/>
  </actions>
  <x xmlns='jabber:x:data' type='form'>
    <title>Configure Service</title>
    <instructions>Please select the service to configure.</instructions>
    <field var='service' label='Service' type='list-single'>
      %s
      <option><value>httpd</value></option>
      <option><value>jabberd</value></option>
      <option><value>postgresql</value></option>
    </field>
  </x>
</command>"""
HTTPD = """
<command xmlns='http://jabber.org/protocol/commands' sessionid='SESSION' node='config'%s>
  <x xmlns='jabber:x:data' type='submit'>
    <field var='service'><value>httpd</value></field>
  </x>
</command>"""
SECOND = """
<command xmlns='http://jabber.org/protocol/commands' sessionid='SESSION' node='config'
         status='executing'>
  <actions execute='complete'>
    <prev/>
    <complete/>
    <next absent=''/>
  </actions>
  <x xmlns='jabber:x:data' type='form'>
    <title>Configure Service</title>
    <instructions>Please select the run modes and state for 'httpd'.</instructions>
    <field var='runlevel' label='Run Modes' type='list-multi'>
      <value>3</value>
      <option label='Single-User'><value>1</value></option>
      <option label='Non-Networked Multi-User'><value>2</value></option>
      <option label='Full Multi-User'><value>3</value></option>
      <option label='X-Window'><value>5</value></option>
    </field>
    <field var='state' label='Run State' type='list-single'>
      <value>off</value>
      <option label='Active'><value>off</value></option>
      <option label='Inactive'><value>on</value></option>
    </field>
  </x>
</command>"""
LEVEL = """
<command xmlns='http://jabber.org/protocol/commands' sessionid='SESSION' node='config'>
  <x xmlns='jabber:x:data' type='submit'>
    <field var='runlevel'><value>3</value></field>
    <field var='state'><value>on</value></field>
  </x>
</command>"""
CONFIGURED = """
<command xmlns='http://jabber.org/protocol/commands' sessionid='SESSION' node='config'
         status='completed'>
  <note type='info'>Service 'httpd' has been configured.</note>
  <actions absent=''/>
</command>"""
BACK = "<command xmlns='%s' sessionid='SESSION' node='config' action='%%s'/>" % COMMANDS


def test_multiple_stages(c):
    """Examples 10 to 15; the session is over then."""
    t = Talk(c).sends(CONFIG).gets(FIRST % "").sends(HTTPD % "").gets(SECOND)
    t.sends(LEVEL).gets(CONFIGURED)
    t.sends(LEVEL).refused("not-allowed", "session-expired", "cancel")


def test_back_to_the_previous_stage(c):
    """Examples 16, 17: with what was chosen, as the command shows it again."""
    t = Talk(c).sends(CONFIG).sends(HTTPD % "").gets(SECOND)
    t.sends(BACK % "prev").gets(FIRST % "<value>httpd</value>")
    t.sends(BACK % "prev").refused("bad-request", "bad-action", "modify")
    t.sends(HTTPD % " action='next'").gets(SECOND)
    t.sends(LEVEL).gets(CONFIGURED)


def test_canceling(c):
    """Examples 18, 19."""
    t = Talk(c).sends(CONFIG).sends(HTTPD % "").gets(SECOND)
    t.sends(BACK % "cancel").gets("""
<command xmlns='http://jabber.org/protocol/commands' sessionid='SESSION' node='config'
         status='canceled'/>""")
    assert len(t.answer[0]) == 0
    t.sends(LEVEL).refused("not-allowed", "session-expired")


# ---- 3 -------------------------------------------------------------------------------------

def test_sessions(c, adhoc, connect):
    """3.3: several of one command, each its own; nobody else's, nor of another connection."""
    one, two = Talk(c).sends(CONFIG), Talk(c).sends(CONFIG)
    assert one.id != two.id
    one.sends(HTTPD % "").gets(SECOND)
    two.sends(HTTPD.replace("httpd", "jabberd") % "")
    assert "jabberd" in to_str(two.answer)
    other = Talk(connect(c.account, server=adhoc))
    other.id = one.id
    other.sends(LEVEL).refused("bad-request", "bad-sessionid", "modify")
    one.sends(LEVEL).gets(CONFIGURED)
    two.sends(BACK.replace("config", "start") % "prev").refused("bad-request", "bad-sessionid")
    # Not without end: the oldest goes.
    many = [Talk(c).sends(CONFIG) for _ in range(20)]
    many[0].sends(HTTPD % "").refused("not-allowed", "session-expired")
    many[-1].sends(HTTPD % "").gets(SECOND)


START = """<command xmlns='http://jabber.org/protocol/commands' sessionid='SESSION' node='start'%s>
<x xmlns='jabber:x:data' type='submit'><field var='when'><value>now</value></field></x></command>"""


def test_actions(c):
    """3.4: "execute" is what the attribute says; what is not among the children can't be done."""
    t = run(c, "start")
    actions = child(t.answer[0], "actions", COMMANDS)
    assert actions.get("execute") == "next" and [name(e) for e in actions] == ["next", "complete"]
    # Three forms, the last of which can only be completed.
    t.sends(START % "").sends(START % " action='execute'")
    actions = child(t.answer[0], "actions", COMMANDS)
    assert actions.get("execute") == "complete" and [name(e) for e in actions] == ["prev", "complete"]
    t.sends(START % " action='next'").refused("bad-request", "bad-action")
    t.sends(START % "")
    assert text(t.answer[0], "note") == "3"
    # Completed early.
    t = run(c, "start").sends(START % " action='complete'")
    assert t.answer[0].get("status") == "completed" and text(t.answer[0], "note") == "1"


def test_a_form_that_is_called_off_counts_as_submitted(c):
    """3.5.1"""
    t = Talk(c).sends(CONFIG).sends((HTTPD % "").replace("submit", "cancel")).gets(SECOND)
    t.sends(LEVEL.replace("submit", "result")).refused("bad-request", "bad-payload", "modify")
    t.sends(LEVEL).gets(CONFIGURED)


def test_command_that_completes_but_fails(c):
    """3.6: with a note that says so."""
    t = run(c, "reset").gets("""
<command xmlns='http://jabber.org/protocol/commands' node='reset' status='completed'>
  <note type='error'>There is nothing to reset.</note>
</command>""")
    assert t.id


@pytest.mark.parametrize("lang", ["en-us", "fr-ca"])
def test_language(c, lang):
    """3.7, examples 20 to 23: it says in which language it answers. Whose language we don't speak is
    not turned away (a SHOULD): a menu in English is more use to them than none."""
    t = Talk(c).sends("<command xmlns='%s' node='list' action='execute'/>" % COMMANDS,
                      " xml:lang='%s'" % lang)
    assert t.answer[0].get("{http://www.w3.org/XML/1998/namespace}lang") == "en"


# ---- 4.4 -----------------------------------------------------------------------------------

def test_errors(c, adhoc, connect):
    """The table, from the top; a stage that was refused can be submitted again."""
    run(c, "list", "frobnicate").refused("bad-request", "malformed-action", "modify")
    run(c, "list", "next").refused("bad-request", "bad-action", "modify")
    t = Talk(c).sends(CONFIG)
    t.sends((HTTPD % "").replace("<value>httpd</value>", "")).refused(
        "bad-request", "bad-payload", "modify")
    assert text(child(t.answer, "error"), "text", NS.STANZAS) == "Which service?"
    t.sends(BACK % "next").refused("bad-request", "bad-payload")
    t.sends((HTTPD % "").replace("httpd", "none")).refused("item-not-found")
    t.sends(HTTPD % "").gets(SECOND)
    for id_ in ("x", "", "1-", "1-x", "99999999999999999999-x", t.id + "x", "9" + t.id):
        wrong = Talk(c)
        wrong.id = id_
        wrong.sends(LEVEL).refused("bad-request", "bad-sessionid", "modify")
    run(c, "stop").refused("forbidden")
    run(c, "nonsense").refused("item-not-found", None, "cancel")
    run(c, "list", to=c.bare).refused("item-not-found")
    Talk(c).sends("<command xmlns='%s'/>" % COMMANDS).refused("bad-request")
    # Of other domains, and of other accounts.
    run(c, "list", to=adhoc.other).refused("forbidden")
    run(c, "list", to=adhoc.account().jid).refused("service-unavailable")


def test_storage_that_fails(c):
    """The client may try again."""
    t = run(c, "start")
    t.sends((START % "").replace("now", "later")).refused("internal-server-error", None, "wait")
    t.sends(START % " action='complete'")
    assert text(t.answer[0], "note") == "1"


def test_memory_of_a_session_is_bounded(c):
    """More than 64 KB in a command are refused, and it goes on."""
    t = run(c, "start")
    big = START.replace("now", "x" * 30000)
    for _ in range(2):
        t.sends(big % " action='next'").sends(BACK.replace("config", "start") % "prev")
    t.sends(big % " action='next'").refused("bad-request", "bad-payload")
    t.sends(BACK.replace("config", "start") % "cancel")
    assert t.answer[0].get("status") == "canceled"


def test_a_plugin_that_stops_takes_its_commands_along(make_server, connect):
    build = mk.server.BUILD
    s = make_server({
        "server": {"plugin_dirs": [os.path.join(build, "modules"),
                                   os.path.join(build, "modules-test")]},
        "host_types": {"people": {"plugins": {"adhoc": {}, "services": {}}}}})
    c = connect(s.account(), server=s)
    t = Talk(c).sends(CONFIG)
    s.ctl("plugin", "stop", "services")
    t.sends(HTTPD % "").refused("item-not-found")
    assert COMMANDS not in features(disco(c, INFO))
    s.ctl("plugin", "start", "services")
    t.sends(HTTPD % "").gets(SECOND)
    s.ctl("plugin", "stop", "adhoc")
    a = c.iq("set", "<command xmlns='%s' node='list'/>" % COMMANDS, to=s.domain)
    assert child(child(a, "error"), "service-unavailable", NS.STANZAS) is not None


# ---- 5: its first user: XEP-0441 2.2 is in test_mam_more.py ---------------------------------
