"""Finds checks in Python tests that cannot fail, for test/lint.sh.

    assertions.py FILE...

Prints a line "KIND FILE:LINE: text" for each.
"""

import ast
import sys
from collections.abc import Iterator

ANY_EXCEPTION = {"Exception", "BaseException"}
# The harness reports a timeout, too, as an AssertionError.
ANY_FAILURE = ANY_EXCEPTION | {"AssertionError"}


def last_name(node: ast.AST) -> str:
    """'raises' for both `raises` and `pytest.raises`."""
    return node.attr if isinstance(node, ast.Attribute) else node.id if isinstance(node, ast.Name) else ""


def names(*nodes: ast.AST) -> set[str]:
    return {last_name(n) for node in nodes for n in ast.walk(node)}


def has_call(node: ast.AST) -> bool:
    return any(isinstance(n, ast.Call) for n in ast.walk(node))


def is_true_comparison(left: ast.expr, op: ast.cmpop, right: ast.expr) -> bool:
    if isinstance(op, ast.LtE):
        left, op, right = right, ast.GtE(), left
    if isinstance(left, ast.Call) and last_name(left.func) in ("len", "count"):
        return isinstance(op, ast.GtE) and isinstance(right, ast.Constant) and right.value == 0
    if isinstance(op, ast.In):
        return isinstance(left, ast.Constant) and left.value in ("", b"")
    return (isinstance(op, (ast.Eq, ast.Is, ast.GtE)) and type(left) is type(right)
            and ast.dump(left) == ast.dump(right) and not has_call(left))


def is_always_true(test: ast.expr) -> bool:
    """Whether the test, or one of the conditions that it joins, is true whatever the values are."""
    if isinstance(test, ast.Constant):
        return bool(test.value)
    if isinstance(test, (ast.Tuple, ast.List, ast.Set)):
        return any(not isinstance(e, ast.Starred) for e in test.elts)
    if isinstance(test, ast.BoolOp):
        return any(map(is_always_true, test.values))
    if isinstance(test, ast.UnaryOp) and isinstance(test.op, ast.Not):
        return isinstance(test.operand, ast.Constant) and not test.operand.value
    if isinstance(test, ast.Compare) and len(test.ops) == 1:
        return is_true_comparison(test.left, test.ops[0], test.comparators[0])
    if isinstance(test, ast.Call) and last_name(test.func) in ("all", "any") and test.args:
        items = test.args[0]
        return isinstance(items, (ast.GeneratorExp, ast.ListComp)) and is_always_true(items.elt)
    return isinstance(test, (ast.GeneratorExp, ast.Lambda, ast.JoinedStr))


def only_leaves(body: list[ast.stmt]) -> bool:
    """Whether the statements do nothing but print and go on."""
    for s in body:
        if isinstance(s, ast.Expr) and isinstance(s.value, ast.Call):
            if last_name(s.value.func) != "print":
                return False
        elif not (isinstance(s, (ast.Pass, ast.Continue, ast.Break, ast.Expr))
                  or isinstance(s, ast.Return) and s.value is None):
            return False
    return True


def findings(tree: ast.Module) -> Iterator[tuple[str, int]]:
    inspected = set()                  # `raises(...) as e`; the walk reaches a parent before its children
    for node in ast.walk(tree):
        if isinstance(node, ast.Call):
            called = last_name(node.func)
            if called == "raises":
                is_narrowed = node in inspected or any(k.arg == "match" for k in node.keywords)
                if names(*node.args[:1], *node.keywords) & (ANY_EXCEPTION if is_narrowed else ANY_FAILURE):
                    yield "raises", node.lineno
            elif called == "suppress" and names(*node.args) & ANY_FAILURE:
                yield "swallows", node.lineno
        elif isinstance(node, ast.withitem) and node.optional_vars:
            inspected.add(node.context_expr)
        elif isinstance(node, ast.ExceptHandler):
            if (node.type is None or names(node.type) & ANY_FAILURE) and only_leaves(node.body):
                yield "swallows", node.lineno
        elif isinstance(node, ast.Assert) and is_always_true(node.test):
            yield "true", node.lineno
        elif isinstance(node, ast.Expr):
            first = node.value.elts[0] if isinstance(node.value, ast.Tuple) else node.value
            if isinstance(first, ast.Compare):
                yield "unasserted", node.lineno
        elif isinstance(node, (ast.Module, ast.ClassDef)):
            seen = set()
            for test in node.body:
                if isinstance(test, ast.FunctionDef) and test.name.startswith("test_"):
                    returns_early = any(isinstance(s, ast.Return) for s in test.body[:-1])
                    if test.name in seen or returns_early or only_leaves(test.body):
                        yield "dead", test.lineno
                    seen.add(test.name)


if __name__ == "__main__":
    for path in sys.argv[1:]:
        with open(path, encoding="utf-8") as file:
            source = file.read()
        for kind, line in findings(ast.parse(source, path)):
            print("%s %s:%d: %s" % (kind, path, line, source.split("\n")[line - 1].strip()))
