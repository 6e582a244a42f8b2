"""A browser for the console, the account page and invitations, whose link to the server can fail."""

import urllib.parse

from mk.api import Api
from mk.console import IS_DRAWN, Console
from mk.server import DOMAIN

PASSWORD = "a long passphrase"
KEYS = ("<scram-credentials xmlns='urn:xmpp:pie:0#scram' mechanism='SCRAM-SHA-1'>"
        "<iter-count>4096</iter-count><salt>{0}</salt><server-key>{0}</server-key>"
        "<stored-key>{0}</stored-key></scram-credentials>").format("A" * 27 + "=")

# The real server answers all that gets through. `link.fault` applies to requests that change something:
#   dead     they don't arrive, and neither does anything else from then on
#   lost     they arrive, but the link dies before a success is answered
#   refused  they get an argument that the server does not know
#   slow     their answers wait
LINK = """
const real = window.fetch;
window.link = { fault: null, isDown: false, open: 0, started: 0, changes: [], waiting: [], probeFails: false,
    mend() { this.fault = null; this.isDown = false; this.waiting.splice(0).forEach((go) => go()); } };
async function send(address, options = {}) {
    const url = new URL(address, location.href), method = options.method ?? 'GET';
    const isChange = !['GET', 'HEAD'].includes(method) && !String(options.body).includes('"dry-run"');
    const fault = isChange && link.fault, wait = () => new Promise((go) => link.waiting.push(go));
    if (method == 'HEAD' && link.isDown && !link.probeFails)
        await wait();
    if (link.isDown ||= fault == 'dead')
        throw new TypeError('Failed to fetch');
    if (fault == 'refused')
        url.searchParams.set('nonsense', '1');
    // A test asks no other host.
    if (isChange && url.pathname == '/api/v1/check')
        options = { ...options, body: '{"local": true}' };
    const answer = await real(url, options);
    await answer.clone().arrayBuffer();
    if (isChange && answer.ok)
        link.changes.push(method + ' ' + url.pathname);
    if (fault == 'slow')
        await wait();
    if (link.isDown ||= fault == 'lost' && answer.ok)
        throw new TypeError('Failed to fetch');
    return answer;
}
window.fetch = (...args) => (link.open++, link.started++, send(...args).finally(() => link.open--));
"""
IS_QUIET = """new Promise((resolve) => { const before = link.started;
    setTimeout(() => resolve(link.open == 0 && link.started == before && %s), 40) })""" % IS_DRAWN


class Pages(Console):
    def __enter__(self):
        super().__enter__()
        self.devtools("Page.addScriptToEvaluateOnNewDocument", source="{%s}" % LINK)
        self.emulate(1280, 900)
        return self

    def devtools(self, command, **params):
        return self.call("POST", self.session + "/goog/cdp/execute", {"cmd": command, "params": params})

    def start(self, s, page):
        """Opens the login form of "console" or "account"."""
        url = "http://%s:%d/%s/" % (DOMAIN, s.http, page)
        self.open(url + "lib/icon.svg")
        self.run("sessionStorage.clear(); localStorage.clear()")
        self.open(url)

    def log_in(self, s, page, account):
        """Unless that page shows this account already."""
        if self.run("return [location.port, location.pathname, window.who?.textContent]") != [
                str(s.http), "/%s/" % page, account.jid]:
            self.start(s, page)
            self.submit("main", name=account.jid, password=account.password)
            self.until("!!document.querySelector('nav a')")
        self.run("link.mend(); document.querySelectorAll('dialog').forEach((d) => d.close())")
        self.settle()

    def settle(self):
        self.until(IS_QUIET)

    def show(self, view):
        """Unlike visit(), it keeps the history's state, and with it the console's login."""
        self.run("history.pushState(history.state, '', arguments[0]); dispatchEvent(new Event('hashchange'))",
                 "#/" + view)
        self.settle()

    def choose_file(self, path):
        element, = self.until("document.querySelector('[type=file]')").values()
        self.call("POST", "%s/element/%s/value" % (self.session, element), {"text": str(path)})

    def errors(self):
        return " ".join(self.texts("[role=alert]:not(:empty), #news p"))


def import_accounts(s, names, domain=DOMAIN):
    """Quickly, since they can't log in."""
    users = "".join("<user name='%s'>%s</user>" % (name, KEYS) for name in names)
    with open(s.path("in.xml"), "w") as f:
        f.write("<server-data xmlns='urn:xmpp:pie:0'><host jid='%s'>%s</host></server-data>"
                % (domain, users))
    s.ctl("account", "import", s.path("in.xml"))


def upload(s, jid, name):
    """The URL of a new file."""
    slot, = s.command("upload slot", address=jid, filename=name, size=5)["rows"]
    url = urllib.parse.urlsplit(slot["put"])
    with Api(s.http) as api:
        assert api.ask("PUT", url.path + "?" + url.query, b"hello").status == 201
    return slot["get"]


def report(client, about, text=""):
    client.iq("set", "<block xmlns='urn:xmpp:blocking'><item jid='%s'><report xmlns='urn:xmpp:reporting:1' "
              "reason='urn:xmpp:reporting:spam'><text>%s</text></report></item></block>" % (about, text))
