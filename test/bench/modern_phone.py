"""A phone that returns in one round trip after TLS: with a ticket, a FAST token, and Bind 2."""

import ssl
from xml.etree.ElementTree import Element

from mk import Client, Server, fast, tlsbind
from mk.server import Account
from mk.xml import NS

BIND = (f"<bind xmlns='{NS.BIND2}'><enable xmlns='urn:xmpp:carbons:2'/>"
        f"<enable xmlns='{NS.SM}' resume='true'/></bind>")


class ModernPhone(fast.Device):
    """It logs in by its password when it is created."""

    def __init__(self, server: Server, account: Account) -> None:
        super().__init__(None, account, server=server)
        self.context = tlsbind.context(server.cafile, ["xmpp-client"])
        self.ticket: ssl.SSLSession | None = None
        self.client, success = self.password("SCRAM-SHA-1", BIND)
        self.begin_session(success)

    def open(self) -> Client:
        client = Client(self.server, self.account)
        client.connect(self.server.port_tls)
        client.sock = self.context.wrap_socket(client.sock, server_hostname=client.domain,
                                               session=self.ticket)
        assert not self.ticket or client.sock.session_reused, "the server has refused the TLS ticket"
        client.open()
        return client

    def begin_session(self, success: Element) -> None:
        enabled = success.find(f".//{{{NS.SM}}}enabled")
        assert enabled is not None
        self.stream_id = enabled.get("id")

    def return_with(self, inline: str) -> Element:
        self.ticket = self.client.sock.session
        self.client.reset()
        success: Element
        self.client, success = self.login(inline=inline)
        return success

    def resume(self) -> None:
        """The connection breaks, and the session goes on."""
        success = self.return_with(f"<resume xmlns='{NS.SM}' previd='{self.stream_id}' h='0'/>" + BIND)
        assert success.find(f"{{{NS.SM}}}resumed") is not None

    def rebind(self) -> None:
        """The connection breaks, and a new session replaces the old one. It sends no presence."""
        self.begin_session(self.return_with(BIND))
