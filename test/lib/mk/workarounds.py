"""The workarounds that a build declares, and the variables that set them for a whole run of tests."""

import functools
import json
import os
import subprocess
import tempfile


@functools.cache
def declared(build):
    """{name: whether it weakens a protection}, from the descriptors of the core and all plugins."""
    with tempfile.NamedTemporaryFile("w", suffix=".yml") as config:
        json.dump({"server": {"plugin_dirs": [os.path.join(build, "modules")]}}, config)
        config.flush()
        answer = subprocess.run([os.path.join(build, "meerkatd"), "--describe", "-c", config.name],
                                input='{"command": "workarounds", "args": {}}\n', stdout=subprocess.PIPE,
                                text=True, check=True).stdout
    return {row["name"]: row["weakens"] for row in json.loads(answer)["rows"]}


def apply_environment(config, build):
    """Applies MEERKAT_TEST_COMPATIBILITY and MEERKAT_TEST_WORKAROUNDS_OFF to all host types. In the second,
    `weakening` stands for all workarounds that weaken a protection."""
    settings = {}
    if compatibility := os.environ.get("MEERKAT_TEST_COMPATIBILITY"):
        settings["compatibility"] = compatibility
    for word in os.environ.get("MEERKAT_TEST_WORKAROUNDS_OFF", "").split():
        names = [n for n, weakens in declared(build).items() if weakens] if word == "weakening" else [word]
        settings.setdefault("workarounds_off", []).extend(sorted(names))
    for host_type in config.get("host_types", {}).values() if settings else ():
        off = host_type.get("workarounds_off", []) + settings.get("workarounds_off", [])
        host_type.update(settings | host_type | ({"workarounds_off": off} if off else {}))
