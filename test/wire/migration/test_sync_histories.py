"""A sync ends where a fresh import would. People live at a real server, which is imported early and synced
several times, once while they go on, and by mistake also from a wrong, an old or a damaged source. Then they
look at that Meerkat, and at another one that has imported the source only once."""

import collections
import contextlib
import json
import os
import random
import re
import time
from concurrent.futures import ThreadPoolExecutor

import pytest

from mk import others
from support.mongooseim.servers import RELEASE, Converted
from support.sync_histories import sources
from support.sync_histories.life import Life
from support.sync_histories.view import differences, look

pytestmark = pytest.mark.outside("starts another XMPP server")
FIRST, LAST = map(int, os.environ.get("MEERKAT_TEST_SEEDS", "1-6").split("-"))
SYNCS = 3
needs_prosody = pytest.mark.skipif(not others.PROSODY, reason="no prosody, or no unshare")
needs_ejabberd = pytest.mark.skipif(not others.EJABBERD, reason="no ejabberd, or no unshare")
needs_mongooseim = pytest.mark.skipif(not RELEASE, reason="no MongooseIM: set MONGOOSEIM")


@pytest.fixture(params=[
    pytest.param(sources.Prosody, marks=needs_prosody),
    pytest.param(sources.Ejabberd, marks=needs_ejabberd),
    pytest.param(sources.EjabberdSql, marks=needs_ejabberd),
    pytest.param(sources.MongooseIM, marks=needs_mongooseim),
    pytest.param(sources.MongooseIMJwt, marks=needs_mongooseim),
    pytest.param(sources.MongooseIMHttp, marks=needs_mongooseim)])
def source(request, tmp_path):
    with contextlib.closing(request.param(tmp_path / "source")) as server:
        server.begin()
        yield server


@pytest.fixture
def meerkat(source, make_server, tmp_path):
    """meerkat(name): where clients connect, and the server. MongooseIM's configuration is converted."""
    def make(name):
        if not isinstance(source, sources.MongooseIM):
            return (make_server(),) * 2
        site = Converted(tmp_path / name, make_server(start=False), source.template)
        return stack.enter_context(contextlib.closing(site)), site.server
    with contextlib.ExitStack() as stack:
        yield make


def test_a_sync_ends_where_a_fresh_import_would(source, meerkat, tmp_path):
    (synced_site, synced), (fresh_site, fresh) = meerkat("synced"), meerkat("fresh")
    lives = [Life(seed, source) for seed in range(FIRST, LAST + 1)]

    def each(action):
        with ThreadPoolExecutor(4) as pool:
            return list(pool.map(action, lives))

    def run(server, *words):
        for life in lives:
            life.steps.append("---- import %s" % " ".join(words))
        done = server.ctl("import", *source.data(), *words)
        print("import", *words, "\n" + done.stdout + done.stderr)

    def slip():
        """A staging site has the same people, and an old copy lacks their newest messages."""
        has_gone_on = len(lives) >= 4 and old
        data, doubt = chance.choice([(staging, "other-source")] + [(old, "older-source")] * bool(has_gone_on))
        done = synced.ctl("import", *data, "--sync", *chance.choice([[], ["--close-gone"]]), check=False)
        assert done.returncode == 1 and doubt in done.stderr, done.stdout + done.stderr

    def stumble():
        """No sync removes what can't be read, whether or not the operator lets it go on."""
        data, before = source.damaged(tmp_path / ("damaged-%d" % left), chance), exported()
        for words in [], ["--accept", "unreadable"]:
            done = synced.ctl("import", *data, "--sync", *words, check=False)
            assert words or re.search("be read whole|damaged", done.stderr), done.stdout + done.stderr
            assert exported() == before, done.stdout + done.stderr

    def exported():
        return re.sub(" seconds='[0-9]+'", "", synced.ctl("account", "export", "-", check=False).stdout)

    chance = random.Random(FIRST)
    each(Life.begin)
    run(synced)
    staging = sources.staging(tmp_path / "staging.xml", [user for life in lives for user in life.users])
    old = source.copy(tmp_path / "old")
    time.sleep(1)  # Prosody stores whole seconds
    for left in reversed(range(SYNCS)):
        # A third of the seeds have all their changes in the last sync.
        with ThreadPoolExecutor(1) as pool:
            going = pool.submit(each, lambda life: life.go_on(
                30 if life.seed % 3 else 0 if left else 30 * SYNCS))
            # It may refuse a source that changes as it is read.
            if left == 1:
                synced.ctl("import", *source.data(), "--sync", "--accept", "removals", check=False)
            going.result()
        if left:
            run(synced, "--sync", "--accept", "removals")
            for _ in range(3):
                slip()
            stumble()
    each(Life.end)
    source.halt()
    run(synced, "--sync", "--close-gone", "--accept", "removals,same-holders")
    run(fresh)
    # Before anybody looks, which uses up waiting messages.
    unverified = ["verify of %s: %s" % (name, " ".join(map(str, row.values())))
                  for name, server in (("fresh", fresh), ("synced", synced))
                  for words in ([], ["--quick"])
                  for row in json.loads(server.ctl("import", "verify", *source.data(), *words, "--json",
                                                   check=False).stdout)
                  if "compared" not in row["result"]]

    views = each(lambda life: (look(life, synced_site, synced), look(life, fresh_site, fresh)))
    for life in lives:
        (tmp_path / ("steps-%d" % life.seed)).write_text("\n".join(life.steps))
    found = [line for life, pair in zip(lives, views) for line in differences(life, *pair)] + unverified
    if found:
        pytest.fail("\n".join(found + ["The steps are in %s." % tmp_path]), pytrace=False)

    # A kind of data that looks the same to everybody has not been tested.
    seen = collections.defaultdict(set)
    for _, view in views:
        for (kind, _, _), lines in view.items():
            seen[kind].add(tuple(lines))
    assert len(lives) < 4 or {kind for kind in seen if len(seen[kind]) == 1} <= source.lacks
