"""The model and the story with all groups of steps: for one server, federation and regions."""

from mk.client import TIMEOUT

from .backup import BackupModel, BackupSteps
from .deployment import OneServer
from .erasure import ErasureModel, ErasureSteps
from .federation import TwoServers
from .invitations import InvitationModel, InvitationSteps
from .machine import MachineModel, MachineSteps
from .plugins import PluginModel, PluginSteps
from .profiles import ProfileModel, ProfileSteps
from .regions import ThreeRegions

PLUGINS = {
    "http-api": {"accounts": True},
    "invite": {"page": "https://@HOST@/invite/"},
    "mam": {"search": True},
    "register": {"without_tls": True},
}


class FullModel(BackupModel, MachineModel, InvitationModel, ProfileModel, ErasureModel, PluginModel):
    pass


class Story(BackupSteps, MachineSteps, InvitationSteps, ProfileSteps, ErasureSteps, PluginSteps):
    """database: sqlite or pgsql. plugins: see OneServer. patience: the deadline of checks, in seconds.
    federated: each domain has a server of its own. regions: three regions; "home", clients connect to
    their own, or "carried", laptops connect to another one. mongooseim: `compatibility: mongooseim`.
    short_writes, delay: see MachineSteps."""

    def __init__(self, database="sqlite", plugins=None, patience=TIMEOUT, federated=False, regions=None,
                 mongooseim=False, short_writes=False, delay=0):
        plugins = {**PLUGINS, **(plugins or {})}
        if regions:
            deployment = ThreeRegions(plugins, regions == "carried")
        else:
            deployment = (TwoServers if federated else OneServer)(database, plugins)
        for server in deployment.nodes() if mongooseim else ():
            server.config["host_types"]["people"]["compatibility"] = "mongooseim"
        self.short_writes, self.delay = short_writes, delay
        super().__init__(FullModel(database, federated, regions, mongooseim), deployment, patience)
