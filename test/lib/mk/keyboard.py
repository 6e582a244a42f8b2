"""Uses a page by real key presses alone.

    keyboard.fill(b, "Password", "secret" + keyboard.ENTER)
    keyboard.press(b, "Remove", row="bob@")
"""

import json

from .browser import Browser

TAB, ENTER, ESCAPE = "\ue004", "\ue007", "\ue00c"
MOST_TABS = 150
FITS = """((e) => !e.disabled && e.checkVisibility() &&
    (e.ariaLabel ?? (e.labels?.[0] ?? e).textContent).trim().startsWith(%s) &&
    (e.closest('tr') ?? e).textContent.includes(%s))"""
CONTROLS = json.dumps("a, button, input, select, textarea, summary")


def write(b: Browser, text: str) -> None:
    keys = [{"type": kind, "value": key} for key in text for kind in ("keyDown", "keyUp")]
    b.call("POST", b.session + "/actions", {"actions": [{"type": "key", "id": "keyboard", "actions": keys}]})


def reach(b: Browser, label: str, row: str = "") -> None:
    """Waits for a control whose label begins so, and tabs to it. row: a text in its table row."""
    fits = FITS % (json.dumps(label), json.dumps(row))
    b.until(f"(window.seen = document.body?.innerText) && [...document.querySelectorAll({CONTROLS})]"
            f".some({fits})")
    for _ in range(MOST_TABS):
        if b.run(f"return document.activeElement.matches({CONTROLS}) && {fits}(document.activeElement)"):
            return
        write(b, TAB)
    raise AssertionError(f"the Tab key does not reach {label!r}")


def fill(b: Browser, label: str, text: str) -> None:
    reach(b, label)
    write(b, text)


def press(b: Browser, label: str, row: str = "") -> None:
    reach(b, label, row)
    write(b, ENTER)
