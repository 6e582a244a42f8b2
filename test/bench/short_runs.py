"""A short run of each benchmark, for the step `benchmarks` of .ci/run. No figure is judged."""

import os
import pathlib
import re
import signal
import subprocess
import sys

import pytest

from mk.server import BUILD

pytestmark = pytest.mark.real_time("runs a benchmark")

HERE = pathlib.Path(__file__).parent
TIMEOUT = 900
NUMBER = r"[-+]?\d[\d,.]*"
# Each of these tells that a script went on although some of its work had failed or was left out. The last is
# a command of one_node.py, which also provokes the refusal of an upgrade.
TROUBLE = r"Traceback|something is lost|failed logins|left out|not counted|\n(?!upgrade).*\n +status \d"
# Other steps run these. install-peers measures nothing.
OTHERS = {"counts", "abuse", "overload", "power-cuts", "reconnect", "soak", "install-peers"}

# The command, and patterns of what it must print. In those, # stands for a number, and | for itself.
RUNS = {
    "capacity": ("capacity --sessions 2000 --nodes 3 --logins 30 --own 50 --seconds 1 --patience 2",
                 "join: # s", "only the peers' logins: # logins/s", "at most # ms, 0 failed",
                 "entries are there after # s"),
    "chat_commands": ("chat_commands.py --short", r"POST /api/messages | ≤ # | \**#",
                      r"client_id | ≤ # | \**#", r"in seconds | ≤ # | \**#"),
    "cluster-counts": ("cluster-counts 2", "a chat message | thousand instructions | # |",
                       "a room message | frames | # |", "a login | SQL statements | # |",
                       "each idle node | % of a core | # |"),
    "cluster-load": ("cluster-load --nodes 1,2 --people 80 --rate 50 --seconds 1",
                     "the nodes' CPU per message | # µs | # µs |", "acknowledgement, p99 | # ms | # ms |"),
    "everyday": ("everyday.py --short", "| ping | # | # | # | # |",
                 "| PubSub: last 10 items | # | # | # | # |"),
    "flood": ("flood --short", "-- sqlite", "-- pgsql", "can take # messages/s", "at most # MiB",
              "during the flood: delivery # ms, history # ms, login # ms", "# s later, all is"),
    "growth": ("growth --short", "CPU per message, ms +# +#", "memory at the end, MiB +# +#"),
    "last_sync": ("last_sync.py --short --complete", "verify +# s; CPU: # s",
                  "costs # times as much in the sync, and # in the quick check"),
    "levels-chat": ("levels --short --only idle,chat,relay,websocket,latency",
                    r"TLS | ≤ # KiB | \**# KiB", r"100 pairs, 8 outstanding | ≥ # | \**#",
                    r"over TLS 1.3 | ≥ 0.68 | \**#", r"WebSocket.* | ≥ # | \**#", r"# ms | \**#, # ms"),
    "levels-logins": ("levels --short --plugins all --only gone,login,modern,start,instructions",
                      r"came and went | ≤ # % | \**#", r"by tickets | ≥ # | \**#", r"page of 50 | ≥ # | \**#",
                      r"in SQLite | ≤ # s | \**# s", r"instructions per message.* | ≤ # % | \**#"),
    "levels-features": ("levels --short --only muc,pep,upload,archive",
                        r"each: deliveries | ≥ # | \**#", r"notifications | ≥ # | \**#",
                        r"≥ 80 % | \**# MiB", r"delivered at login | ≥ #, # | \**#, #"),
    "levels-backends": ("levels --short --only sqlite,pgsql", r"SQLite, two cores | ≥ # | \**#; CPU",
                        r"PostgreSQL on two cores | ≥ # | \**#; CPU", "SIGSTOP.*in # s, nothing lost"),
    "million": ("million --sessions 200 --pairs 5 --rate 50 --seconds 1 --spare 100", "200 sessions in # s",
                "memory of a session: # KB", "p99 # ms, 0 lost", "0 nodes are lost"),
    "one_node": ("one_node.py --sessions 25000 --memory 2GB", "logins up to 25000 .* # us each",
                 "messages after the upgrade .* # us each", "plugin stop sm +# s", "Logouts stored: #"),
    "peers": ("peers.py --set users=8 --set circle=4 --set rate=10 --set duration=1s --set settle=500ms "
              "--set max_latency=1m", "CPU per message | # ms | # ms | # ms |",
              "CPU per login, with PostgreSQL | # ms | # ms | # ms |"),
    "room-traffic": ("room-traffic --nodes 2 --occupants 4 --rounds 2", "occupants, message: # KB",
                     "presence: # KB", "MUC Light message: # KB"),
    "scale": ("scale --divide 100", "| 100,000 | 1 | last page | # | # | # |",
              "| 10,000 | 1 | removal | # | # | # |", "| 20 | 1 | a room is added | # | # | # |"),
    "chat_events": ("chat_events.py --short", "idle streams: # KB each", "# with the streams, # without"),
    "unchanged_accounts": ("unchanged_accounts.py --short", "verify --quick +# s; CPU: # s",
                           "the sync and the quick check: # s of CPU"),
    "web": ("web.py --short", "open event streams: # KB each"),
    "year": ("year --days 7", "| 7 | # | # | # | # |"),
}


def run(script, *words):
    """The exit status and all output. A script that hangs is ended together with its servers."""
    with subprocess.Popen([sys.executable, HERE / script, *words], env={**os.environ, "MEERKAT_BUILD": BUILD},
                          stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=subprocess.STDOUT,
                          text=True, start_new_session=True) as process:
        try:
            output, _ = process.communicate(timeout=TIMEOUT)
        except BaseException:
            os.killpg(process.pid, signal.SIGKILL)
            raise
    return process.returncode, output


@pytest.mark.parametrize("name", RUNS)
def test_the_benchmark_ends_well_and_prints_its_figures(name):
    command, *patterns = RUNS[name]
    status, output = run(*command.split())
    print(output)
    assert status == 0
    assert not re.findall(TROUBLE, output)
    assert [p for p in patterns if not re.search(p.replace("|", r"\|").replace("#", NUMBER), output)] == []


def test_each_script_is_run():
    scripts = {path.name for path in HERE.iterdir()
               if path.is_file() and re.search(rb'\A#!|\nif __name__ == "__main__"', path.read_bytes())}
    assert scripts == OTHERS | {command.split()[0] for command, *_ in RUNS.values()}
