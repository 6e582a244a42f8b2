"""One server with the settings that `meerkatctl setup --kind` adds to the shipped configuration."""

import contextlib
import glob
import pathlib

import yaml

from mk.installed import Installed
from mk.server import DOMAIN

from .credential_kinds import KINDS
from .deployment import PLUGINS, OneServer, plugins_of
from .plugins import RELOADABLE, RESTARTABLE, STOPPABLE, WITH_SESSIONS

# Steps use these plugins, so a kind that lacks one gets it.
NEEDED = {*PLUGINS, *RELOADABLE, *RESTARTABLE, *STOPPABLE, *WITH_SESSIONS, "events", "groups", "search",
          *(kind.plugin for kind in KINDS.values())}
# The model has a temporary room, which users of two domains enter, and a listener of its own for uploads.
# Its users create their groups.
OVERRIDES = {"muc": {"is_persistent": False, "is_public": True}, "upload": {"url": "https://@HOST@:5281"},
             "muc-light": {"self_service": True}}


def kind_of(seed):
    return {13: "family", 16: "company", 17: "app"}.get(seed % 20)


def plugins_after_setup(kind):
    """{name: settings}. `setup` tries the usual ports, so this needs the network of a simulation."""
    found = {}
    with contextlib.closing(Installed(DOMAIN)) as site:
        site.setup(DOMAIN, "--kind", kind, "--resolver", "127.0.0.1")
        for path in site.path("meerkat.yml"), *sorted(glob.glob(site.path("conf.d", "*.yml"))):
            for host_type in yaml.safe_load(pathlib.Path(path).read_text()).get("host_types", {}).values():
                for name, settings in host_type["plugins"].items():
                    found.setdefault(name, {}).update(settings or {})
    return found


class ServerOfKind(OneServer):
    """Its listeners, domains and storage remain those of the model."""

    def __init__(self, kind, storage, plugins):
        super().__init__(storage, plugins)
        server, = self.nodes()
        chosen, real = plugins_of(server), plugins_after_setup(kind)
        for name in set(chosen) - NEEDED - set(plugins):
            del chosen[name]
        for name, settings in real.items():
            chosen[name] = {**settings, **{**PLUGINS, **plugins}.get(name, {}), **OVERRIDES.get(name, {})}
