#!/usr/bin/env python3
"""logs.py FOLDER: counts the error stanzas that the apps got, by request, and their warnings
logs.py LOG PATTERN: prints one app's stanzas that match, one a line
"""

import collections
import glob
import re
import sys

STANZA = re.compile(r"^XMPP (IN|OUT) \[.*?(\d\d:\d\d:\d\d).*?\]\n(.*?)\n\n", re.M | re.S)


def stanzas(path):
    for way, when, xml in STANZA.findall(open(path, errors="replace").read()):
        yield way, when, re.sub(r"\{[^}]*\}:|\n *", "", xml).replace('"', "'")


def first(pattern, text):
    return (re.findall(pattern, text) or [""])[0]


def summary(folder):
    seen = collections.Counter()
    for path in glob.glob(folder + "/*-*.log"):
        app, sent = first(r"-([a-z]+)\d+\.log", path), {}
        for way, _, xml in stanzas(path):
            head, _, rest = xml.partition(">")
            id_ = first(r" id='(.*?)'", head)
            if way == "OUT":
                sent[id_] = " ".join(
                    (
                        first(r" type='(\w+)'", head),
                        first(r"xmlns='(.*?)'", rest),
                        first(r"node='([^'\d#]*)", rest),
                    )
                )
            elif " type='error'" in head or re.match("<(stream:error|error|failure|failed)", head):
                seen[
                    app,
                    "got",
                    first(r"<([\w-]+) xmlns=.urn:ietf", rest) or rest[:40],
                    head.split()[0][1:],
                    sent.get(id_, "") if id_ else "",
                    re.sub(".*@", "*@", first(r" from='([^'/]*)", head)),
                ] += 1
        for line in open(path, errors="replace"):
            if warning := first(r"\([WEC]\) .*|[\w-]+-(?:WARNING|CRITICAL).*|^\w+Error.*", line):
                seen[app, "warns", re.sub(r"0x\w+|\w+(?=@)|\d+", "*", " ".join(warning.split()))[:170]] += 1
    for key in sorted(seen):
        print("%4d" % seen[key], *key)


if len(sys.argv) == 2:
    summary(sys.argv[1])
else:
    for stanza in stanzas(sys.argv[1]):
        if re.search(sys.argv[2], line := re.sub(r"[\w+/=]{60,}", "...", " ".join(stanza))):
            print(line)
