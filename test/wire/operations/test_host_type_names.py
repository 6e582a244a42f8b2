"""Host types that are named as in MongooseIM: after a domain, or with several words."""

import mk
from mk import text


def test_names_with_dots_and_spaces(make_server, connect):
    server = make_server(start=False)
    names = {"people": "test type", "strangers": "Strange.test"}
    types = server.config["host_types"]
    for old, new in names.items():
        types[new] = types.pop(old)
    for domain in server.config["domains"].values():
        domain["type"] = names.get(domain["type"], domain["type"])
    server.start()

    server.ctl("domain", "add", "added.test", "test type")
    server.ctl("plugin", "stop", "time", "--type", "Strange.test")
    server.ctl("plugin", "start", "time", "--type", "Strange.test")
    types["test type"]["max_resources"] = 7
    server.write_config()
    assert "host_types.test type.max_resources" in server.ctl("reload").stdout

    server.restart()
    listed = server.ctl("domain", "list", "--type", "test type").stdout
    assert "added.test" in listed and server.strange not in listed
    anna = connect(server.account(), server=server)
    ben = connect(server.account(domain=server.strange), server=server)
    anna.message(ben.jid, "Hello")
    assert text(ben.until(mk.client.is_message), "body") == "Hello"
    assert 'type="test type"' in server.ctl("metrics").stdout
