"""What a person does and sees in Gajim. Windows and actions are used where they have logic of their own."""

import datetime
import pathlib
import sys
import time

from agent import GLib, Gtk, click, digests, labels, widgets
from gajim.common import app, ged
from nbxmpp.protocol import JID

A = "home"


def listen():
    app.invited = []
    GLib.idle_add(setattr, sys, "excepthook", sys.__excepthook__)  # to the log, instead of a dialog
    for event, way in ("stanza-received", "IN"), ("stanza-sent", "OUT"):
        app.ged.register_event_handler(
            event,
            ged.PRECORE,
            lambda e, way=way: print(
                "XMPP %s [%s]\n%s\n" % (way, time.strftime("%T"), e.stanza), file=sys.stderr
            ),
        )
    app.ged.register_event_handler("muc-invitation", ged.PRECORE, lambda e: app.invited.append(str(e.muc)))


def J(jid):
    return JID.from_string(jid)


def is_room(jid):
    return "@conference." in jid


def module(name):
    return app.get_client(A).get_module(name)


def contact(jid):
    return module("Contacts").get_contact(J(jid), groupchat=is_room(jid))


def box():
    return app.window.get_chat_stack().get_message_action_box()


def window(name, **arguments):
    from gajim.gtk.util.window import open_window

    return open_window(name, **arguments)


def close_dialogs():
    for w in Gtk.Window.list_toplevels():
        if w is not app.window and w.get_mapped():
            w.close()


def login(jid, password):
    app.app.create_account(A, J(jid), password, None, None)
    app.settings.set_account_setting(A, "autoconnect", True)
    app.app.enable_account(A)


def online():
    return app.get_client(A).state.is_available


def quit():
    GLib.idle_add(app.window.quit)


def asks_password():
    return any("password" in t.lower() for t in labels())


def enter_password(password):
    from gajim.common import passwords

    close_dialogs()
    passwords.save_password(A, password)
    app.get_client(A).connect()


def change_password(password):
    w = window("ChangePassword", account=A)
    w.get_page("password").get_password = lambda: password
    w._on_apply()


# ---- contacts


def contacts():
    return [str(jid) for jid, _ in module("Roster").iter()]


def sees(jid):
    return contact(jid).is_available


def name(jid):
    return contact(jid).name


def add(jid):
    module("Presence").subscribe(J(jid), auto_auth=True)


def rename(jid, text):
    module("Roster").change_name(J(jid), text)


def block(jid):
    module("Blocking").block([J(jid)], None)


def unblock(jid):
    module("Blocking").unblock([J(jid)])


def blocked(jid):
    return contact(jid).is_blocked


def avatar(jid):
    sha = contact(jid).avatar_sha
    return sha if sha and app.app.avatar_storage.get_avatar_path(sha) else None


def profile(nick, picture):
    """false until the window has loaded"""
    from nbxmpp.modules.user_avatar import Avatar

    w = window("ProfileWindow", account=A)
    if w._ui.profile_stack.get_visible_child_name() != "profile":
        return False
    w._ui.edit_button.emit("clicked")
    if nick:
        w._ui.nickname_entry.set_text(nick)
    if picture:
        data = open(picture, "rb").read()
        app.app.avatar_storage.save_avatar(data)
        w._new_avatar = Avatar()
        w._new_avatar.add_image_source(data, "image/png", 200, 200)
    w._ui.save_button.emit("clicked")
    return True


# ---- messages


def show(jid):
    if app.window.get_control().is_loaded(A, J(jid)) and box().get_mapped():
        return
    if app.window.chat_exists(A, J(jid)):
        app.window.select_chat(A, J(jid))
    else:
        app.window.add_chat(A, J(jid), "chat", select=True)


def say(jid, text, encrypted=True):
    """false if the text stays in the input field"""
    show(jid)
    if not app.window.get_control().is_loaded(A, J(jid)):
        return False
    contact(jid).settings.set("encryption", "OMEMO" if encrypted else "")
    box().msg_textview.get_buffer().set_text(text)
    app.window.get_action("send-message").activate(None)
    return box().msg_textview.get_buffer().get_char_count() == 0


def correct(jid, old, text):
    show(jid)
    box().toggle_message_correction()
    box().msg_textview.get_buffer().set_text(text)
    app.window.get_action("send-message").activate(None)


def rows(jid):
    tomorrow = datetime.datetime.now(datetime.UTC) + datetime.timedelta(1)
    return app.storage.archive.get_conversation_before_after(A, J(jid), True, tomorrow, 999)[::-1]


def shown(m):
    return (
        "(removed)"
        if m.moderation or getattr(m, "retraction", None)
        else (m.corrections[-1] if m.corrections else m).text
    )


def row(jid, text):
    return [m for m in rows(jid) if shown(m) == text][-1]


def texts(jid):
    return [shown(m) for m in rows(jid)]


def encrypted(jid, text):
    return row(jid, text).encryption is not None


def failed(jid, text):
    return row(jid, text).error is not None


def was_read(jid, text):
    return bool(row(jid, text).markers)


def reactions(jid, text):
    return "".join(r.emojis for r in row(jid, text).reactions)


def unread(jid):
    return app.window.get_chat_unread_count(A, J(jid), include_silent=True) or 0


def read(jid):
    app.window.mark_as_read(A, J(jid))


def send_file(jid, path):
    app.window.show_account_page(A)  # on a busy machine, the progress bar starves Gajim's sockets
    module("HTTPUpload").send_file(contact(jid), pathlib.Path(path))


def files(jid):
    show(jid)
    return digests("~/.local/share/gajim/downloads")


def react(jid, text, emoji):
    m = row(jid, text)
    module("Reactions").send_reaction(contact(jid), m.stanza_id if is_room(jid) else m.id, {emoji})


def moderate(jid, text):
    module("MUC").moderate_message(
        contact(jid).get_disco().moderation_namespace, J(jid), row(jid, text).stanza_id, "Spam"
    )


# ---- groups


def create(title):
    w = window("CreateGroupchatWindow", account=A)
    w._ui.name_entry.set_text(title)
    w._ui.create_button.emit("clicked")


def create_channel(title, room):
    w = window("CreateGroupchatWindow", account=A)
    w._ui.name_entry.set_text(title)
    w._ui.advanced_switch.set_active(True)
    w._ui.address_entry.set_text(room)
    w._ui.public_radio.set_active(True)
    w._ui.create_button.emit("clicked")


def groups():
    return [str(jid) for jid, data in module("MUC")._mucs.items() if data.state.is_joined]


def invitations():
    return app.invited


def invite(room, jid):
    module("MUC").invite(J(room), J(jid))


def join(room):
    app.window.show_add_join_groupchat(A, room)


def remove(room, jid):
    module("MUC").set_affiliation(J(room), {jid: {"affiliation": "none"}})


def destroy(room):
    module("MUC").destroy(J(room), "", "")


def set_nick(room, nick):
    module("MUC").change_nick(J(room), nick)


def nicks(room):
    return module("MUC").get_joined_users(J(room))


def set_subject(room, text):
    module("MUC").set_subject(J(room), text)


def subject(room):
    return contact(room).subject and contact(room).subject.text


def leave(room, button="Leave"):
    app.window._chat_page.remove_chat(A, J(room))
    click(button)


def retitle(room, title):
    """false until the window has loaded"""
    from gajim.gtk.groupchat_manage import GroupchatManage

    window("GroupchatDetails", contact=contact(room), page="manage")
    (page,) = widgets(GroupchatManage)
    if page._room_config_form is None:
        return False
    page._ui.muc_name_entry.set_text(title)
    page._on_manage_save_clicked(None)
    close_dialogs()
    return True


def set_picture(room, path):
    from nbxmpp.modules.vcard_temp import VCard

    card = VCard()
    card.set_avatar(open(path, "rb").read(), "image/png")
    module("VCardTemp").set_vcard(card, jid=J(room))
