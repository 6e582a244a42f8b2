"""Runs every command of the server's table on a grown site.

A command gets its required arguments by their names, from VALUES, and must succeed. So a new command needs an
entry here only if those values don't suit it.
"""

import fnmatch
import json
import os
import shlex
import subprocess
from concurrent.futures import ThreadPoolExecutor, wait
from typing import Any

from support.grown.site import ANN, BLOG, BOB, DOMAIN, HALL, NEWS, PASSWORD, TEAM, Site
from support.grown.watch import Watch

VALUES = {
    **dict.fromkeys(("jid", "user", "address", "account", "owner", "from"), ANN),
    **dict.fromkeys(("to", "contact", "guest", "with", "person", "member"), BOB),
    "domain": DOMAIN, "room": HALL.jid, "password": PASSWORD, "group": "staff", "type": "people",
    "node": BLOG.node, "client": "desk", "nick": "bob", "role": "visitor", "show": "away", "size": "1",
    "subscription": "both", "time": "2020-01-01T00:00:00Z", "element": "<y xmlns='urn:example:y'/>",
    "vcard": "<vCard xmlns='vcard-temp'/>", "option": "title", "days": "300", "reactions": "[]",
    "blocked": "spammer@example.org", "service": "push." + DOMAIN,
}
# These run before the other commands, in this order. A name alone takes its arguments from VALUES. Words in
# braces are fields of earlier answers.
FIRST = f"""
    backup site.backup --all
    backup check site.backup
    restore site.backup --force --dry-run
    backups create
    backups list
    backups remove {{name}}
    account export site.xml
    account verify site.xml --address {ANN}
    account import-csv accounts.csv
    account register new@{DOMAIN} '{PASSWORD}'
    storage export {ANN} --services
    check --local
    dns records {DOMAIN} --address 127.0.0.1
    graphql run '["account", "listUsers", "--domain", "{DOMAIN}"]'
    domain add added.test people
    domain import people imported.test
    domain certificate added.test {{folder}}/added/fullchain.pem --key {{folder}}/added/privkey.pem
    muc enter {BOB} {HALL.jid} desk bob
    muc role
    muc say
    muc invite
    muc kick
    muc leave
    muc create new@conference.{DOMAIN} {ANN}
    muc open {ANN} open@conference.{DOMAIN} --nick ann
    muc-light create new@muclight.{DOMAIN} {ANN}
    muc-light set new@muclight.{DOMAIN} --name New
    muc-light change new@muclight.{DOMAIN} {ANN} --name Newer
    group create {DOMAIN} new
    group add {DOMAIN} staff {HALL.jid}
    group add
    group left-out {DOMAIN} staff
    group of-room {HALL.jid}
    api-token create
    api-token revoke {{id}}
    invite create
    invite qr {DOMAIN} {{token}}
    invite revoke {DOMAIN} {{token}}
    announce broadcast {DOMAIN} news word --rate 1
    announce broadcast-end {DOMAIN} {{id}}
    announce motd-set
    register welcome-set
    chat send {ANN} {BOB} word
    chat edit {ANN} {BOB} {{id}} words
    chat send {ANN} {BOB} word
    chat delete {ANN} {BOB} {{id}}
    chat send {ANN} {BOB} word
    chat history {BOB} {ANN} --limit 1
    chat report {BOB} {ANN} {{cursor}} spam
    chat remove {BOB} {ANN} {{cursor}}
    chat set {ANN} {BOB} --mute 1
    admin code
    admin code-remove
    mam retention-set {ANN} 0
    login-bans add 192.0.2.9
    login-bans lift 192.0.2.9
    last count {DOMAIN} --days 30
    last old {DOMAIN} --days 30
    plugin settings mam
    plugin values mam
    plugin reload muc
    plugin stop markers
    plugin start markers
    pubsub show {NEWS.at} news
    private get {ANN} x urn:example:x
    trace --off
    session info {ANN}/desk
"""
# These destroy what the others need.
LAST = f"""
    upgrade
    session kick
    account logout
    account password
    account suspend
    account resume
    account confirm
    domain confirm {DOMAIN} --leavers
    offline expire {DOMAIN} --days 0
    mam purge-sender {BOB}
    mam purge
    mam delete {BOB}
    pubsub delete {NEWS.at} news
    group delete
    storage erase u100003@{DOMAIN}
    last remove-old {DOMAIN} --days 1 --limit 3
    muc destroy
    muc-light kick
    muc-light leave
    muc-light destroy
    account unregister
    account import site.xml --address {ANN}
    domain disable
    domain enable
    domain remove
    storage drop-domain
"""
# These disconnect everybody. Nothing can be measured after `stop`, which the test runs itself.
ALONE = """
    restore site.backup --force --rows-only
    restart
"""
# Each later stop would compare the two databases again.
COPY = "storage copy main spare"
# The site lacks what these work on, so they may refuse.
MAY_REFUSE = ("cluster *", "quarantine drop", "quarantine retry", "push remove", "push test", "http logout",
              "upload adopt", "upload claim", "upload remove", "upload delete-file", "invite own-create",
              "invite own-revoke", "aside export", "aside erase", "muc-light delete-message",
              "muc-light moderate")


class Commands:
    def __init__(self, site: Site, watch: Watch) -> None:
        self.s, self.watch = site.s, watch
        self.table = {c["name"]: c for c in self.s.command("commands")["rows"]}
        self.fields: dict[str, Any] = {"folder": self.s.folder}
        with open(self.s.path("accounts.csv"), "w") as f:
            f.write(f"listed@{DOMAIN},{PASSWORD}\n")

    def _name(self, line: str) -> str:
        words = line.split()
        return " ".join(words[:2]) if " ".join(words[:2]) in self.table else words[0]

    def others(self) -> str:
        listed = {self._name(line) for line in (FIRST + LAST + ALONE + COPY).splitlines() if line.strip()}
        return "\n".join(sorted(self.table.keys() - listed - {"stop"}))

    def _run(self, line: str) -> None:
        name, words = self._name(line), shlex.split(line.format_map(self.fields))
        if line == name:
            values = VALUES | ({"room": TEAM.jid} if name.startswith("muc-light") else {})
            words += [values.get(a["name"], "1" if a["type"] == "integer" else "word")
                      for a in self.table[name]["args"] if not a["optional"]]
        with ThreadPoolExecutor(1) as pool:
            running = pool.submit(lambda: subprocess.run(
                [os.path.join(self.s.build, "meerkatctl"), "-s", self.s.path("ctl"), "--json", *words],
                cwd=self.s.folder, stdin=subprocess.DEVNULL, capture_output=True, text=True, timeout=1800))
            while wait([running], 0.2).not_done:
                self.watch.measure()
        done = running.result()
        if done.returncode != 0:
            has_findings = name.startswith("check") and done.stdout.startswith("[")
            is_allowed = has_findings or any(fnmatch.fnmatch(name, pattern) for pattern in MAY_REFUSE)
            assert is_allowed, done.stderr or done.stdout
        elif done.stdout.startswith("[") and len(done.stdout) < 10000:
            for row in json.loads(done.stdout):
                self.fields.update({key: row[key] for key in {"id", "name", "token", "cursor"} & set(row)})

    def run(self, lines: str) -> None:
        for line in map(str.strip, lines.strip().splitlines()):
            with self.watch.step(line):
                self._run(line)
