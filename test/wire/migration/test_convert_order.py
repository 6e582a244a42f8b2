"""meerkat-convert sorts the accounts of an XML file, in bounded memory."""

import os
import subprocess
from xml.etree import ElementTree

from mk.server import BUILD


def convert(hosts):
    document = "<server-data xmlns='urn:xmpp:pie:0'>%s</server-data>" % "".join(
        "<host jid='%s'>%s</host>" % pair for pair in hosts.items())
    return subprocess.run([os.path.join(BUILD, "meerkat-convert"), "-"], input=document, text=True,
                          capture_output=True)


def users(names, size=1):
    return "".join("<user name='%s'><x xmlns='urn:x'>%s</x></user>" % (n, n * size) for n in names)


def test_accounts_move_neither_past_additions_nor_to_other_hosts():
    out = convert({"b.test": users("cbBa") + "<user name='c' meerkat-existing='true'/>" + users("ed"),
                   "a.test": users("ba")}).stdout
    assert [(host.get("jid"), "".join(u.get("name") for u in host))
            for host in ElementTree.fromstring(out)] == [("b.test", "abBccde"), ("a.test", "ab")]


def test_accounts_stay_whole_when_the_buffer_is_full():
    names, size = "zyxwvutsrqponmlkjihgfed", 3 << 20
    host = ElementTree.fromstring(convert({"a.test": users(names, size)}).stdout)[0]
    assert "".join(u.get("name") for u in host) == "hijklmnopqrstuvwxyz" + "g" + "def"
    assert all(u[0].text == u.get("name") * size for u in host)


def test_accounts_before_an_error_are_written():
    p = convert({"a.test": users("ba", 100_000) + "<user <"})
    assert p.returncode == 1 and p.stdout.count("</user>") == 2 and "</server-data>" not in p.stdout
