"""The accounts, devices and rooms of every story, and their addresses."""

from mk.server import DOMAIN, IS_INTERNATIONAL, OTHER

ACCOUNTS = {"ann": DOMAIN, "bob": DOMAIN, "cat": DOMAIN, "dan": OTHER}
DEVICES = ["%s/%s" % (a, d) for a in ACCOUNTS for d in ("phone", "laptop")]

# XEP-0045. The persistent room exists from the start, with these members.
PERSISTENT, TEMPORARY = "club", "porch"
MUC_ROOMS = [PERSISTENT, TEMPORARY]
MEMBERS = ["ann", "bob"]
LIGHT_ROOMS = ["team", "crew"]

# Of a cluster.
NODES = ["a", "b", "c"]

# Of regions: the number of each account's home. Region 0 has the rooms.
HOMES = {"ann": 0, "bob": 1, "cat": 2, "dan": 1}

# Of the first domain. The persistent room belongs to the first group.
GROUPS = ["family", "friends"]

SECRET = "secret"
PUSH_SERVICE = "push.client.example"

# The part of an address before the @.
LOCAL = {name: name for name in [*ACCOUNTS, *MUC_ROOMS, *LIGHT_ROOMS]}
if IS_INTERNATIONAL:
    LOCAL.update(ann="анна", bob="βοβ", cat="猫", dan="דן", club="клуб", porch="玄関", team="ομάδα")

ADDRESS = {a: "%s@%s" % (LOCAL[a], domain) for a, domain in ACCOUNTS.items()}
ADDRESS.update({r: "%s@conference.%s" % (LOCAL[r], DOMAIN) for r in MUC_ROOMS})
ADDRESS.update({r: "%s@muclight.%s" % (LOCAL[r], DOMAIN) for r in LIGHT_ROOMS})
_NAMES = {address: name for name, address in ADDRESS.items()}


def owner(device):
    """The account of a device: "ann" for "ann/phone", and for "ann"."""
    return device.split("/")[0]


def devices_of(account):
    return [d for d in DEVICES if owner(d) == account]


def name_of(address):
    """The account or room of a bare or full address, or None."""
    return _NAMES.get((address or "").split("/")[0])
