"""Steps that reload, stop and start plugins on all servers, while devices stay connected."""

from .deployment import ctl, plugins_of, request
from .failure import Failure
from .model import Model, need
from .story import BaseStory, overlapping, settling

# The model knows what the server does without these.
STOPPABLE = ["mam", "inbox", "push", "fast", "auth-token", "api-token", "certificates", "invite"]
# These have all their state in storage.
RESTARTABLE = ["mam", "inbox", "push", "offline", "blocking", "muc-light", "events", "groups"]
WITH_SESSIONS = ["sm", "roster", "presence", "carbons", "caps", "csi", "muc", "pubsub"]
RELOADABLE = RESTARTABLE + ["mam", "message", "stanza-id", "fast", "auth-token", "api-token", "certificates",
                            "invite", "private", "vcard", "search", "markers", "antispam", "firewall", "amp",
                            "last"]


class PluginModel(Model):
    def _note(self, account, peer, what, message=None):
        """A replay of the journal may still bring the inbox what it has missed."""
        if "inbox" in self.stopped:
            what, message = "maybe " + what.removeprefix("maybe "), None
        super()._note(account, peer, what, message)

    def _without_stopped_plugins(self, m):
        if "mam" in self.stopped:
            m.is_archived = False
            m.devices.clear()
        if "push" in self.stopped:
            m.pushes.clear()
        return m

    def chat(self, device, to, wait=None):
        return self._without_stopped_plugins(super().chat(device, to, wait))

    def say(self, device, room, wait=None):
        return self._without_stopped_plugins(super().say(device, room, wait))

    def reload_plugin(self, name):
        self._need_plugin(name)
        if name == "push":
            self._push_service_reconnects()

    restart_plugin = reload_plugin

    def stop_plugin(self, name, how="command"):
        self.restart_plugin(name)
        self.stopped.add(name)
        if how == "restart":
            self.restart()

    def start_plugin(self, name, how="command"):
        need(name in self.stopped and self.database_up)
        self.stopped.remove(name)


class PluginSteps(BaseStory):
    def __init__(self, *args):
        super().__init__(*args)
        self.settings = dict(plugins_of(self.deployment.nodes()[0]))
        self.started_by_command = set()

    def _on_all_servers(self, command, **args):
        for server in self.deployment.nodes():
            ctl(server, command, **args)

    def _end_outages(self):
        super()._end_outages()
        for name in sorted(self.model.stopped):
            self.start_plugin(name)

    @overlapping
    def reload_plugin(self, name):
        self._on_all_servers("plugin reload", name=name)

    @settling
    def restart_plugin(self, name):
        self._on_all_servers("plugin stop", name=name)
        self._on_all_servers("plugin start", name=name)

    @settling
    def stop_plugin(self, name, how="command"):
        """The plugin leaves the configuration. how: "command", "reload" or "restart" makes that effective."""
        if how == "reload" and name in self.started_by_command:
            how = "command"            # a reload leaves such a plugin running
        for server in self.deployment.nodes():
            del plugins_of(server)[name]
            server.write_config()
        if how == "command":
            self._on_all_servers("plugin stop", name=name)
        elif how == "reload":
            self._on_all_servers("reload")
        else:
            self._restart(None)

    @settling
    def start_plugin(self, name, how="command"):
        for server in self.deployment.nodes():
            plugins_of(server)[name] = self.settings[name]
            server.write_config()
            # The command takes the settings that the server has read last, which may lack the plugin.
            answer = request(server, "plugin start", name=name) if how == "command" else {}
            if how == "reload" or "no host type names" in answer.get("error", ""):
                ctl(server, "reload")
            elif not answer["ok"]:
                raise Failure("command", "plugin start %s: %s" % (name, answer["error"]))
            else:
                self.started_by_command.add(name)
        self._sync_all()
