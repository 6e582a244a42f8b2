"""Turns the rounds of `peers.py` into a table and a plot, and writes them into the manual."""

import html
import pathlib
import re
from collections.abc import Mapping, Sequence
from statistics import median

# For each server, the figures of each round.
Rounds = Mapping[str, Sequence[Mapping[str, float]]]

# heading and unit
FIGURES = {"memory": ("memory per person", "KiB"), "message": ("CPU per message", "ms"),
           "login": ("CPU per login", "ms"), "resume": ("CPU per resumption", "ms"),
           "disk": ("disk writes per message", "KB"), "latency": ("delivery time, p99", "ms"),
           "message-pgsql": ("CPU per message, with PostgreSQL", "ms"),
           "login-pgsql": ("CPU per login, with PostgreSQL", "ms"),
           "resume-pgsql": ("CPU per resumption, with PostgreSQL", "ms"),
           "latency-pgsql": ("delivery time, p99, with PostgreSQL", "ms")}
HEADLINES = {key: FIGURES[key] for key in ("memory", "message", "login", "latency")}
PAGE, PLOT = "docs/cluster/performance.md", "docs/images/peers.svg"
BEGIN, END = "<!-- written by test/bench/peers.py -->", "<!-- end of the table -->"
BEGIN_CLUSTERS = "<!-- written by test/bench/peers.py with MongooseIM -->"
# in pixels
PANEL_WIDTH, LABEL_WIDTH, LONGEST_BAR, LINE = 400, 125, 200, 22


def number(value: float) -> str:
    """Two significant digits, or all before the decimal point."""
    return f"{value:,.{0 if value >= 10 else 1 if value >= 1 else 2}f}"


def table(rounds: Rounds, with_ranges: bool, figures: Mapping[str, tuple[str, str]] = FIGURES) -> str:
    def cell(values: list[float], unit: str) -> str:
        low, high = number(min(values)), number(max(values))
        spread = f" ({low} to {high})" if with_ranges and low != high else ""
        return f"{number(median(values))} {unit}{spread}"
    lines = ["| | " + " | ".join(rounds) + " |", "|---" * (len(rounds) + 1) + "|"]
    for key, (heading, unit) in figures.items():
        cells = [cell([run[key] for run in runs], unit) for runs in rounds.values()]
        lines.append("| " + " | ".join([heading, *cells]) + " |")
    return "\n".join(lines)


def plot(rounds: Rounds) -> str:
    """A bar chart of the medians for each figure, on linear scales from zero."""
    panel_height = (len(rounds) + 2) * LINE
    lines = [f'<svg xmlns="http://www.w3.org/2000/svg" width="{2 * PANEL_WIDTH}" '
             f'height="{(len(FIGURES) + 1) // 2 * panel_height}" font-family="sans-serif" font-size="13">',
             '<rect width="100%" height="100%" fill="white"/>']
    for k, (key, (heading, unit)) in enumerate(FIGURES.items()):
        x, y = k % 2 * PANEL_WIDTH + 10, k // 2 * panel_height + LINE
        lines.append(f'<text x="{x}" y="{y}" font-weight="bold">{heading}</text>')
        medians = {name: median(run[key] for run in runs) for name, runs in rounds.items()}
        for row, (name, value) in enumerate(medians.items()):
            y += LINE
            length = round(LONGEST_BAR * value / max(medians.values())) if value > 0 else 0
            lines += [f'<text x="{x}" y="{y}">{html.escape(name)}</text>',
                      f'<rect x="{x + LABEL_WIDTH}" y="{y - 12}" width="{length}" height="15" '
                      f'fill="{"#999" if row else "#b5651d"}"/>',
                      f'<text x="{x + LABEL_WIDTH + length + 6}" y="{y}">{number(value)} {unit}</text>']
    return "\n".join([*lines, "</svg>\n"])


def with_table(page: pathlib.Path, begin: str, rows: str) -> str:
    """The page's text, with these rows in place of the table that follows the marker `begin`."""
    parts = re.split(f"(?s){begin}.*?{END}", page.read_text())
    if len(parts) != 2:
        raise ValueError(f"{page} must have one table between {begin} and {END}")
    return f"{begin}\n\n{rows}\n\n{END}".join(parts)


def write_manual(root: pathlib.Path, rounds: Rounds) -> None:
    texts = {PLOT: plot(rounds), PAGE: with_table(root / PAGE, BEGIN, table(rounds, True))}
    for path, text in texts.items():
        (root / path).write_text(text)


def factors(rounds: Rounds) -> str:
    """MongooseIM's medians as multiples of Meerkat's, so that each measured figure stands in one place."""
    sizes = [name.removeprefix("Meerkat, ") for name in rounds if name.startswith("Meerkat, ")]

    def factor(key: str, size: str) -> str:
        ours, theirs = (median(run[key] for run in rounds[f"{server}, {size}"])
                        for server in ("Meerkat", "MongooseIM"))
        return f"{number(theirs / ours)} times"
    lines = ["| MongooseIM, compared with Meerkat | " + " | ".join(sizes) + " |",
             "|---" * (len(sizes) + 1) + "|"]
    for key, (heading, _) in HEADLINES.items():
        lines.append("| " + " | ".join([heading, *(factor(key, size) for size in sizes)]) + " |")
    return "\n".join(lines)


def write_clusters(root: pathlib.Path, rounds: Rounds) -> None:
    texts = {PAGE: with_table(root / PAGE, BEGIN_CLUSTERS, table(rounds, True, HEADLINES)),
             "README.md": with_table(root / "README.md", BEGIN_CLUSTERS, factors(rounds))}
    for path, text in texts.items():
        (root / path).write_text(text)
