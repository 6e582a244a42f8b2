"""Compares the rows of each command that a test runs with the fields that it declares (mk_command.result)."""

TYPES = {"text": str, "int": int, "bool": bool, "list": list, "object": dict}
# By command. Only declarations are kept: a test may load an older binary of the same plugin.
_declared = {}


def _find(words):
    names = (" ".join(map(str, words[:n])) for n in (2, 1))
    return next((name for name in names if name in _declared), None)


def check(server, words, rows, is_record=None):
    """words: the command's name, and maybe its arguments. is_record None: not known."""
    if not rows:
        return
    if _find(words) is None:
        try:
            table = server.request("commands").get("rows", [])
        except (OSError, ValueError):
            return                     # the command has stopped the server
        _declared.update({c["name"]: c["result"] for c in table if c.get("result")})
    name = _find(words)
    if name is None:
        return
    record, items = _declared[name]["record"], _declared[name]["items"]
    fields = {**record, **items} if is_record is None else record if is_record else items
    for row in rows[:100]:
        for key, value in row.items():
            assert key in fields or "*" in fields, "'%s' does not declare its field %s" % (name, key)
            assert value is None or key not in fields or type(value) is TYPES[fields[key]], \
                "'%s' declares %s as %s: %r" % (name, key, fields[key], value)
