"""Drives the console in a browser, as an administrator would."""

from . import browser
from .server import DOMAIN

IS_DRAWN = "!!document.querySelector('main:not([aria-busy]) h1')"


class Console(browser.Browser):
    def enter(self, s, name, password, port=None, scheme="http"):
        """Fills in the login form. It does not wait for the answer."""
        url = "%s://%s:%d/console/" % (scheme, DOMAIN, port or s.http)
        self.open(url + "lib/icon.svg")
        self.run("sessionStorage.clear()")
        self.open(url)
        self.submit("main", name=name, password=password)

    def reload(self):
        self.call("POST", self.session + "/refresh", {})

    def go(self, view):
        self.run("location.hash = arguments[0]", "#/" + view)

    def visit(self, view):
        """Draws a view anew, and expects no error in it."""
        self.until("!!document.querySelector('nav a') && " + IS_DRAWN)
        self.run("history.pushState(null, '', arguments[0]); dispatchEvent(new Event('hashchange'))",
                 "#/" + view)
        self.until(IS_DRAWN)
        assert self.texts("main [role=alert]:not(:empty)") == [], view

    def views(self):
        return self.run("return [...document.querySelectorAll('nav a')].map((a) => a.hash.slice(2))")

    def texts(self, selector):
        return self.run("return [...document.querySelectorAll(arguments[0])].map((e) => e.innerText)",
                        selector)

    def says(self, text):
        self.until("(window.seen = document.body?.innerText)?.includes(%r)" % text)

    def press(self, text, row=""):
        """row: a text in the button's table row."""
        self.until("""[...document.querySelectorAll('button')].some((b) => b.textContent == %r &&
            !b.disabled && (b.closest('tr') ?? b).textContent.includes(%r) && !b.click())""" % (text, row))

    def submit(self, within, /, **values):
        self.until("!!document.querySelector('%s form button:first-of-type:enabled')" % within)
        self.run("""const form = document.querySelector(arguments[0] + ' form');
            for (const [name, value] of Object.entries(arguments[1]))
                form.elements[name][typeof value == 'boolean' ? 'checked' : 'value'] = value;
            form.querySelector('button').click()""", within, values)

    def dialog(self, button, row="", /, **values):
        """Opens a dialog, submits it, and waits until it has closed."""
        self.press(button, row)
        self.submit("dialog", **values)
        self.until("!(window.seen = document.querySelector('dialog form')?.innerText) && " + IS_DRAWN)

    def confirm(self, password):
        """Answers the dialog that asks for the password again."""
        self.submit("dialog:has([name=current])", current=password)

    def off_screen(self):
        return self.run("""return [...document.querySelectorAll('header *, main *, dialog *')].filter((e) =>
            e.getBoundingClientRect().right > innerWidth).map((e) => e.outerHTML.slice(0, 80))""")
