"""The model and the story with all groups of steps: for one server, federation and regions."""

from mk.client import TIMEOUT
from support.bucket import Bucket

from . import tight as tight_limits
from .aging import RETENTION_DAYS
from .backup import BackupSteps
from .deployment import OneServer, set_workers
from .erasure import ErasureModel, ErasureSteps
from .federation import TwoServers
from .files import KEEP_DAYS
from .history import HistoryModel, HistorySteps
from .invitations import InvitationModel, InvitationSteps
from .kinds import ServerOfKind
from .machine import MachineModel, MachineSteps
from .plugins import PluginModel, PluginSteps
from .profiles import ProfileModel, ProfileSteps
from .regions import ThreeRegions
from .second_site import SecondSiteModel, SecondSiteSteps
from .tight import TightSteps

PLUGINS = {
    "http-api": {"accounts": True},
    "invite": {"page": "https://@HOST@/invite/"},
    "mam": {"search": True, "retention": "%dd" % RETENTION_DAYS, "user_deletion": True},
    # Invitations give removed names their next owners, who must inherit nothing.
    "register": {"without_tls": True, "reserve_removed": "0s"},
    "upload": {"keep": "%dd" % KEEP_DAYS},
}


class FullModel(HistoryModel, MachineModel, InvitationModel, ProfileModel, ErasureModel, PluginModel,
                SecondSiteModel):
    def __init__(self, *args, tight=False):
        super().__init__(*args)
        self.tight = tight


class Story(BackupSteps, MachineSteps, InvitationSteps, ProfileSteps, SecondSiteSteps, HistorySteps,
            ErasureSteps, PluginSteps, TightSteps):
    """database: sqlite or pgsql. plugins: see OneServer. patience: the deadline of checks, in seconds.
    federated: each domain has a server of its own. regions: three regions; "home", clients connect to
    their own, or "carried", laptops connect to another one. mongooseim: `compatibility: mongooseim`.
    short_writes, delay: see MachineSteps. tight: tiny limits. bucket: uploads go to S3. kind: of `setup`.
    workers: their number for each server."""

    def __init__(self, database="sqlite", plugins=None, patience=TIMEOUT, federated=False, regions=None,
                 mongooseim=False, short_writes=False, delay=0, tight=False, bucket=False, kind=None,
                 workers=()):
        plugins = {**PLUGINS, **(plugins or {})}
        for name, limits in tight_limits.PLUGINS.items() if tight else ():
            plugins[name] = {**plugins.get(name, {}), **limits}
        if bucket:
            self.bucket = Bucket()
            plugins["s3"] = self.bucket.settings
        if regions:
            deployment = ThreeRegions(plugins, regions == "carried")
        elif kind:
            deployment = ServerOfKind(kind, database, plugins)
        else:
            deployment = (TwoServers if federated else OneServer)(database, plugins)
        set_workers(deployment.nodes(), workers)
        for server in deployment.nodes() if mongooseim else ():
            server.config["host_types"]["people"]["compatibility"] = "mongooseim"
        self.short_writes, self.delay = short_writes, delay
        model = FullModel(database, federated, regions, mongooseim, tight=tight)
        super().__init__(model, deployment, patience)
