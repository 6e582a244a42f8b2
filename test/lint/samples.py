"""What each rule of test/lint.sh must refuse: {the beginning of the rule's text: {path: content}}."""

import itertools

_numbers = itertools.count()


def each(pattern: str, *texts: str) -> dict[str, str]:
    """A file for each text; its number replaces the * of the pattern."""
    return {pattern.replace("*", "sample%d" % next(_numbers)): text + "\n" for text in texts}


def code(*texts: str) -> dict[str, str]:
    return each("core/route/*.c", *texts) | each("plugins/ping/*.h", *texts)


def calls(names: str) -> dict[str, str]:
    spellings = ("%s(a);", "x = %s\n\t(a);", "(%s)(a);", "f('\"', %s(a), '\"');", 'f("//", %s (a));')
    return code(*(spelling % name for name in names.split() for spelling in spellings))


def includes(pattern: str, *paths: str) -> dict[str, str]:
    spellings = ('#include "%s"', "#include <%s>", ' # include"%s" /* why */')
    return each(pattern, *(spelling % path for path in paths for spelling in spellings))


def bodies(*texts: str) -> dict[str, str]:
    return each("test/wire/test_*.py", *("def test_it():\n " + t.replace("\n", "\n ") for t in texts))


def parts(*rows: str) -> str:
    """A README whose table has a part for each row of files."""
    return "| part | header | job | files |\n|-|-|-|-|\n" + "".join("| a | b | c | %s |\n" % r for r in rows)


def ring(folder: str, size: int) -> dict[str, str]:
    """Files of which each calls the next, and the last the first."""
    return {"%s/r%d.c" % (folder, k): "void r%d(void)\n{\n\tr%d();\n}\n" % (k, (k + 1) % size)
            for k in range(size)}


# A small tree that breaks no rule, although some of it looks as if it did. The samples are added to it.
ACCEPTED = {
    **dict.fromkeys((
        "core/base/buf.h", "core/route/route.h", "core/route/test_mock.h", "core/include/meerkat/plugin.h",
        "cluster/env.h", "cluster/wire/wire.h", "plugins/muc/room.h", "plugins/lib/sse/sse.h",
        "plugins/portable/convert/convert.h",
        "storage/sql/sql.h"), ""),
    **{folder + "/README.md": "Text.\n" for folder in ("core/route", "core/xml", "plugins/ping")},
    "core/stream/stream.h": '#include "route/route.h"\n#include "base/buf.h"\n#include <meerkat/plugin.h>\n',
    "core/route/route_test.c": '#include "stream/stream.h"\n',
    "core/route/route.c": '/* strcpy(a, b) */ f("rand()", system, mk_random(a));\n\t' + "x" * 102 + "\n",
    "core/include/meerkat/svc/muc.h": '#define MK_NS_ROOM "http://jabber.org/protocol/muc"\n',
    "core/route/accepted.c": '/* "muc" */ f("ping", "jabber:client", "http://jabber.org/protocol/muc#user");',
    "core/xml/parse.c": "xmlCreatePushParserCtxt(a);\n",
    "cluster/node/node.h": '#include "cluster/wire/wire.h"\n#include "cluster/env.h"\n',
    "plugins/ping/ping.c": '#include <meerkat/plugin.h>\n#include <zlib.h>\n#include "../lib/sse/sse.h"\n',
    "plugins/layers/README.md": parts("low.c call.c pointer.c data.c macro.c inline.c", "high.c",
                                      " ".join(ring("", 8))),
    "plugins/layers/low.h": "#define UP \\\n\tup(1, 2)\nstatic inline int get(void)\n{\n\treturn *top;\n}\n",
    "plugins/layers/low.c": 'static int up(void) { return up() + a.top + a->top; } /* top */ f("top");\n',
    "plugins/layers/high.c": "const int top[] = { 1 };\nstruct a *up(int a,\n\tint b)\n{\n}\n",
    **dict.fromkeys(("plugins/layers/%s.c" % n for n in "call pointer data macro inline".split()), ""),
    **ring("plugins/layers", 8),
    "plugins/ring/README.md": parts(" ".join(ring("", 9))),
    **dict.fromkeys(ring("plugins/ring", 9), ""),
    "test/wire/test_good.py": "def test_it():\n with raises(AssertionError, match='x'): assert f() == f()\n",
}

# The samples of these rules disturb other rules, so each gets a tree of its own.
ALONE = ("a table of folders", "a file is missing", "a check could not run")

REFUSED = {
    "banned: unbounded": calls(
        "strcpy strcat sprintf vsprintf gets strtok alloca strdupa system popen scanf __builtin_strcpy")
    | each("cluster/wire/*.c", "#define COPY strcpy"),
    "banned: random": calls("rand srand random srandom drand48 lrand48 mrand48 nrand48 rand_r random_r"),
    "the wall clock": code("f(CLOCK_REALTIME);", "f(CLOCK_REALTIME_COARSE);", "gettimeofday(&t, NULL);",
                           "timespec_get(&t, TIME_UTC);"),
    "banned: queries": calls("PQescapeLiteral mysql_real_escape_string mysql_escape_string sqlite3_mprintf "
                             "sqlite3_vmprintf sqlite3_snprintf"),
    "FNV": code("h *= 16777619u;", "h = 0x811C9DC5;", "h *= 0x00000100000001b3ULL;", "h = 2166136261U;",
                "h = UINT64_C(14695981039346656037);"),
    "a loop pages": code("struct mk_rows page = { .more = true };", "struct mk_rows r = { NULL, 0, true };",
                         "} while (r == 0 && rows.more);", "for (n = 0; rows->more; n++)"),
    "a loop counts": code("for (int k = 0; k < 8 && s == MK_STORE_CONFLICT; k++)",
                          "for (k = 0; r == -MK_ECONFLICT && k < TRIES; k++)"),
    "libevent: evhttp": calls("evhttp_new evdns_base_new evtag_init bufferevent_openssl_socket_new"),
    "only core/xml/parse.c": calls("xmlCreatePushParserCtxt xmlNewParserCtxt xmlReadMemory xmlCtxtReadDoc "
                                   "xmlParseDoc xmlSAXUserParseMemory xmlSAXParseDoc xmlReaderForMemory"),
    "XML parser options": code("xmlSubstituteEntitiesDefault(1);", *(
        "f(a|XML_PARSE_%s);" % o for o in ("NOENT", "DTDLOAD", "DTDATTR", "DTDVALID", "XINCLUDE", "HUGE"))),
    "a plugin includes": includes(
        "plugins/ping/*.c", "base/buf.h", "../../core/base/buf.h", "meerkat/../../base/buf.h",
        "../muc/room.h", "../lib/../muc/room.h", "plugins/muc/room.h", "../../storage/sql/sql.h")
    | includes("auth/plain/*.h", "base/buf.h") | includes("storage/sql/*.c", "cluster/env.h")
    | includes("plugins/portable/*.c", "base/buf.h", "plugins/portable/convert/convert.h")
    | includes("plugins/portable/convert/*.c", "route/route.h"),
    "libcurl": includes("plugins/ping/*.c", "curl/curl.h") | includes("core/route/*.h", "curl/multi.h"),
    "libevent is used": includes("core/route/*.c", "event2/event.h", "event.h")
    | includes("plugins/ping/*.c", "event2/buffer.h"),
    "public headers": includes("core/include/meerkat/*.h", "base/buf.h", "gnutls/gnutls.h", "zlib.h")
    | includes("core/include/meerkat/svc/*.h", "libxml/tree.h"),
    "a folder of core/": includes(
        "core/route/*.c", "stream/stream.h", "../stream/stream.h", "core/stream/stream.h",
        "base/../stream/stream.h", "cluster/env.h", "plugins/muc/room.h", "route/test_mock.h")
    | includes("core/base/*.h", "route/route.h") | includes("core/route/deep/*.c", "stream/stream.h")
    | includes("core/unlisted/*.c", "route/route.h") | includes("core/main/*.c", "storage/sql/sql.h"),
    "a folder of cluster/": includes("cluster/wire/*.c", "cluster/node/node.h", "../node/node.h",
                                     "plugins/muc/room.h") | includes("cluster/*.h", "cluster/wire/wire.h"),
    "a table of folders": {
        "core/README.md": "| `base/` | a | libc |\n| `route/` | b | stream |\n| `stream/` | c | route |\n",
        "cluster/README.md": "| `wire/` | a | libc |\n| `node/` | b | wire |\n| `wire/` | c | node |\n"},
    "a file calls": {"plugins/layers/call.c": "void f(void)\n{\n\tup(1, 2);\n}\n",
                     "plugins/layers/pointer.c": "static const struct ops ops = { .run = up };\n",
                     "plugins/layers/data.c": "int g(void) { return top[0]; }\n",
                     "plugins/layers/macro.c": "void h(void) { UP; }\n",
                     "plugins/layers/inline.c": "int k(void) { return get(); }\n",
                     "plugins/layers/unlisted.c": ""},
    "more than eight files": ring("plugins/ring", 9),
    "the daemon names": each(
        "core/route/*.c", 'f("muc");', 'f("mu" "c");', 'f("?svc:muc/1");', 'mk_plugin_runs_for(\n"ping", j);',
        "#include <meerkat/svc/muc.h>", "f(MK_NS_ROOM);", '#define NS "urn:xmpp:ping"', 'f("jabber:x:oob");',
        "f(\"<x xmlns='http://jabber.org/protocol/amp'/>\");", 'f("http://jabber.org/protocol/muc#user");')
    | each("cluster/wire/*.h", 'f("muc");') | {"core/route/accepted.c": 'f("urn:xmpp:ping");\n'},
    "a test expects any": bodies(*("with %s: f()" % call for call in (
        "pytest.raises(Exception)", "raises(BaseException)", "pytest.raises(Exception) as e",
        "pytest.raises((OSError, AssertionError))", "pytest.raises(expected_exception=Exception)"))),
    "a test ignores any": bodies("with contextlib.suppress(OSError, Exception): f()", *(
        "try: f()\nexcept" + rest for rest in (
            ": pass", " Exception: return", " (OSError, AssertionError): ...", " Exception as e: print(e)"))),
    "an assertion has": bodies(*("assert " + condition for condition in (
        "True", "a == b or True", "a and (b or 1)", "a == 'x' or 'y'", "(a == b, 'why')", "a.b == a.b",
        "len(a) >= 0", "0 <= len(a)", "(x.ok for x in a)", "all(x or True for x in a)", "'' in a",
        "not False"))),
    "a comparison lacks": bodies("f()\na == b", "f()\na in b, 'why'"),
    "a test is empty": bodies("pass", "'Only a docstring.'", "return\nassert f()")
    | each("plugins/ping/test_*.py", "def test_it(): f()\ndef test_it(): g()"),
    "helpers are imported": bodies("from test_a import b", "from wire.test_a import (b)",
                                   "import os, test_a as b", "from . import test_a"),
    "a unit test asserts": each("core/route/*_test.c", "assert_true(1);", "assert_false(false);",
                                "assert_true(f(a) == 0 ||\n\ttrue);"),
    "two public headers": {"core/include/meerkat/svc/a.h": '/*\n * a.h - "svc:a/1"\n */\n',
                           "core/include/meerkat/z.h": '#define MK_GIVES_A "svc:a/1"\n'},
    "a mutant": {"cluster/home/home.c": ""},
    "promises": code("/* TODO: x */", "// FIXME", "/* XXX */", "/* todo */", 'f("Not yet implemented");',
                     'f("feature-not-implemented"); /* TODO */'),
    "lines longer": code("x" * 111, "\t" + "x" * 103, "x\t" * 14),
    "a folder named": dict.fromkeys((
        "core/util/a.c", "plugins/ping/common/a.h", "misc/a.c", "core/utils/a.c", "test/helpers/a.py"), ""),
    "a folder without": {root + "/new/a.c": "" for root in (
        "core", "cluster", "plugins", "plugins/lib", "plugins/portable", "auth", "storage")},
    "a file is missing": {"Makefile.am": "if A\ndist_man_MANS = man/a.1\nendif\nnodist_a_SOURCES = a.c\n"
                                         "b = b.txt\n# EXTRA_DIST = c.txt\nEXTRA_DIST = d\n"}
    | dict.fromkeys(("man/a.1", "a.c", "b.txt", "c.txt", "d.txt", ".github/a.yml"), ""),
    "a check could not run": bodies("("),
}
