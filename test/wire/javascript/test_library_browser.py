"""The library meerkat-chat in Chromium, in a page of another site than the server's."""

import pytest

from mk.browser import Browser, Pages, missing
from support import javascript

pytestmark = [pytest.mark.outside("starts a browser"),
              pytest.mark.skipif(bool(missing()), reason="not installed: " + missing())]

DELETE = """const [url, apis, ...users] = arguments;
import("/library.js").then(async ({ ChatClient }) => {
    const [alice, bob] = users.map(([user, token]) => new ChatClient({ user, url, token: () => token }));
    await Promise.all([alice.connect(), bob.connect()]);
    const { address } = await alice.createGroup({ members: [bob.user] });
    const { id } = await bob.chat(address).send("spam");
    const outcomes = [];
    for (const apiUrl of apis) {
        const owner = new ChatClient({ user: alice.user, url, apiUrl, token: () => users[0][1] });
        await owner.connect();
        const chat = owner.chat(address);
        await chat.load();
        outcomes.push(await chat.delete(id).then(() => chat.messages[0].deleted, (error) => error.message));
    }
    return outcomes;
}).catch((error) => [error.stack]).then((outcomes) => { window.outcomes = outcomes })"""


def test_an_owner_deletes_a_message_if_the_listener_allows_the_page(make_server):
    with javascript.project() as folder:
        library = (folder / "node_modules/meerkat-chat/dist/browser.js").read_bytes()
    with Pages({"/": ("text/html", b""), "/library.js": ("text/javascript", library)}) as page, \
            Browser() as browser:
        s = make_server(javascript.SETTINGS, start=False)
        javascript.add_web(s)
        s.config["host_types"]["people"]["plugins"]["http-api"] = {"accounts": True}
        ports = [s.ws_port, s.add_http(unsafe_plain_without_tls=True, cors_origins=[page.origin])]
        s.start()
        browser.open(page.origin + "/")
        browser.run(DELETE, f"ws://127.0.0.1:{s.ws_port}/xmpp-websocket",
                    [f"http://127.0.0.1:{port}/api/v1" for port in ports],
                    *[[user.jid, javascript.token(user.user)] for user in (s.account(), s.account())])
        outcomes = browser.until("window.outcomes")
        assert "cors_origins" in outcomes[0] and outcomes[1:] == [True]
