#!/bin/sh
#
# venv.sh - makes build-venv/, with the Python of .python-version and the libraries of test/requirements.txt
#
# It does nothing if that folder is up to date.

set -eu
cd "$(dirname "$0")/.."
python=python$(cat .python-version)
wanted=$(pwd && "$python" --version && cat test/requirements.txt)
[ "$wanted" != "$(cat build-venv/complete 2>/dev/null)" ] || exit 0
"$python" -m venv --clear build-venv
build-venv/bin/pip install -q -r test/requirements.txt
printf '%s\n' "$wanted" >build-venv/complete
