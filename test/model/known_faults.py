"""Faults of the server that are known and not fixed yet. The generator leaves out the steps that meet them.

Each entry is a function of the model before the step, the step's name and its arguments. It returns whether
the step would meet the fault. Its scope is "server" (a single server has the fault) or "cluster".
Whoever fixes a fault deletes its entry. `--meet NAME` runs seeds without an entry.
"""

import collections

from mk.server import DOMAIN

from .cast import ACCOUNTS, LIGHT_ROOMS, owner

Fault = collections.namedtuple("Fault", "name scope is_met_by")
FAULTS = []


def fault(scope):
    def add(function):
        FAULTS.append(Fault(function.__name__, scope, function))
    return add


def of(scope):
    """A cluster has the faults of a single server, too."""
    return [f for f in FAULTS if f.scope in ("server", scope)]


@fault("server")
def last_items_pass_a_block(model, step, args):
    """A client that becomes available gets the last PEP items of a contact whom its user blocks."""
    if step not in ("login", "presence"):
        return False
    me = model.accounts[owner(args[0])]
    return any(me.roster[other].to and model.accounts[other].pep for other in me.blocks & set(ACCOUNTS))


@fault("server")
def blocked_user_adds_to_light_room(model, step, args):
    """A blocked user can make the user who blocks him a member of a MUC Light room."""
    return step == "add_members" and any(model.blocks(other, owner(args[0])) for other in args[2:])


@fault("server")
def used_pre_approval_stays(model, step, args):
    """A roster item keeps `approved` after the pre-approval has been used."""
    return step == "subscribe" and model.accounts[args[1]].roster[owner(args[0])].approved


@fault("server")
def removal_skips_other_domains(model, step, args):
    """A removed account stays a member of the rooms of the server's other domains."""
    return step == "remove" and ACCOUNTS[args[0]] != DOMAIN and any(
        args[0] in members for members in model.light.values())


@fault("server")
def login_while_the_database_is_away(model, step, args):
    """A client that logs in from the cache while the database is away gets no messages afterwards."""
    return step == "login" and not model.database_up


@fault("server")
def light_message_while_the_database_is_away(model, step, args):
    """While the database is away, a MUC Light message for an absent member is neither delivered nor
    returned."""
    return step == "say" and args[1] in LIGHT_ROOMS and not model.database_up and not all(
        model.available(member) for member in model.light[args[1]])
