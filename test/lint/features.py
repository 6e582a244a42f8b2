"""Finds plugins and XEP namespaces that the daemon names, for test/lint.sh. Runs in the root of the tree.

    features.py FILE...

Prints a line "feature FILE:LINE: name" for each one that the last table of core/README.md does not allow. A
plugin is named by a string that is its name or its service's, by a macro of such a string, or by including
its header. Sentences for people, such as advice, are not examined.
"""

import fnmatch
import glob
import os
import pathlib
import re
import sys
from collections.abc import Iterator

from includes import PUBLIC, TEST

OUTSIDE = (PUBLIC + "svc/", "core/ctl/client/", "core/ctl/meerkatctl.c", "cluster/sim/")
STRING = r'"(?:\\.|[^"\\\n])*"'
TOKEN = re.compile(r"/\*.*?\*/|//[^\n]*|'\\?.'|<meerkat/svc/[\w-]+\.h>|MK_\w+|%s(?:\s*%s)*"
                   % (STRING, STRING), re.S)
# The namespaces of streams and stanzas (RFC 6120) and our own do not match.
NAMESPACE = re.compile(r"(?:urn:(?!ietf:|meerkat:)|https?://(?:www\.)?(?:jabber|xmpp)\.org/|"
                       r"vcard-temp|eu\.siacs\.|"
                       r"erlang-solutions\.com:|storage:\w|jabber:(?:iq|x|component|server):)[^\s'\\]*")
# These are also keys, labels or XML names. They count only in a statement that deals with plugins.
WORDS = {"admin", "certificates", "chat", "filter", "http", "last", "memory", "message", "names", "offline",
         "ping", "plain", "presence", "private", "probe", "region", "sasl", "search", "static", "time",
         "version"}
ABOUT_PLUGINS = re.compile(r"plugin|module|running|mk_service_|wanted")


def read(path: str) -> str:
    return pathlib.Path(path).read_text(encoding="utf-8", errors="replace")


def allowances() -> Iterator[tuple[str, str]]:
    """Pairs of shell patterns: a file below core/, and what it may name."""
    section = read("core/README.md").partition("## What the daemon knows of features")[2]
    for files, names in re.findall(r"^\| (`.*?) \| (.*?) \| \S.* \|$", section, re.M):
        for file in re.findall("`(.*?)`", files):
            for name in re.findall("`(.*?)`", names):
                yield "core/" + file, name


def named(text: str, plugins: set[str], macros: dict[str, str]) -> Iterator[tuple[int, str]]:
    """The offset and the name of each plugin and namespace in a C file."""
    for token in TOKEN.finditer(text):
        at, word = token.start(), macros.get(token[0], token[0])
        if word[0] not in '"<':
            continue
        value = re.sub(r'(?<!\\)"\s*"', "", word[1:-1])
        for namespace in NAMESPACE.findall(value):
            yield at, namespace
        name = re.sub(r"^(?:\??svc:|meerkat/svc/)([\w-]+).*", r"\1", value)
        if name in plugins and (name not in WORDS or token[0] != '"%s"' % name or
                                ABOUT_PLUGINS.search(text, max(text.rfind(c, 0, at) for c in ";{}/|"), at)):
            yield at, name


def main(paths: list[str]) -> None:
    plugins = {os.path.basename(os.path.dirname(path)) for root in ("plugins", "auth", "storage")
               for path in glob.glob(root + "/*/*.[ch]")} - {"examples", "remote", "suite"}
    macros = {name: value for path in glob.glob(PUBLIC + "svc/*.h")
              for name, value in re.findall(r"#define (MK_\w+)\s+(%s)" % STRING, read(path))}
    allowed = list(allowances())
    for path in paths:
        if not path.startswith(("core/", "cluster/")) or path.startswith(OUTSIDE) or TEST.search(path):
            continue
        text = read(path)
        for at, name in named(text, plugins, macros):
            if not any(fnmatch.fnmatch(path, file) and fnmatch.fnmatch(name, what) for file, what in allowed):
                print("feature %s:%d: %s" % (path, text.count("\n", 0, at) + 1, name))


if __name__ == "__main__":
    main(sys.argv[1:])
