#!/bin/sh
#
# run.sh - runs the tests for `./quickstart test`, and ends with "N passed, N failed"
#
# quickstart has built the server, and passes its options as the arguments.

set -eu
cd "$(dirname "$0")/.."
root=$PWD
[ $# = 6 ] || { echo 'run ./quickstart test' >&2 && exit 2; }
build=$1 suite=$2 parts=$3 make=$4 install=$5 coverage=$6

say() { printf '%s\n' "$@"; }  # each argument is a line
die() { printf 'quickstart: %s\n' "$*" >&2; exit 1; }
cpus() { getconf _NPROCESSORS_ONLN 2>/dev/null || echo 2; }

passed=0 failed=0 skipped=0

# Tests wait for about half of their time.
test_jobs() { say "${MEERKAT_TEST_JOBS:-$((2 * $(cpus)))}"; }

# Filters a list of unit test programs. Those that start a database server are no quick tests.
of_suite() {
	with_server='^storage/(pgsql|mysql|redis)/'
	case $suite in
	quick) grep -Ev "$with_server" ;;
	rest) grep -E "$with_server" ;;
	*) cat ;;
	esac
}

# The unit test programs that MEERKAT_TEST_UNITS matches; with MEERKAT_TEST_PART=K/N the Kth of N shares.
unit_programs() {
	part_of=${MEERKAT_TEST_PART:-1/1}
	make -C "$build" -s list-tests | of_suite | grep -E "${MEERKAT_TEST_UNITS:-.}" |
		awk -v k="${part_of%/*}" -v n="${part_of#*/}" 'NR % n == k - 1 { printf "%s ", $0 }'
}

# unallowed_skips LOG PROGRAM: the cases that it has skipped although test/allowed-skips.txt lacks them.
unallowed_skips() {
	sed -n '/ test(s), listed below/d; s/^\[  SKIPPED \] \([a-z].*\)/\1/p' "$1" | sort -u | while read -r case_; do
		grep -Eq "^unit +$2 +(.* )?$case_( |\$)" test/allowed-skips.txt ||
			say "$case_ was skipped, and test/allowed-skips.txt does not allow that"
	done
}

# A program that does not compile is reported by test_unit, which tries it again.
build_unit_tests() {
	say 'quickstart: building the unit tests'
	# shellcheck disable=SC2046 # a list
	make -C "$build" -s -k -j "$(cpus)" $(unit_programs) >"$build/check.log" 2>&1 || true
}

# show_progress TOTAL: reads the output of make check, and prints a dot or an F for each program.
show_progress() {
	ended=0
	while read -r result _; do
		case $result in
		PASS:) printf . ;;
		FAIL: | ERROR: | SKIP:) printf F ;;
		*) continue ;;
		esac
		ended=$((ended + 1))
		[ $((ended % 72)) != 0 ] && [ $ended != "$1" ] || printf ' [%3d%%]\n' $((100 * ended / $1))
	done
}

# Runs make check and counts cases: a cmocka program tells how many passed and
# failed; one that tells nothing (it crashed, or did not compile) counts as one.
test_unit() {
	find "$build" -name '*.trs' -exec rm -f {} +
	say '== unit tests'
	programs=$(unit_programs)
	{ make -C "$build" -s -k -j "$(test_jobs)" check check_PROGRAMS="$programs" 2>&1 && say 'make check: ok'; } |
		tee "$build/check.log" | show_progress "$(say "$programs" | wc -w)"
	grep -qx 'make check: ok' "$build/check.log" || status=1
	trs=$(find "$build" -name '*.trs' -not -path '*/meerkat-[0-9]*')
	for t in $trs; do
		log=${t%.trs}.log
		ok=$(sed -n 's/^\[  PASSED  \] \([0-9]*\) test(s).*/\1/p' "$log" |
			awk '{ n += $1 } END { print n + 0 }')
		# Newer versions of cmocka put the group's name before this count.
		bad=$(sed -n 's/^\[  FAILED  \].* \([0-9]*\) test(s).*/\1/p' "$log" |
			awk '{ n += $1 } END { print n + 0 }')
		if ! grep -q '^:test-result: PASS' "$t" && [ "$bad" = 0 ]; then
			bad=1
		elif [ "$ok" = 0 ] && [ "$bad" = 0 ]; then
			ok=1
		fi
		program=${log#"$build"/}
		skips=$(unallowed_skips "$log" "${program%.log}")
		[ -z "$skips" ] || bad=$((bad + $(say "$skips" | wc -l)))
		if [ "$bad" != 0 ]; then
			say "-- $program"
			tail -n 40 "$log"
			[ -z "$skips" ] || say "$skips"
		fi
		passed=$((passed + ok)) failed=$((failed + bad))
	done
	if [ "$status" != 0 ] && [ "$failed" = 0 ]; then
		say '-- check.log'
		grep -Ev '^  (CC|CCLD|AR|GEN) ' "$build/check.log" | tail -n 40
		failed=1
	fi
	say "unit tests: $passed passed, $failed failed"
}

# Without that version of Python, as on a bare Debian, the tests use the distribution's Python and libraries.
install_python_libraries() {
	[ "$install" = yes ] && "python$(cat .python-version)" --version >/dev/null 2>&1 || return 0
	test/venv.sh || die 'the Python libraries of the tests could not be installed: see the lines above'
}

find_python() {
	python=$root/build-venv/bin/python3
	[ ! -e build-venv/complete ] || return 0
	for python in /usr/bin/python3 python3; do
		! "$python" -c 'import pytest, slixmpp' 2>/dev/null || return 0
	done
	for python in /usr/bin/python3 python3; do
		! "$python" -c 'import pytest' 2>/dev/null || return 0
	done
	return 1
}

# What a JUnit file's test suites say of one of their counts.
junit() {
	sed 's/<testsuite /\n&/g' "$2" |
		sed -n "s/^<testsuite .*[ ]$1=\"\([0-9]*\)\".*/\1/p" |
		awk '{ n += $1 } END { print n + 0 }'
}

# The scripts that tests start must find the same Python.
run_pytest() {
	PATH=$(dirname "$(command -v "$python")"):$PATH MEERKAT_BUILD=$(cd "$build" && pwd) PYTHONDONTWRITEBYTECODE='' \
		"$python" -m pytest -c test/pytest.ini --rootdir test -p no:cacheprovider -q --suite="$suite" "$@" test
}

test_wire() {
	say '== tests against a running server'
	if ! find_python; then
		say 'no python3 with pytest'
		failed=$((failed + 1)) status=1
		return
	fi
	wait                           # for compile_python_tests
	report=$build/wire.xml
	rm -f "$report"
	workers='' wire_ok=yes
	# The tests of a file stay together, because they share servers and a simulation.
	! "$python" -c 'import xdist' 2>/dev/null || workers="-n $(test_jobs) --dist loadfile"
	# shellcheck disable=SC2086 # options
	run_pytest $workers --repeat-timeouts --junitxml "$report" ${MEERKAT_TEST_ARGS:-} || status=1 wire_ok=no
	if [ ! -f "$report" ]; then
		failed=$((failed + 1))
		return
	fi
	bad=$(($(junit failures "$report") + $(junit errors "$report")))
	[ $wire_ok = no ] || bad=0         # the report still has the time-outs that passed when repeated
	skip=$(junit skipped "$report")
	passed=$((passed + $(junit tests "$report") - bad - skip))
	failed=$((failed + bad)) skipped=$((skipped + skip))
	[ "$status" = 0 ] || [ "$failed" != 0 ] || failed=1
}

# Without this, each worker of pytest would compile all tests. Errors are reported when the tests run.
compile_python_tests() {
	marker=test/__pycache__/compiled-$suite
	if [ ! -e "$marker" ] && [ -z "${MEERKAT_TEST_ARGS:-}" ] && find_python && run_pytest --collect-only; then
		touch "$marker"
	fi
}

run_tests() {
	case $make${parts:- unit} in yes*unit*) build_unit_tests ;; esac
	status=0 started=$(date +%s)
	if [ "$coverage" = yes ]; then
		find "$build" -name '*.gcda' -exec rm -f {} +
		# A program that a test runs as another user can't write its counters, and would say so.
		export GCOV_ERROR_FILE=/dev/null
	fi
	case ${parts:-wire} in *wire*)
		install_python_libraries
		compile_python_tests >/dev/null 2>&1 & ;;
	esac
	for part in ${parts:-unit wire}; do
		case $part in
		unit) test_unit ;;
		wire) test_wire ;;
		esac
	done
	[ "$coverage" = no ] || python3 test/line_coverage.py "$build" || status=1
	[ "$failed" = 0 ] || status=1
	say "the tests took $(($(date +%s) - started)) s"
	[ "$suite" != quick ] || say './quickstart test --all adds the slow tests and those with outside servers'
	[ "$skipped" = 0 ] || say "skipped: $skipped"
	say "$passed passed, $failed failed"
	exit $status
}

run_tests
