"""A step that stores a vCard and private XML. Both last until they are replaced or erased, and no longer."""

from mk import element, to_str

from .cast import ACCOUNTS, ADDRESS, devices_of
from .erasure import ErasureModel, ErasureSteps
from .failure import Failure
from .stored import TEXT
from .story import overlapping


def vcard(text=""):
    return element("vCard", "vcard-temp", text and element("NICKNAME", None, text))


def private(text=""):
    return element("query", "jabber:iq:private", element("note", "urn:example:note", text))


class ProfileModel(ErasureModel):
    def __init__(self, *args):
        super().__init__(*args)
        self.profiles = {}       # account -> its text; None if that was erased

    def _data_erased(self, name):
        super()._data_erased(name)
        if self.profiles.get(name):
            self._erase(self.profiles[name], name, ["export"], "erase")
            self.profiles[name] = None

    def set_profile(self, device):
        me, _ = self._need_storage(device)
        self.profiles[me] = self._new_text("profile")
        return self.profiles[me]


class ProfileSteps(ErasureSteps):
    def _last_checks(self):
        super()._last_checks()
        for account, wanted in self.model.profiles.items():
            device = self.devices[devices_of(account)[0]]
            search = element("query", "jabber:iq:search", "<nick>profile</nick>")
            found = device.result("set", search, "vjud." + ACCOUNTS[account])
            answers = {"vCard": [device.iq("get", vcard())], "private XML": [device.iq("get", private())],
                       "search result": found.findall(".//{*}item[@jid='%s']" % ADDRESS[account])}
            for place, elements in answers.items():
                got = TEXT.findall("".join(map(to_str, elements)))
                if got != [wanted] * bool(wanted):
                    raise Failure("profile", "the %s of %s has %s, not %s" % (place, account, got, wanted))

    @overlapping
    def set_profile(self, name):
        for payload in vcard, private:
            self.devices[name].result("set", payload(self.expected))
