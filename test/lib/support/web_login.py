"""The limited session of the web chat and the account page, as their scripts use it."""

from mk import Account
from mk.api import Api, basic


def call(s, who, method, path, body=None):
    with Api(s.http, who) as api:
        return api(method, path, body)


def by_session(name, secret):
    return basic(name, secret).replace("Basic", "Session", 1)


def log_in(s, account, page="/account"):
    """The Authorization field of a new session."""
    status, said = call(s, basic(account.jid, account.password), "POST", page + "/session")
    assert status == 200, said
    return by_session(said["name"], said["session"])


def chat_account(s, session, query=""):
    """The account with the password that Converse gets."""
    status, said = call(s, session, "POST", "/chat/password" + query)
    assert status == 200, said
    return Account(*said["name"].split("@"), said["password"])
