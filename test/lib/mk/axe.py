"""Checks the page that a browser shows with axe-core, at desktop and phone size.

    axe.check(b)                           fails on each serious or critical finding
    axe.check(b, exclude="converse-root")  leaves out a part that is not ours

axe-core comes from the npm registry into MEERKAT_CACHE when it is first needed.
"""

import functools
import os
import tarfile

from . import npm
from .browser import Browser

VERSION = "4.14.2"
# The phone is dark, so that two runs also cover the contrast of both colour schemes.
SCREENS = {"desktop": (1280, 800, "light"), "phone": (360, 740, "dark")}
RUN = """document.getAnimations().filter((a) => a instanceof CSSTransition).forEach((a) => a.finish());
    return axe.run({ exclude: arguments[0] }, { resultTypes: ['violations'], preload: false }).then((r) =>
        r.violations.filter((v) => ['serious', 'critical'].includes(v.impact)).flatMap((v) =>
            v.nodes.map((n) => `${v.id}: ${n.html.slice(0, 200)}: ${n.failureSummary}`)))"""


@functools.cache
def source() -> str:
    cache = os.environ.get("MEERKAT_CACHE") or os.path.join(
        os.environ.get("XDG_CACHE_HOME") or os.path.expanduser("~/.cache"), "meerkat")
    with tarfile.open(npm.pack(cache, "axe-core", VERSION)) as archive:
        script = archive.extractfile("package/axe.min.js")
        assert script is not None
        return script.read().decode()


def findings(b: Browser, exclude: str = "") -> list[str]:
    """A line for each element and screen. Afterwards the browser has its former size and colour scheme."""
    before = b.run("return [innerWidth, innerHeight, "
                   "matchMedia('(prefers-color-scheme: dark)').matches ? 'dark' : 'light']")
    if not b.run("return 'axe' in window"):
        b.run(source())
    found = []
    for name, screen in SCREENS.items():
        b.emulate(*screen)
        found += [f"{name}: {line}" for line in b.run(RUN, [exclude] if exclude else [])]
    b.emulate(*before)
    return found


def check(b: Browser, exclude: str = "") -> None:
    found = findings(b, exclude)
    assert not found, "\n".join([b.run("return location.href"), *found])


if __name__ == "__main__":
    source()
