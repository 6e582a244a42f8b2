"""XEP-0363 with the files in an S3-compatible store: a real one, on loopback."""

import contextlib
import os
import subprocess
import time

import pytest

import mk
from mk import s3
from support.upload import files_of, get, put, slot, upload, with_upload

pytestmark = [pytest.mark.outside("starts programs from npm"),
              pytest.mark.skipif(not os.path.exists(os.path.join(mk.server.BUILD, "modules", "s3.so")),
                                 reason="built without libcurl")]


@pytest.fixture(scope="module")
def store():
    if s3.missing():
        pytest.skip(s3.missing())
    with s3.Store() as store:
        yield store


def with_store(store, s=None, key=s3.KEY, secret=s3.SECRET):
    s = s or with_upload()
    s.config["host_types"]["people"]["plugins"]["s3"] = {
        "url": store.url, "key": key, "secret": secret, "timeout": "20s"}
    return s


@pytest.fixture(scope="module")
def shared(store):
    s = with_store(store).start()
    yield s
    s.close()


@pytest.fixture
def s(shared):
    """The servers of this file take turns with one bucket."""
    shared.ctl("upload", "claim")
    return shared


def test_files_go_there_and_back(s, store, connect):
    """Nothing stays on this machine."""
    c = connect(s.account(), server=s)
    body = os.urandom(1000000)
    from_ = upload(s, c, body)
    assert len(store.files()) == 1 and files_of(s) == []
    assert get(s, from_).body == body
    a = get(s, from_, Range="bytes=500000-500009")
    assert (a.status, a.body) == (206, body[500000:500010])
    s.ctl("upload", "remove", from_)
    assert store.files() == [] and get(s, from_).status == 404


def test_files_go_with_the_account(s, store, connect):
    account = s.account()
    upload(s, connect(account, server=s), b"12345")
    upload(s, connect(account, server=s), b"12345")
    assert len(store.files()) == 2
    s.ctl("account", "unregister", account.jid)
    deadline = time.monotonic() + 20
    while store.files():
        assert time.monotonic() < deadline
        time.sleep(0.05)


def test_storage_erase_removes_files(s, store, connect):
    account, before = s.account(), store.files()
    upload(s, connect(account, server=s), b"12345")
    s.ctl("storage", "erase", account.jid)
    assert store.files() == before


@pytest.mark.parametrize("folder", ["chat", "sites/our%20chat"])
def test_files_are_erased_in_a_folder_of_the_bucket(store, connect, folder):
    before = store.files()
    with contextlib.closing(with_store(store)) as s:
        s.config["host_types"]["people"]["plugins"]["s3"]["url"] += "/" + folder
        s.start()
        leaves, stays = s.account(), s.account()
        upload(s, connect(leaves, server=s), b"12345")
        kept = upload(s, connect(stays, server=s), b"54321")
        s.ctl("storage", "erase", leaves.jid)
        assert len(store.files()) == len(before) + 1 and get(s, kept).body == b"54321"
        s.ctl("storage", "erase", stays.jid)
        assert store.files() == before and "the store did not" not in s.log()


def test_what_was_in_the_folder_stays(store, connect):
    """The store comes later: files are served from both places, and removed there."""
    s = with_upload().start()
    try:
        c = connect(s.account(), server=s)
        old = upload(s, c, b"12345")
        with_store(store, s).restart().ctl("upload", "claim")
        c = connect(c.account, server=s)
        new = upload(s, c, b"54321")
        assert (get(s, old).body, get(s, new).body) == (b"12345", b"54321")
        assert len(store.files()) == len(files_of(s)) == 1
        for path in old, new:
            s.ctl("upload", "remove", path)
        assert store.files() == files_of(s) == []
    finally:
        s.close()


@pytest.mark.parametrize("wrong, reason", [
    ("key", "InvalidAccessKeyId"),
    pytest.param("secret", "SignatureDoesNotMatch",
                 marks=pytest.mark.skipif(not s3.WEED, reason="no weed, and s3rver checks no signatures"))])
def test_a_store_that_refuses(store, connect, wrong, reason):
    """The client hears of it, nothing is left, and the log tells why."""
    s = with_store(store, **{wrong: "unknown"}).start()
    try:
        to, from_ = slot(connect(s.account(), server=s))
        assert put(s, to, b"12345").status == 503
        assert get(s, from_).status == 404 and files_of(s) == []
        s.wait_log("the store did not do what it was asked.*status=403 reason=" + reason)
        assert store.files() == []
    finally:
        s.close()


def test_a_file_in_parts(store, connect):
    """Multipart upload: its requests have queries, which are signed too."""
    s = with_store(store)
    s.config["host_types"]["people"]["plugins"]["s3"]["part_size"] = "5MB"
    s.start()
    try:
        s.ctl("upload", "claim")
        body = os.urandom(11 << 20)
        from_ = upload(s, connect(s.account(), server=s), body)
        assert get(s, from_).body == body
        s.ctl("upload", "remove", from_)
    finally:
        s.close()


@pytest.mark.skipif(not s3.WEED, reason="no weed, and s3rver has no versions")
def test_check_warns_of_versioning():
    with s3.Store() as store, contextlib.closing(mk.Server()) as s:
        s.domain, s.port = "localhost", s.port_plain
        s.config.update(domains={s.domain: "people"}, listeners=s.config["listeners"][2:3],
                        host_types={"people": {"auth": ["internal"], "plugins": {}}},
                        check={"resolver": "127.0.0.1:%d" % s.new_port()})
        with_store(store, s).start()
        assert "versioned" not in s.ctl("check", check=False).stdout
        subprocess.run(["curl", "-fsS", "--noproxy", "*", "--aws-sigv4", "aws:amz:us-east-1:s3", "-X", "PUT",
                        "-u", s3.KEY + ":" + s3.SECRET, "-H", "x-amz-content-sha256: UNSIGNED-PAYLOAD",
                        "-H", "Content-Type: application/xml", store.url + "?versioning=", "-d",
                        "<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>"],
                       check=True)
        assert "keeps erased" in s.ctl("check", check=False).stdout
        s.config["host_types"]["people"]["plugins"]["s3"]["versions_expire"] = True
        assert "versioned" not in s.restart().ctl("check", check=False).stdout
