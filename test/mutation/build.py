"""Makes a copy of a build in which mutants can be turned on at run time.

make prefers a source file in the build folder to the one in the source tree. So the instrumented
files go into the copy, and all other objects are reused.
"""

import shutil
import subprocess
from collections.abc import Iterable, Mapping
from pathlib import Path

from . import source

SWITCH = Path(__file__).with_name("switch.c")


def make(root: Path, normal: Path, copy: Path, numbers: Mapping[source.Condition, int],
         unit_tests: Iterable[str]) -> None:
    """`copy` must be beside `normal`, because dependency files can hold relative paths."""
    if copy.exists():
        shutil.rmtree(copy)
    shutil.copytree(normal, copy, symlinks=True, ignore=shutil.ignore_patterns("*_test", "*.log"))
    for file in {c.file for c in numbers}:
        own = {c: n for c, n in numbers.items() if c.file == file}
        (copy / file).write_text(source.instrument((root / file).read_text(), own))
    (copy / "mutation.mk").write_text(f"""\
include Makefile
CPPFLAGS += -iquote $(srcdir)/$(@D)
CFLAGS += -O1 -w
LIBS += switch.o
ARFLAGS = cr
LTO_CFLAGS =
LTO_LDFLAGS = $(NO_LTO)
mutated = meerkatd $(plugin_PROGRAMS) {" ".join(unit_tests)}
mutated: $(mutated)
$(mutated): | switch.o
switch.o: ; $(CC) -O2 -fPIC -c {SWITCH}
""")
    # Without -o, make could run automake, which writes to the source tree.
    subprocess.run(["make", "-s", "-f", "mutation.mk", "-o", "Makefile", "-o", "config.h", "mutated"],
                   cwd=copy, check=True, stdout=subprocess.DEVNULL)
