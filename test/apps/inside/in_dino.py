"""What a person does and sees in Dino: by its widgets, the functions of libdino, and its database."""

import contextlib
import ctypes
import os
import sqlite3

import gi
from agent import GLib, Gtk, digests, labels, serve, widgets

gi.require_version("Adw", "1")
from gi.repository import Adw, Gio  # noqa: E402

lib, P = ctypes.CDLL(None), ctypes.c_void_p
app = Gio.Application.get_default()
OMEMO, READ, WONTSEND, ERROR = 2, 2, 5, 8
NO_CALLBACK = None, None


def c(function, *arguments, to=P):
    f = getattr(lib, function)
    f.restype = to
    result = f(*(a.encode() if isinstance(a, str) else P(a) if isinstance(a, int) else a for a in arguments))
    return result.decode() if isinstance(result, bytes) else result


def interactor():
    return c("dino_application_get_stream_interactor", c("g_application_get_default"))


def account():
    return c("gee_list_get", c("dino_stream_interactor_get_accounts", interactor()), 0)


def me():
    return sql("select bare_jid from account")[0][0]


def J(jid):
    return c("xmpp_jid_new", jid, None)


def is_room(jid):
    return "@conference." in jid


def size(items):
    return c("gee_collection_get_size", items, to=ctypes.c_int) if items else 0


def conversation(jid):
    return do(
        "conversation_manager.create_conversation",
        J(jid),
        account(),
        ctypes.byref(ctypes.c_int(is_room(jid))),
    )


def number(jid):
    return c("dino_entities_conversation_get_id", conversation(jid), to=ctypes.c_int)


def module(name):
    return c(
        "dino_stream_interactor_get_module",
        interactor(),
        c("dino_%s_get_type" % name),
        lib.g_object_ref,
        lib.g_object_unref,
        P.in_dll(lib, "dino_%s_IDENTITY" % name),
    )


def do(method, *arguments, to=P):
    return c("dino_" + method.replace(".", "_"), module(method.split(".")[0]), *arguments, to=to)


def sql(query, *values):
    """through the app's own copy of SQLite"""
    with contextlib.closing(sqlite3.connect(os.path.expanduser("~/.local/share/dino/dino.db"))) as db:
        return db.execute(query, values).fetchall()


def listen():
    global invited, on_invitation
    invited = []
    on_invitation = ctypes.CFUNCTYPE(None, P, P, P)(
        lambda _, __, room: invited.append(c("xmpp_jid_to_string", room, to=ctypes.c_char_p))
    )
    c("g_signal_connect_data", module("muc_manager"), "invite-received", on_invitation, None, None, 0)
    serve(__name__)


def close_dialogs():
    for w in Gtk.Window.list_toplevels():
        if w.__gtype__.name != "DinoUiMainWindow" and w.get_mapped():
            w.close()


def login(jid, password):
    new = c("dino_entities_account_new", J(jid), password)
    c("dino_entities_account_set_enabled", new, 1)
    c("dino_entities_account_persist", new, c("dino_application_get_db", c("g_application_get_default")))
    c("dino_stream_interactor_connect_account", interactor(), new)


def online():
    return bool(c("dino_stream_interactor_get_stream", interactor(), account()))


def quit():
    GLib.idle_add(app.quit)


def asks_password():
    app.activate_action("preferences-account", GLib.Variant("i", 1))
    seen = labels()
    close_dialogs()
    return "Wrong password" in seen


def enter_password(password):
    """takes effect at the next start"""
    c("dino_entities_account_set_password", account(), password)


def change_password(password):
    do("register.change_password", account(), password, *NO_CALLBACK)
    enter_password(password)


# ---- contacts


def contacts():
    return [jid for (jid,) in sql("select jid from roster")]


def sees(jid):
    return size(do("presence_manager.get_full_jids", J(jid), account())) > 0


def name(jid):
    return c("dino_get_conversation_display_name", interactor(), conversation(jid), None, to=ctypes.c_char_p)


def asked_by(jid):
    return do("presence_manager.exists_subscription_request", account(), J(jid), to=ctypes.c_bool)


def accept(jid):
    app.activate_action("accept-subscription", GLib.Variant("i", number(jid)))


def rename(jid, text):
    do("roster_manager.set_jid_handle", account(), J(jid), text)


def block(jid):
    do("blocking_manager.block", account(), J(jid))


def unblock(jid):
    do("blocking_manager.unblock", account(), J(jid))


def blocked(jid):
    return do("blocking_manager.is_blocked", account(), J(jid), to=ctypes.c_bool)


def set_avatar(path):
    do("avatar_manager.publish", account(), path)


def avatar(jid):
    conversation(jid)
    file = do("avatar_manager.get_avatar_file", account(), J(jid))
    return file and c("g_file_get_basename", file, to=ctypes.c_char_p)


# ---- messages


def show(jid):
    do("conversation_manager.start_conversation", conversation(jid))
    app.activate_action("open-conversation", GLib.Variant("i", number(jid)))


def look_away(jid):
    do("chat_interaction.on_window_focus_out", conversation(jid))


def say(jid, text, encrypted=True):
    """false if the text stays in the input field"""
    c("dino_entities_conversation_set_encryption", conversation(jid), OMEMO if encrypted else 0)
    show(jid)
    field = widgets("DinoUiChatTextView")[-1]
    buffer = widgets(Gtk.TextView, field)[0].get_buffer()
    buffer.set_text(text)
    field.emit("send-text")
    return buffer.get_char_count() == 0


def rows(jid):
    return sql(
        "select body, i.id, m.id, encryption, marked from content_item i join message m on m.id = foreign_id "
        "where content_type = 1 and not hide and conversation_id = ? order by i.time, i.id",
        number(jid),
    )


def row(jid, text):
    return [r for r in rows(jid) if r[0] == text][-1]


def texts(jid):
    return [r[0] for r in rows(jid)]


def encrypted(jid, text):
    return row(jid, text)[3] == OMEMO


def failed(jid, text):
    return row(jid, text)[4] in (WONTSEND, ERROR)


def was_read(jid, text):
    return row(jid, text)[4] == READ


def reactions(jid, text):
    return "".join(
        e for (e,) in sql("select emojis from reaction where content_item_id = ?", row(jid, text)[1])
    )


def unread(jid):
    return do("chat_interaction.get_num_unread", conversation(jid), to=ctypes.c_int)


def send_file(jid, path):
    do("file_manager.send_file", c("g_file_new_for_path", path), conversation(jid), *NO_CALLBACK)


def files(jid):
    return digests("~/.local/share/dino/files")


def download(jid, name):
    """a file of 5 MB or more waits for this click"""
    (id_,) = sql("select id from file_transfer where file_name = ? and size > 0", name)[0]
    do(
        "file_manager.download_file",
        do("file_transfer_storage.get_file_by_id", id_, conversation(jid)),
        *NO_CALLBACK,
    )
    return True


def read(jid):
    show(jid)
    do("chat_interaction.on_window_focus_in", conversation(jid))
    look_away(jid)


def correct(jid, old, text):
    message = do("message_storage.get_message_by_id", row(jid, old)[2], conversation(jid))
    c(
        "dino_send_message",
        conversation(jid),
        text,
        0,
        message,
        c("gee_array_list_new", c("g_object_get_type"), *[None] * 5),
    )


def react(jid, text, emoji):
    do(
        "reactions.add_reaction",
        conversation(jid),
        do("content_item_store.get_item_by_id", conversation(jid), row(jid, text)[1]),
        emoji,
    )


# ---- groups


def invitations():
    return invited


def invite(room, jid):
    do("muc_manager.invite", account(), J(room), J(jid))


def join(room):
    do("muc_manager.join", account(), J(room), me().split("@")[0], None, 0, None, *NO_CALLBACK)


def leave(room):
    do("conversation_manager.close_conversation", conversation(room))


def set_nick(room, nick):
    do("muc_manager.change_nick", conversation(room), nick, *NO_CALLBACK)


def subject(room):
    return do("muc_manager.get_groupchat_subject", J(room), account(), to=ctypes.c_char_p)


def is_private(room):
    return do("muc_manager.is_private_room", account(), J(room), to=ctypes.c_bool)


def details(room):
    app.activate_action("open-conversation-details", GLib.Variant("(is)", (number(room), "about")))


def groups():
    return [
        jid
        for (jid,) in sql(
            "select bare_jid from conversation join jid on jid.id = jid_id where type = 1 and active"
        )
        if do("muc_manager.is_joined", J(jid), account(), to=ctypes.c_bool)
    ]


def setting(title, value):
    """in the window of details(); close_dialogs() saves. A choice is named by a word of it."""
    (line,) = [w for w in widgets(Adw.PreferencesRow) if w.get_title() == title]
    if isinstance(value, bool):
        widgets(Gtk.Switch, line)[0].set_active(value)
    elif isinstance(line, Adw.ComboRow):
        line.set_selected([value in s.get_string().lower() for s in line.get_model()].index(True))
    else:
        line.set_text(value)
    return True


# ---- calls


def call(jid):
    show(jid)
    do("calls.initiate_call", conversation(jid), 0, *NO_CALLBACK)


def last_call():
    return sql("select id from call order by id")[-1][0]


def call_state(jid):
    state = c(
        "dino_entities_call_get_state",
        do("call_store.get_call_by_id", last_call(), conversation(jid)),
        to=ctypes.c_int,
    )
    return "ringing establishing talking elsewhere ended declined missed failed".split()[state]


def pick_up(jid):
    app.activate_action("accept-call", GLib.Variant("(ii)", (number(jid), last_call())))
