"""The tests' helpers for accessibility notice what they should."""

import pytest

from mk import axe, browser, keyboard

pytestmark = pytest.mark.outside("starts a browser")

PAGE = b"""<!doctype html><html lang=en><title>Faults</title>
<meta http-equiv=Content-Security-Policy content="script-src 'none'">
<style>@media (min-width: 500px) { #nameless { display: none } }</style>
<p><a href=#done>Go on</a><p><label>Name <input></label><p><input id=nameless>"""


def test_a_fault_that_only_phones_have_is_found():
    with browser.Pages({"/": ("text/html", PAGE)}) as pages, browser.Browser() as b:
        b.open(pages.origin)
        assert [line.split(": ")[:2] for line in axe.findings(b)] == [["phone", "label"]]
        axe.check(b, exclude="#nameless")
        keyboard.fill(b, "Name", "Ada")
        keyboard.press(b, "Go on")
        assert b.run("return document.querySelector('input').value + location.hash") == "Ada#done"
