"""Plays steps on a real server and on the model, and checks that they agree.

    with Story() as s:
        s.login("ann/phone")
        s.chat("ann/phone", "bob", "ack")
        s.kill()

At the end of the block every device logs in, and all checks run.
"""

import functools
import time

from mk import NS, AuthFailed, StreamClosed, element
from mk.blocking import BLOCKING
from mk.light import LIGHT

from . import checks
from .cast import ACCOUNTS, ADDRESS, DEVICES, LIGHT_ROOMS, PERSISTENT, PUSH_SERVICE, devices_of, owner
from .device import INBOX, PEP_NODE, Device
from .failure import Failure
from .outside import PushService, read_events
from .seen import Seen

MUC = "http://jabber.org/protocol/muc"
PUBSUB = "http://jabber.org/protocol/pubsub"


def _act(story, action, args, kw):
    story.expected = getattr(story.model, action.__name__)(*args, **kw)
    action(story, *args, **kw)


def overlapping(action):
    """A step that runs while earlier messages may still be under way. The method of the same name in
    Model runs first, and its result is in self.expected."""
    @functools.wraps(action)
    def step(self, *args, **kw):
        _act(self, action, args, kw)
        self._after_step()
    return step


def settling(action):
    """A step that changes who may get what. The server settles before and after it, so that the model
    knows on which side of the change each message is."""
    @functools.wraps(action)
    def step(self, *args, **kw):
        self.settle()
        _act(self, action, args, kw)
        self.is_settled = False
        self.settle()
        self._after_step()
    step.settles = True
    return step


class BaseStory:
    """The steps that all deployments have. Story (full_story.py) and ClusterStory add theirs."""

    def __init__(self, model, deployment, patience):
        self.model, self.deployment, self.seen, self.patience = model, deployment, Seen(), patience
        self.devices = {d: Device(d, self.seen) for d in DEVICES}
        self.push_services = [PushService(node, self.seen) for node in self.deployment.nodes()]
        self.in_use = {ADDRESS[name] for name in (*ACCOUNTS, PERSISTENT)}    # only these are fenced
        self.is_settled, self.database_is_cut = True, False

    def __enter__(self):
        try:
            self.deployment.start()
            for name in ACCOUNTS:
                self._register(name)
            self.deployment.add_members()
            self._connect_push_services(None)
        except BaseException:
            self.close()
            raise
        return self

    def __exit__(self, kind, *_):
        try:
            if kind is None:
                self.finish()
        finally:
            self.close()

    def close(self):
        for connection in [*self.devices.values(), *self.push_services]:
            connection.close()
        self.deployment.close()

    def _command(self, command, account, **args):
        return self.deployment.ctl(command, ACCOUNTS[account], jid=ADDRESS[account], **args)

    def _register(self, account):
        self._command("account register", account, password=self.model.accounts[account].password)

    def _connect_push_services(self, domain):
        for service in self.push_services:
            if service.node in self.deployment.nodes(domain):
                service.connect()

    # ---- settling and checking ----------------------------------------------

    def connected(self):
        return [d for d in self.devices.values() if d.client]

    def _fence_everything(self):
        """Each round covers one hop of what is under way, such as account, room, account."""
        for _ in range(3):
            self.deployment.fence_links(self.in_use)
            for service in self.push_services:
                service.fence([a for a in self.deployment.addresses_at(service.node) if a in self.in_use])

    def settle(self):
        if self.is_settled and not self.model.in_flight():
            self.model.settled()
            return
        for device in self.connected():
            device.fence_messages()
        self._fence_everything()
        for device in self.connected():
            device.read_available()
        self.model.settled()
        self.is_settled = True

    def _after_step(self):
        """For subclasses: checks what the step has changed."""

    def _last_checks(self):
        """All accounts exist, and all devices are connected."""
        self.verify(checks.AT_THE_END)

    def _observe(self):
        read_events(self.deployment.sink, self.seen)

    def _try_again(self):
        """Called when a check of progress has failed before its deadline."""
        time.sleep(0.1)

    def _release_held_messages(self):
        """With `compatibility: mongooseim`, messages wait for an inactive client."""
        for device in self.connected():
            if device.is_inactive and self.model.mongooseim:
                device.indicate("active")

    def _acknowledge_everything(self):
        self._release_held_messages()
        for device in self.connected():
            device.catch_up()
            device.catch_up()        # the server has read the first one's acknowledgement

    def verify(self, progress):
        deadline = time.monotonic() + self.patience
        self._release_held_messages()
        self.model.expect_kept_errors()
        while True:
            self._fence_everything()
            for device in self.connected():
                device.catch_up()
            self._observe()
            behind = next((f for check in progress for f in check(self)), None)
            for check in checks.SAFETY:
                for failure in check(self):
                    raise failure
            if behind is None:
                return
            if time.monotonic() > deadline:
                raise behind
            self._try_again()

    def wait_for(self, check):
        """Until check() yields no Failure. Unlike verify(), this makes no device read or acknowledge."""
        deadline = time.monotonic() + self.patience
        while failure := next(check(), None):
            if time.monotonic() > deadline:
                raise failure
            time.sleep(0.2)

    @settling
    def check(self):
        self.verify(checks.PROGRESS)

    def _end_outages(self):
        if not self.model.database_up:
            self.database_back()

    def finish(self):
        model = self.model
        self._end_outages()
        for name, account in model.accounts.items():
            if account.suspended:
                self.unsuspend(name)
            if not account.exists:
                self.register(name)
        for name in DEVICES:
            if name not in model.sessions:
                self.login(name, model.protocol.get(name, "bind2"))
            elif not model.is_connected(name):
                self.resume(name)
            if not model.sessions[name].status:
                self.presence(name, "back")
            if PERSISTENT not in self.devices[name].synced and not model.blocks(owner(name), PERSISTENT):
                self.devices[name].read_archive(PERSISTENT)
        self.check()
        self._last_checks()

    # ---- sessions -----------------------------------------------------------

    def _sync(self, name):
        """Pages through the archives that the device has not followed."""
        device, me = self.devices[name], owner(name)
        if not self.model.sessions[name].status or "mam" in self.model.stopped:
            return
        for archive in [me] * (me not in self.model.never_page) + self.model.readable_rooms(name):
            if archive not in device.synced:
                device.read_archive(archive)

    def _sync_all(self):
        for device in self.connected():
            self._sync(device.name)

    def _stop_following(self, account, room):
        for name in devices_of(account):
            self.devices[name].synced.discard(room)

    @overlapping
    def login(self, name, protocol="legacy", sm=True):
        """If the database is away, the device tries all the same, and the database then comes back."""
        self._log_in(name, protocol, sm)

    def _log_in(self, name, protocol, sm):
        device, node, is_in = self.devices[name], self.deployment.node_for(name), False
        device.password = self.model.accounts[device.account].password
        device.uses_tls |= self.model.mongooseim and protocol == "bind2"     # SASL2 needs TLS then
        if self.database_is_cut:
            try:
                device.login(node, protocol, sm)
                device.send_presence("online")
                is_in = True
            except (AuthFailed, StreamClosed):
                device.close()
            self._restore_database()
        if not is_in:
            device.login(node, protocol, sm)
        device.fetch_lists()
        if not is_in:
            device.send_presence("online")
        self._sync(name)
        self.is_settled = False

    @settling
    def logout(self, name):
        self.devices[name].logout()
        self.devices[name].close()

    @overlapping
    def lose_connection(self, name, silently=False):
        self.devices[name].lose_connection(silently)
        self.is_settled = False

    @overlapping
    def resume(self, name):
        self.devices[name].password = self.model.accounts[owner(name)].password
        self.devices[name].resume(self.deployment.node_for(name))
        self._sync(name)
        self.is_settled = False

    @overlapping
    def csi(self, name, state):
        self.devices[name].indicate(state)

    @settling
    def presence(self, name, status):
        """None: unavailable."""
        device = self.devices[name]
        if not self.expected:
            device.presence.clear()
        device.send_presence(status)
        self._sync(name)

    @settling
    def enable_push(self, name):
        self.devices[name].result("set", element("enable", "urn:xmpp:push:0", jid=PUSH_SERVICE, node=name))

    # ---- messages -----------------------------------------------------------

    def _send(self, name, to, type_, wait, more=""):
        """wait: None leaves the message in flight, "ack" waits for the server's acknowledgement only,
        "settle" until the message has been delivered."""
        self.devices[name].message(to, type_, self.expected.text, more)
        if wait == "ack":
            self.devices[name].wait_for_acks()
        elif wait == "settle":
            self.settle()

    @overlapping
    def chat(self, name, to, wait=None):
        """to: an account, or a device, whose last full address is used."""
        address = self.devices[to].jid if to in self.devices else None
        self._send(name, address or ADDRESS[owner(to)], "chat", wait)

    @overlapping
    def say(self, name, room, wait=None):
        self._send(name, ADDRESS[room], "groupchat", wait)

    @overlapping
    def whisper(self, name, room, to, wait=None):
        self._send(name, "%s/%s" % (ADDRESS[room], to), "chat", wait, "<x xmlns='%s#user'/>" % MUC)

    @settling
    def read(self, name, peer, how):
        """how: "reset" asks the inbox, "marker" sends a chat marker (XEP-0333)."""
        device = self.devices[name]
        if how == "reset":
            device.iq("set", element("reset", INBOX + "#conversation", jid=ADDRESS[peer]))
        else:
            marker = element("displayed", "urn:xmpp:chat-markers:0", id=self.expected.text)
            device.send(element("message", None, marker, type_="chat", to=ADDRESS[peer]))
            device.wait_for_acks()
            device.fence([ADDRESS[peer]])

    @settling
    def publish(self, name):
        item = element("item", None, element("mood", PEP_NODE, self.expected), id="current")
        publish = element("publish", None, item, node=PEP_NODE)
        self.devices[name].result("set", element("pubsub", PUBSUB, publish))

    # ---- rooms --------------------------------------------------------------

    def _is_new_room(self, device, room):
        return self.model.occupants(room) == {device.name}

    @settling
    def join(self, name, room):
        device = self.devices[name]
        device.catch_up()
        self.in_use.add(ADDRESS[room])
        device.created.discard(room)
        device.removed_from.discard(room)
        device.occupants[room].clear()
        device.send(element("presence", None, "<x xmlns='%s'><history maxstanzas='0'/></x>" % MUC,
                            to="%s/%s" % (ADDRESS[room], device.account)))
        if room == PERSISTENT and "mam" not in self.model.stopped:
            device.read_archive(room)
        elif room != PERSISTENT and self._is_new_room(device, room):
            device.result("set", "<query xmlns='%s#owner'><x xmlns='jabber:x:data' type='submit'/></query>"
                          % MUC, ADDRESS[room])
        device.fence([ADDRESS[room]])

    @settling
    def leave(self, name, room):
        device, me = self.devices[name], owner(name)
        if room in LIGHT_ROOMS:
            device.result("set", element("query", LIGHT + "#affiliations", element(
                "user", None, ADDRESS[me], affiliation="none")), ADDRESS[room])
            self._stop_following(me, room)
        else:
            device.send(element("presence", type_="unavailable", to="%s/%s" % (ADDRESS[room], me)))
            device.fence([ADDRESS[room]])
            device.synced.discard(room)

    @settling
    def add_members(self, name, room, *others):
        self.in_use.add(ADDRESS[room])
        users = "".join(element("user", None, ADDRESS[a], affiliation="member") for a in others)
        if self.expected:
            query = element("query", LIGHT + "#create", element("occupants", None, users))
        else:
            query = element("query", LIGHT + "#affiliations", users)
        self.devices[name].result("set", query, ADDRESS[room])
        self._sync_all()

    # ---- contacts -----------------------------------------------------------

    def _check_block_list(self, name):
        """As pushes have changed it, and as the server returns it."""
        device = self.devices[name]
        for update in functools.partial(device.fence, [ADDRESS[device.account]]), device.fetch_block_list:
            update()
            for failure in checks.block_list(self, device):
                raise failure

    @settling
    def block(self, name, other):
        """A block also stops messages that are held for an inactive client, so those are read first."""
        for device in self.connected() if self.model.mongooseim else ():
            if device.is_inactive and device.account == owner(name):
                device.catch_up()
        self.devices[name].result("set", element("block", BLOCKING, element("item", jid=ADDRESS[other])))
        self._check_block_list(name)
        if other not in ACCOUNTS:
            self._stop_following(owner(name), other)

    @settling
    def unblock(self, name, other):
        self.devices[name].result("set", element("unblock", BLOCKING, element("item", jid=ADDRESS[other])))
        self._check_block_list(name)
        self._sync_all()

    def _subscription(self, name, other, type_):
        self.devices[name].send(element("presence", type_=type_, to=ADDRESS[other]))
        self.devices[name].fence([ADDRESS[other]])

    @settling
    def subscribe(self, name, other):
        self._subscription(name, other, "subscribe")

    @settling
    def approve(self, name, other):
        self._subscription(name, other, "subscribed")

    @settling
    def befriend(self, name, other):
        for a, b in ((name, other), (other, name)):
            self._subscription(a, owner(b), "subscribe")
            self._subscription(b, owner(a), "subscribed")

    @settling
    def cancel(self, name, other, how):
        if how == "remove":
            self.devices[name].result("set", element("query", NS.ROSTER, element(
                "item", jid=ADDRESS[other], subscription="remove")))
        else:
            self._subscription(name, other, how)

    # ---- the operator -------------------------------------------------------

    def _sessions_ended(self, names):
        for device in (self.devices[n] for n in names):
            if device.client:
                device.read_to_end()
            device.close()
        self.is_settled = False

    def _shut_out(self, command, account):
        self._command(command, account)
        self._sessions_ended(devices_of(account))
        name = devices_of(account)[0]
        device = Device(name, self.seen)
        device.password = self.model.accounts[account].password
        if not device.is_refused(self.deployment.node_for(name)):
            raise Failure("let in", "%s can log in after %s" % (name, command))

    @overlapping
    def suspend(self, account):
        self._shut_out("account suspend", account)

    @overlapping
    def unsuspend(self, account):
        self._command("account resume", account)

    @overlapping
    def remove(self, account):
        self._shut_out("account unregister", account)
        self.settle()
        self.seen.forget(account)
        self.devices.update({name: Device(name, self.seen) for name in devices_of(account)})

    @settling
    def register(self, account):
        self._register(account)

    @overlapping
    def reload(self, domain=None):
        """domain, here and below: whose server does it. None: all servers."""
        self.deployment.reload(domain)

    @overlapping
    def upgrade(self, domain=None):
        """Devices keep their connections. Components connect again, as the manual says."""
        self.deployment.upgrade(domain)
        self._connect_push_services(domain)

    def _started_again(self, domain):
        nodes = self.deployment.nodes(domain)
        self._sessions_ended([d for d in DEVICES if self.deployment.node_for(d) in nodes])
        self._connect_push_services(domain)

    @settling
    def restart(self, domain=None):
        self._restart(domain)

    def _restart(self, domain):
        self._acknowledge_everything()
        self.deployment.restart(domain)
        self._started_again(domain)

    @overlapping
    def kill(self):
        """All servers. If the database is away, it comes back before the new start."""
        self.deployment.kill()
        self.deployment.start_after_kill()
        self.database_is_cut = False
        self._started_again(None)

    @overlapping
    def database_away(self):
        self.deployment.database_away()
        self.database_is_cut = True

    @overlapping
    def database_back(self):
        self._restore_database()

    def _restore_database(self):
        self.deployment.database_back()
        self.database_is_cut = False
