"""What a person sees of her chats, by the rules in docs/develop/chat.md."""

from dataclasses import dataclass, field


@dataclass
class Entry:
    """A message if it has a text. Otherwise a notice, edit, reaction, read mark or deletion."""
    author: str | None
    text: str | None = None
    id: str = ""
    is_automatic: bool = False
    is_refused: bool = False


@dataclass
class Chat:
    """A group, or the two sides of a direct chat. Places are indexes of the oracle's entries."""
    places: list[int] = field(default_factory=list)
    positions: dict[str, int] = field(default_factory=dict)     # of its present members


class Oracle:
    def __init__(self) -> None:
        self.entries: list[Entry] = []
        self.chats: dict[str, Chat] = {}
        self.purged: set[tuple[str, int]] = set()       # whose archive has lost which place

    def add(self, chat: str, entry: Entry) -> int:
        place = len(self.entries)
        self.entries.append(entry)
        self.chats.setdefault(chat, Chat()).places.append(place)
        if entry.is_refused:
            self.purged |= {(user, place) for user in self.chats[chat].positions if user != entry.author}
        elif entry.author and entry.text is not None and not entry.is_automatic:
            self.mark(chat, entry.author, place)
        return place

    def join(self, chat: str, user: str) -> None:
        self.chats.setdefault(chat, Chat()).positions[user] = len(self.entries) - 1

    def leave(self, chat: str, user: str) -> None:
        del self.chats[chat].positions[user]

    def mark(self, chat: str, user: str, place: int) -> None:
        positions = self.chats[chat].positions
        positions[user] = max(positions[user], place)

    def change(self, place: int, text: str | None) -> None:
        """An edit or, with None, a deletion."""
        self.entries[place].text = text

    def purge(self, chat: str, users: list[str], author: str | None = None) -> None:
        self.purged |= {(user, place) for user in users for place in self.chats[chat].places
                        if author in (None, self.entries[place].author)}

    def kept(self, chat: str, user: str) -> list[int]:
        return [place for place in self.chats[chat].places if (user, place) not in self.purged]

    def messages(self, chat: str, user: str) -> list[int]:
        return [place for place in self.kept(chat, user) if self.entries[place].text is not None
                and not self.entries[place].is_refused]

    def unread(self, chat: str, user: str) -> int:
        return sum(place > self.chats[chat].positions[user] and self.entries[place].author != user
                   for place in self.messages(chat, user))

    def list_of(self, user: str) -> list[tuple[str, int, str | None, str]]:
        """Her chats that have a message, the newest first: name, unread, and text and id of the last."""
        lasts = sorted(((self.messages(name, user)[-1], name) for name, chat in self.chats.items()
                        if user in chat.positions and self.messages(name, user)), reverse=True)
        return [(name, self.unread(name, user), self.entries[last].text, self.entries[last].id)
                for last, name in lasts]

    def total(self, user: str) -> int:
        return sum(unread for _, unread, _, _ in self.list_of(user))
