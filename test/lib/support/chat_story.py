"""Seeded stories of a few people's chats, played by HTTP beside the oracle."""

import random
import time
from typing import Any

from mk.dqlite import eventually

from .chat import App
from .chat_oracle import Entry, Oracle

WEIGHTS = {"send": 12, "edit": 3, "delete": 5, "react": 2, "mark": 5, "purge": 1, "change_member": 2}
# Her own messages that leave her unread ones as they are.
UNREADING = {"send_automatic": 4, "send_refused": 5}


class Story:
    """The first person owns both groups. A direct chat's name has the two addresses."""

    def __init__(self, server: Any, seed: int, people: list[App], purges: bool = True,
                 more: dict[str, int] | None = None) -> None:
        self.server, self.random, self.oracle = server, random.Random(seed), Oracle()
        self.people = {person.jid: person for person in people}
        self.weights = WEIGHTS | {"purge": WEIGHTS["purge"] * purges} | (more or {})
        self.told: list[str] = []
        self.owner = people[0].jid
        self.groups = ["%s-of-%s@muclight.%s" % (k, people[0].account.user, server.domain) for k in "ab"]
        for group in self.groups:
            server.command("muc-light create", room=group, owner=self.owner)
            self.oracle.join(group, self.owner)
            self.change_member(group, people[1].jid)
        for other in people[1:]:
            for user in self.owner, other.jid:
                self.oracle.join(self.owner + " " + other.jid, user)

    def address(self, chat: str, user: str) -> str:
        return next(part for part in chat.split() if part != user)

    def step(self) -> tuple[str, str, str]:
        """Returns what was done, where and by whom; `nothing` if the choice was not possible."""
        what, = self.random.choices(list(self.weights), list(self.weights.values()))
        chat = self.random.choice(sorted(self.oracle.chats))
        user = self.random.choice([jid for jid in self.people if jid in self.oracle.chats[chat].positions
                                   or what == "change_member"])
        detail = getattr(self, what)(chat, user)
        if detail is not None:
            self.told.append("%s: %s in %s: %s" % (user, what, self.address(chat, user), detail))
        return "nothing" if detail is None else what, chat, user

    def expected(self, user: str) -> list[list[Any]]:
        return [[self.address(chat, user), *rest] for chat, *rest in self.oracle.list_of(user)]

    def check(self, user: str) -> None:
        """Compares her list and her total by HTTP."""
        time.sleep(0.3)      # simulated; the inbox first looks up an account without a session
        rows = self.people[user].chats()
        shown = [[row["chat"], row["unread"], row["last"]["text"], row["last"]["id"]]
                 for row in rows.values() if row["last"] and row["last"]["kind"] != "members"]
        total = self.people[user].ok("GET", "/unread")["messages"]
        groups = [group for group in self.groups if user in self.oracle.chats[group].positions]
        assert (shown, total, sorted(set(rows) & set(self.groups))) == (
            self.expected(user), self.oracle.total(user), groups), "\n".join([*self.told, "for " + user])

    def _write(self, chat: str, user: str, method: str, path: str, body: Any = None,
               text: str | None = None) -> int:
        answer = self.people[user].ok(method, "/chats/" + self.address(chat, user) + path, body)
        for other in set(chat.split()) - {user, *self.groups}:
            self.people[other].entry(self.people[user], answer["client_id"])
        return self.oracle.add(chat, Entry(user, text, answer["id"], "automatic" in (body or {})))

    def _recent(self, places: list[int]) -> int | None:
        return self.random.choice(places[-3:]) if places else None

    def _own(self, chat: str, user: str) -> int | None:
        return self._recent([place for place in self.oracle.messages(chat, user)
                             if self.oracle.entries[place].author == user])

    def send(self, chat: str, user: str) -> str:
        text = "text %d" % len(self.oracle.entries)
        self._write(chat, user, "POST", "/messages", {"text": text}, text)
        return text

    def send_automatic(self, chat: str, user: str) -> str:
        text = "automatic %d" % len(self.oracle.entries)
        self._write(chat, user, "POST", "/messages", {"text": text, "automatic": True}, text)
        return text

    def send_refused(self, chat: str, user: str) -> str | None:
        """The other side blocks her for this message."""
        if chat in self.groups:
            return None
        author, other = self.people[user], self.people[self.address(chat, user)]
        text = "refused %d" % len(self.oracle.entries)
        other.ok("PUT", "/blocks/" + user)
        id_ = author.send(other, text)
        eventually(lambda: author.history(other)[-1].get("target") == id_)
        other.ok("DELETE", "/blocks/" + user)
        self.oracle.add(chat, Entry(user, text, id_, is_refused=True))
        return text

    def edit(self, chat: str, user: str) -> str | None:
        if (place := self._own(chat, user)) is None:
            return None
        text = "text %d, as of %d" % (place, len(self.oracle.entries))
        self._write(chat, user, "PUT", "/messages/" + self.oracle.entries[place].id, {"text": text})
        self.oracle.change(place, text)
        return text

    def delete(self, chat: str, user: str) -> int | None:
        if (place := self._own(chat, user)) is not None:
            self._write(chat, user, "DELETE", "/messages/" + self.oracle.entries[place].id)
            self.oracle.change(place, None)
        return place

    def react(self, chat: str, user: str) -> int | None:
        if (place := self._recent(self.oracle.messages(chat, user))) is not None:
            self._write(chat, user, "PUT", "/messages/%s/reactions" % self.oracle.entries[place].id,
                        {"reactions": ["👍"]})
        return place

    def mark(self, chat: str, user: str) -> int | None:
        """Any entry, also one that is no message."""
        places = self.oracle.kept(chat, user)[-6:]
        if not places:
            return None
        place = self.random.choice(places)
        self._write(chat, user, "PUT", "/read", {"id": self.oracle.entries[place].id})
        self.oracle.mark(chat, user, place)
        return place

    def purge(self, chat: str, user: str) -> str:
        """Her side of a direct chat, all that she has written in a group, or the whole group."""
        if chat not in self.groups:
            self.server.ctl("mam", "purge", user, "0", "--with", self.address(chat, user))
            self.oracle.purge(chat, [user])
            return "her side"
        author = self.random.choice([user, user, None])
        self.server.ctl("mam", "purge", chat, "0", *(["--with", author] if author else []))
        self.oracle.purge(chat, list(self.people), author)
        return author or "all"

    def change_member(self, chat: str, user: str) -> str | None:
        if chat not in self.groups or user == self.owner:
            return None
        role = "none" if user in self.oracle.chats[chat].positions else "member"
        self.server.command("muc-light affiliation", room=chat, jid=user, affiliation=role)
        (self.oracle.leave if role == "none" else self.oracle.join)(chat, user)
        return role
