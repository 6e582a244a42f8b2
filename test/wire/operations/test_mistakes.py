"""An operator's mistake, or a file that a power cut has emptied, costs no data and locks nobody out."""

import pathlib
import socket

import pytest

import mk


def host_type(s):
    return s.config["domains"][s.domain]["type"]


def refused(s, *words):
    s.write_config()
    done = s.ctl(*words, check=False)
    assert done.returncode != 0
    return done.stderr


def test_a_retention_that_may_mean_months_gets_a_warning(make_server):
    s = make_server()
    plugins = s.config["host_types"][host_type(s)]["plugins"]
    plugins["mam"] = {"retention": "6m"}
    s.write_config()
    done = s.ctl("reload")
    assert "186d if you mean months, or 360s" in done.stdout + done.stderr
    plugins["mam"] = {"retention": "300s"}
    s.write_config()
    done = s.ctl("reload")
    assert "months" not in done.stdout + done.stderr


def test_a_start_refuses_a_file_that_has_lost_its_settings(make_server):
    s = make_server()
    file = pathlib.Path(s.path("conf.d", "local.yml"))
    file.parent.mkdir(exist_ok=True)
    file.touch()
    s.restart()
    file.write_text("host_types: { %s: { plugins: { mam: { retention: 3650d } } } }\n" % host_type(s))
    s.ctl("reload")
    file.write_text("")
    with pytest.raises(AssertionError, match="local.yml: the file is empty, and was not before"):
        s.restart(hard=True)
    file.unlink()
    s.start()


def with_retention(make_server, days):
    """A server with 90 days in its main file, and the file that overrides them."""
    s = make_server(start=False)
    s.config["host_types"][host_type(s)]["plugins"]["mam"] = {"retention": "90d"}
    file = pathlib.Path(s.path("conf.d", "long history.yml"))
    file.parent.mkdir(exist_ok=True)
    file.write_text("host_types: { %s: { plugins: { mam: { retention: %dd } } } }\n" % (host_type(s), days))
    return s.start(), file


@pytest.mark.parametrize("days", [0, 3650])
def test_a_missing_file_is_refused_only_after_a_version_that_stored_no_retention(make_server, days):
    s, file = with_retention(make_server, days)
    s.stop()
    with open(s.path("data", "last-run"), "a") as record:      # as 0.2.0 leaves it
        record.write("retention %s %d %s\n" % (host_type(s), days * 86400000 or 2 ** 63 - 1, file))
    aside = file.rename(s.path("aside"))
    with pytest.raises(AssertionError, match="messages older than 90d would be deleted"):
        s.start()
    aside.rename(file)
    s.start()
    file.unlink()
    s.ctl("reload")
    s.restart()


def test_a_retention_may_be_shortened_on_purpose(make_server):
    s, file = with_retention(make_server, 3650)
    file = file.rename(file.with_name("renamed.yml"))
    text = file.read_text()
    for settings in text.replace("3650d", "365d"), "# none\n", text.replace("3650d", "7d"):
        file.write_text(settings)
        assert "retention" in s.ctl("reload").stdout
    file.unlink()
    assert "90d" in s.ctl("reload").stdout


def test_a_restore_may_bring_back_an_empty_file(make_server, connect, tmp_path):
    s = make_server()
    file = pathlib.Path(s.path("conf.d", "local.yml"))
    file.parent.mkdir(exist_ok=True)
    file.touch()
    account = s.account()
    s.ctl("reload")
    s.ctl("backup", "--all", tmp_path / "backup")
    file.write_text("limits: { auth_attempts: 4 }\n")
    s.ctl("reload")
    s.ctl("restore", "--force", tmp_path / "backup")
    assert file.read_text() == ""
    connect(account, server=s)


def test_a_start_with_an_empty_database_keeps_undelivered_messages(make_server, connect):
    s = make_server(start=False)
    s.config["storage"] = {"default": "old", "backends": {
        name: {"plugin": "sqlite", "file": name} for name in ("old", "new")}}
    bob = s.start().account()
    phone = connect(bob, server=s, presence="")
    phone.send("<enable xmlns='urn:xmpp:sm:3' resume='true'/>")
    phone.expect("enabled")
    connect(s.account(), server=s).message(phone.jid, "not acknowledged")
    phone.expect("message")
    s.config["storage"]["default"] = "new"
    for _ in range(2):
        with pytest.raises(AssertionError, match="the database is empty"):
            s.restart(hard=True)
    s.config["storage"]["default"] = "old"
    phone = connect(bob, server=s.start(), presence="")
    assert mk.text(phone.expect("message"), "body") == "not acknowledged"


@pytest.mark.real_time("asks the kernel for addresses")
def test_a_listener_is_not_given_up_for_one_that_cannot_open(make_server, connect):
    s = make_server()
    listener, = (x for x in s.config["listeners"] if x["port"] == s.port)
    listener["address"] = "192.0.2.9"
    assert "Cannot assign requested address" in refused(s, "reload")
    with socket.create_server(("127.0.0.1", 0)) as other:
        listener.update(address="127.0.0.1", port=other.getsockname()[1])
        assert "already in use" in refused(s, "reload")
    connect(s.account(), server=s)


def test_check_names_a_stored_domain_whose_host_type_is_gone(make_server):
    s = make_server({"host_types": {"customers": {"auth": ["internal"]}},
                     "check": {"resolver": "127.0.0.1"}})
    s.ctl("domain", "add", "customer.test", "customers")
    assert "is not served" not in s.ctl("check", check=False).stdout
    del s.config["host_types"]["customers"]
    assert "customer.test: is not served" in s.restart().ctl("check", check=False).stdout
