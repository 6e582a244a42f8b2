"""Every configuration example and command line of the Markdown pages.

A block of `yaml` is saved in conf.d/ beside the shipped configuration, and has to pass --check without a
warning. The blocks of `sh` of a page run in their order against a server in a network namespace. A comment
in the line before a block changes that:

    <!-- with: YAML -->      settings that the example presumes
    <!-- after: COMMAND -->  a command line that the example presumes
    <!-- needs: REASON -->   one server can't run it; only its syntax, commands and options are checked
"""

import functools
import json
import os
import re
import shlex
import subprocess

import pytest

from mk import plugins
from mk.split import Machines

from docs import manual
from docs.installation import Installation

pytestmark = manual.needs_all_plugins

# A line runs if it calls one of OURS, and nothing but those and HARMLESS. All other lines, which install
# packages, manage services or use other machines, are checked like those of a block with `needs`.
OURS = {"meerkatctl", "meerkatd", "mongooseimctl", "curl"}
HARMLESS = {"cat", "echo", "grep", "head", "mv", "printf"}
PASSWORD = "correct horse battery staple"
FUNCTIONS = """
sudo() { "$@"; }
meerkatd() { "$BUILD/meerkatd" -c "$CONFIG" "$@"; }
meerkatctl() { "$BUILD/meerkatctl" -c "$CONFIG" "$@"; }
mongooseimctl() { meerkatctl mongooseim "$@"; }
curl() {
    command curl -sS --fail-with-body -m 60 --noproxy '*' --cacert "$CA" --connect-to ::127.0.0.1:8443 "$@"
}
"""
# Commands that meerkatctl carries out itself, so that the server's table lacks them or some of their options.
LOCAL = {"setup": ("help", "setup"), "top": ("help", "top"), "import": ("import",),
         "check-config": ("--help",), "completion": ("--help",),
         "webchat install": ("webchat", "install", "--help")}


@pytest.fixture
def installation():
    try:
        machines = Machines(1)
    except OSError as e:
        pytest.skip(str(e))
    s = Installation()
    try:
        with machines.inside(0):
            yield s
    finally:
        machines.close()
        s.close()


def lines(block):
    return [line for line in re.sub(r"\\\n|(?<=\|)\n", " ", block.text).splitlines() if calls(line)]


def calls(line):
    """The simple commands of a line, each as its words."""
    lexer = shlex.shlex(line.replace("$(", "("), posix=True, punctuation_chars="|&;()")
    lexer.whitespace_split = True
    found = [[]]
    for word in lexer:
        if re.fullmatch(r"[|&;()]+", word):
            found.append([])
        elif found[-1] or not re.fullmatch(r"sudo|\w+=.*", word):
            found[-1].append(word)
    return [words for words in found if words]


def runnable(block):
    return [] if block.noted("needs") else [
        line for line in lines(block)
        if (programs := {words[0] for words in calls(line)}) & OURS and programs <= OURS | HARMLESS]


def test_the_shipped_file_gives_no_warning(installation):
    installation.save("00-domain", "{}")
    assert installation.check() == "the configuration is fine"


@pytest.mark.parametrize("block", manual.blocks("yaml"), ids=str)
def test_configuration(block, installation):
    installation.save_example("example", block.text)
    if block.noted("with"):
        installation.save_example("10-presumed", block.noted("with"))
    assert installation.check() == "the configuration is fine"


@pytest.mark.parametrize("page", sorted({b.page for b in manual.blocks("sh") if runnable(b)}))
def test_command_lines(page, installation):
    s, blocks = installation, manual.blocks("sh", [page])
    s.save("10-all", json.dumps({
        "host_types": {"people": {"plugins": {**plugins.PER_TYPE, **plugins.ONCE}}},
        "listeners": [{"kind": "http", "port": 8443, "admin_user": "admin", "admin_password": PASSWORD}]}))
    for block in blocks:
        if block.noted("with"):
            s.save_example("20-%04d" % block.line, block.noted("with"))
    s.start()
    for user in ("alice", "bob", "juliet"):
        s.account(user, password=PASSWORD)
    script = [line for b in blocks for line in (b.noted("after") or "", *runnable(b))]
    # curl would ask the terminal for the password.
    script = re.sub(r"(curl.* -u [^\s:]+) ", r"\1:'%s' " % PASSWORD, s.relocated("\n".join(script)))
    env = dict(os.environ, BUILD=manual.BUILD, CONFIG=s.file, CA=s.certs + "/fullchain.pem")
    p = subprocess.run(["bash", "-evo", "pipefail", "-c", FUNCTIONS + script], cwd=s.path("root"), env=env,
                       input=(PASSWORD + "\n") * 2, stdout=subprocess.PIPE, stderr=subprocess.STDOUT,
                       text=True, start_new_session=True, timeout=300)
    assert p.returncode == 0, p.stdout[-1500:]


@functools.cache
def known_commands():
    """{words of a command, or of a group of commands: its options}"""
    known = {}
    for command in manual.generate.declared_commands(manual.BUILD):
        known.setdefault(command["name"], set()).update("--" + a["name"] for a in command["args"])
    for name, words in LOCAL.items():
        p = subprocess.run([manual.BUILD / "meerkatctl", "-s", "/nonexistent", *words], capture_output=True,
                           text=True)
        known.setdefault(name, set()).update(re.findall(r"--[a-z][\w-]*", p.stdout + p.stderr))
    return known


def misuse(words):
    """What is wrong with the words after `meerkatctl`, or None."""
    known = known_commands()
    words = [word.strip("[]") for word in words if word not in ("--json", "--help", "--version")]
    while words and words[0] in ("-c", "-s", "--host", "--token", "--ca"):
        words = words[2:]
    if not words or words[0] in ("help", "mongooseim") or not words[0][0].islower():
        return None
    name = next((n for n in (" ".join(words[:2]), words[0]) if n in known), None)
    if name is None:
        is_group = words[1:] in ([], ["..."]) and any(n.startswith(words[0] + " ") for n in known)
        return None if is_group else "no such command"
    unknown = {word.split("=")[0] for word in words if re.match(r"--\w", word)} - known[name]
    return "no option %s" % sorted(unknown) if unknown else None


def test_commands_and_options_exist():
    """Also those in running text, and in lines that can't run here."""
    named = [(page, span.split()) for page in manual.PAGES
             for span in re.findall(r"`(?:sudo )?meerkatctl\s([^`|\\]*)", manual.prose(page))]
    named += [(str(block), words[words.index("meerkatctl") + 1:]) for block in manual.blocks("sh")
              for line in lines(block) for words in calls(line) if "meerkatctl" in words]
    assert len(named) > 100
    assert misuse(["account", "fly"]) and misuse(["reload", "--gently"])
    wrong = ["%s: %s: %s" % (where, " ".join(words), misuse(words))
             for where, words in named if misuse(words)]
    assert not wrong, "\n".join(wrong)


def test_shell_syntax_and_scripts_of_the_project():
    for block in manual.blocks("sh"):
        assert subprocess.run(["bash", "-n"], input=block.text, text=True).returncode == 0, str(block)
        for program in (words[0] for line in lines(block) for words in calls(line)):
            if re.match(r"test/bench/|docs/|\./quickstart|\.ci/", program):
                assert os.access(manual.ROOT / program, os.X_OK), "%s: %s" % (block, program)


def test_no_example_escapes_these_tests():
    """So each block names its language: yaml, sh, or another one such as text."""
    wrong = [page for page in manual.PAGES if re.search(r"\n\n(    |\t)|\n +```", manual.prose(page))]
    wrong += [str(block) for language in ("", "yml", "bash", "shell", "console")
              for block in manual.blocks(language)]
    assert not wrong, "\n".join(wrong)
