"""Which package each installed file belongs to: debian/ and rpm/meerkat.spec.

Most plugins belong to the package `meerkat`, and need no line anywhere. One that needs a library
which not everybody has gets a package of its own, or a place in one that needs the same library.
"""

import glob
import os
import re
import subprocess

from mk.server import BUILD, ROOT, is_sanitized

# What the package `meerkat` may need. All of them are small, or on every system anyway.
LIBRARIES = {"ld-linux-x86", "libc", "libcurl-gnutls", "libevent", "libgmp", "libgnutls", "libhogweed",
             "libidn", "libidn2", "libjansson", "libm", "libnettle", "libpam", "libresolv", "libsqlite3",
             "libevent_core", "libqrencode", "libunbound", "libxml2", "libyaml", "libz",
             "libarchive", "libpcre2", "libunistring", "liburing"}


def read(*path):
    with open(os.path.join(ROOT, *path)) as f:
        return f.read()


def files_of(root, pattern):
    """As dh_install understands it: a file, or all files of a folder."""
    found = set()
    for path in glob.glob(os.path.join(root, pattern)):
        found |= {path} if os.path.isfile(path) else {
            os.path.join(folder, name) for folder, _, names in os.walk(path) for name in names}
    return {os.path.relpath(path, root) for path in found}


def packages(root):
    """The files of each package but `meerkat`, which has the rest."""
    return {os.path.basename(path)[:-len(".install")]: {
        name for line in read(path).splitlines() for name in files_of(root, line)}
        for path in glob.glob(os.path.join(ROOT, "debian", "meerkat-*.install"))}


def needs(path):
    """The libraries that a program or a plugin names, without their versions."""
    out = subprocess.run(["objdump", "-p", path], check=True, capture_output=True, text=True).stdout
    return {re.sub(r"(-[\d.]+)?\.so.*", "", name) for name in re.findall(r"NEEDED +(\S+)", out)}


def test_each_plugin_is_in_a_package_that_has_its_libraries(installed):
    others = set().union(*packages(installed).values())
    programs = files_of(installed, "usr/lib/any/meerkat/1") | files_of(installed, "usr/*bin/*")
    assert len(programs) > 50
    scripts = {"usr/sbin/meerkat-" + name for name in ("backup", "certbot", "restore-account")}
    scripts.add("usr/bin/meerkat-export-to")
    of_sanitizers = "lib(a|t|ub)san|libgcc_s" if is_sanitized(BUILD) else "lib(a|t|ub)san"
    for path in sorted(programs - others - scripts):
        strange = {lib for lib in needs(os.path.join(installed, path))
                   if lib not in LIBRARIES and not re.search(of_sanitizers, lib)}
        assert not strange, (
            "%s needs %s, which users of the package meerkat should not have to install. Give it a "
            "package of its own: debian/README.md tells how." % (path, ", ".join(sorted(strange))))


def test_no_file_is_in_two_packages(installed):
    seen = {}
    for package, files in packages(installed).items():
        assert re.search("^Package: %s$" % package, read("debian", "control"), re.M), package
        for path in files:
            assert seen.setdefault(path, package) == package, path


def test_a_plugin_and_its_manual_page_are_together(installed):
    for package, files in packages(installed).items():
        plugins = {os.path.basename(f)[:-3] for f in files if f.endswith(".so")}
        pages = {os.path.basename(f)[len("meerkat-"):-2] for f in files if f.endswith(".7")}
        assert plugins == pages, package


def test_rpm_packages_have_the_same_plugins():
    spec = read("rpm", "meerkat.spec")
    sections = dict(re.findall(r"^%files (\S+)\n(.*?)(?=^%files|^%changelog)", spec, re.M | re.S))
    excluded = set(re.search(r"case \$name in\n *(.*?)\)", spec).group(1).split(" | "))
    elsewhere = set()
    for path in glob.glob(os.path.join(ROOT, "debian", "meerkat-*.install")):
        plugins = set(re.findall(r"meerkat/1/(\S+)\.so", read(path)))
        name = os.path.basename(path)[len("meerkat-"):-len(".install")]
        if plugins:
            assert set(re.findall(r"^%\{plugindir\}/(\S+)\.so", sections[name], re.M)) == plugins
        elsewhere |= plugins
    assert excluded == elsewhere


def test_the_rpm_decides_on_each_optional_library():
    libraries = set(re.findall(r"(?m)^MK_OPTIONAL\w*\(\[(\w+)", read("configure.ac")))
    decided = set(re.findall(r"--with(?:%\{.*?\})?-(\w+)", read("rpm", "meerkat.spec")))
    assert libraries - decided == {"s3", "webpush"}


def test_the_rpm_creates_the_user_and_owns_its_folders():
    spec = read("rpm", "meerkat.spec").replace("%{_localstatedir}", "/var")
    assert read("etc", "sysusers.d", "meerkat.conf").splitlines()[-1] in spec
    owned = re.findall(r"%dir %attr\((\d+), meerkat, meerkat\) (\S+)", spec)
    assert {(path, mode) for mode, path in owned} == set(
        re.findall(r"(?m)^d (\S+) (\d+)", read("etc", "tmpfiles.d", "meerkat.conf")))


def test_the_rpm_for_authors_has_the_files_of_meerkat_dev(installed):
    section = re.search(r"^%files devel\n(.*?)^%files", read("rpm", "meerkat.spec"), re.M | re.S).group(1)
    folders = {"_bindir": "usr/bin", "_includedir": "usr/include", "_libdir": "usr/lib/any",
               "_datadir": "usr/share", "_mandir": "usr/share/man"}
    named = [files_of(installed, folders[macro] + rest)
             for macro, rest in re.findall(r"^%\{(\w+)\}(\S+)", section, re.M)]
    assert all(named) and set().union(*named) == packages(installed)["meerkat-dev"]
