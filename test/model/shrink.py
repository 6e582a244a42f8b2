"""Makes a failing plot short."""

from .steps import possible


def shrink(plot, fails, avoided=()):
    """Returns a plot for which fails(plot) still holds, and from which no single step can be left out.

    It leaves out runs of steps, first long ones and then shorter ones. A step whose precondition is gone
    with them goes too, so every candidate is a valid story.
    """
    tried = set()

    def is_better(candidate):
        key = (candidate.database, tuple(candidate.steps))
        if key in tried:
            return False
        tried.add(key)
        return fails(candidate)

    if plot.database != "sqlite" and not plot.cluster:
        candidate = possible(plot._replace(database="sqlite"), avoided)
        plot = candidate if is_better(candidate) else plot
    size = max(1, len(plot.steps) // 2)
    while True:
        before = end = len(plot.steps)
        while end > 0:
            start = max(0, end - size)
            candidate = possible(plot._replace(steps=plot.steps[:start] + plot.steps[end:]), avoided)
            plot = candidate if is_better(candidate) else plot
            end = min(start, len(plot.steps))
        if size == 1 and len(plot.steps) == before:
            return plot
        size = max(1, min(size, len(plot.steps)) // 2)
