"""image.py ROOT PACKAGES - carries out the Containerfile in a bare Debian, and runs the result

Run by run.sh, in a mount and PID namespace. PACKAGES stands for the folder build-packages.
"""

import glob
import json
import os
import shutil
import subprocess
import sys
import time

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib"))
import mk  # noqa: E402
from mk.installed import own_network  # noqa: E402

root, packages = sys.argv[1:]


def build():
    """Returns the instructions that describe how to run the image."""
    image = {}
    with open("etc/containers/Containerfile") as f:
        lines = [x for x in f.read().replace("\\\n", "").splitlines() if x and x[0] != "#"]
    for word, rest in (line.split(" ", 1) for line in lines):
        if word == "RUN":
            subprocess.run(["chroot", root, "sh", "-c", rest], check=True)
        elif word == "COPY":
            *patterns, target = rest.split()
            os.makedirs(root + target, exist_ok=True)
            for pattern in patterns:
                source, = glob.glob(pattern.replace("build-packages", packages))
                shutil.copy(source, root + target)
        else:
            assert word in "ARG FROM USER VOLUME EXPOSE HEALTHCHECK ENTRYPOINT CMD".split(), word
            image[word] = json.loads(rest[rest.index("["):]) if "[" in rest else rest
    return image


class Container:
    domain, port = "chat.example", 5222
    cafile = root + "/var/lib/meerkat/config/certs/chat.example/fullchain.pem"


def run(image):
    inside = ["chroot", "--userspec=" + image["USER"], root, "env", "-i", "MEERKAT_DOMAIN=chat.example",
              "PATH=/usr/local/bin:/usr/sbin:/usr/bin"]
    subprocess.run([*inside, *image["ENTRYPOINT"], "secrets", "/etc/meerkat/secrets"], check=True)
    for folder in image["VOLUME"], "/run/meerkat", "/tmp":
        subprocess.run(["mount", "--bind", root + folder, root + folder], check=True)
    subprocess.run(["mount", "-o", "remount,bind,ro", root], check=True)
    for is_first in True, False:
        server = subprocess.Popen([*inside, *image["ENTRYPOINT"], *image["CMD"]])
        deadline = time.monotonic() + 60
        while subprocess.run([*inside, *image["HEALTHCHECK"]], capture_output=True).returncode != 0:
            assert server.poll() is None and time.monotonic() < deadline
            time.sleep(0.1)
        if is_first:
            subprocess.run([*inside, "meerkatctl", "setup", "chat.example", "alice", "her own secret"],
                           check=True)
        mk.Client(Container, mk.Account("alice", "chat.example", "her own secret")).login().close()
        server.terminate()
        assert server.wait(60) == 0


built = build()
with own_network():
    run(built)
print("== the image serves as its own user, with a read-only root, and keeps its accounts")
