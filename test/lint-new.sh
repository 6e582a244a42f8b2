#!/usr/bin/env bash
#
# lint-new.sh - clang-format, clang-tidy, flake8 and mypy on files that are younger than these checks
#
#     test/lint-new.sh [FILE...]
#     test/lint-new.sh --part K/N COMMIT
#     test/lint-new.sh --samples
#
# Without FILE it checks all files that git did not have at the commit `since`, and follows fewer
# paths through each function: that takes a third of the time. The folder
# build/ must be configured, and what is generated must be built. Ends with 1 if there is a
# finding. .clang-tidy and test/flake8 tell what is asked for; mypy reads no tests.
#
# The formatter checks the C files and headers that git did not have at the commit `formatted_since`.
#
# --part also checks all those files. But the static analyzer, which takes nearly all of the time, gets only
# the 150 with the most new lines since COMMIT, and the Kth of N shares of the others.
#
# --samples checks the tools themselves: each file of test/lint/refused must be refused, with every
# finding that it names after "expect:".
#
# If MEERKAT_CACHE names a folder, clang-tidy and flake8 skip a file that has passed before with the same
# text, headers, checks and version.

set -uo pipefail
cd "$(dirname "$0")/.." || exit 2
since=$(test/compat/commit.sh 0.1.0-1) || exit 2
formatted_since=488d97de
# Versions format differently. Debian 12 and 13 both have this one.
formatter=clang-format-19

if [ "${1-}" = --samples ]; then
	bad=0
	for sample in test/lint/refused/*.{c,py}; do
		output=$(test/lint-new.sh "$sample" 2>&1)
		[ $? = 1 ] || { echo "$sample: not refused" && bad=1; }
		expected=$(grep -oP 'expect: \K\S+' "$sample") || { echo "$sample: expects nothing" && bad=1; }
		for finding in $expected; do
			# clang-tidy quotes the source, comments included.
			grep -v 'expect: ' <<<"$output" | grep -F -- "$finding" >/dev/null ||
				{ echo "$sample: no finding $finding" && bad=1; }
		done
	done
	[ $bad = 1 ] || echo 'all samples are refused'
	exit $bad
fi

part=1/1 changed=
if [ "${1-}" = --part ]; then
	part=$2 changed=$(git diff --numstat --no-renames "$3" -- '*.c' | LC_ALL=C sort -rn | sed -n 1,150p) || exit 2
	shift 3
fi
is_analyzed() {
	[[ $part = 1/1 || $changed = *"$1"* ]] || (($(cksum <<<"$1" | cut -d ' ' -f 1) % ${part#*/} + 1 == ${part%/*}))
}

paths=()
if [ $# = 0 ]; then
	paths=(--extra-arg={-Xclang,-analyzer-config,-Xclang,max-nodes=75000})
	# Old plugins in test/compat/abi stay as they were.
	mapfile -t found < <(git diff -M --diff-filter=A --name-only "$since" -- \
		'*.c' '*.py' 'test/*/run' ':!test/compat/abi' ':!test/lint/refused')
	[ ${#found[@]} -gt 0 ] || { echo "no file is newer than $since, or git lacks that commit"; exit 2; }
	mapfile -t headers < <(git diff -M --diff-filter=A --name-only "$formatted_since" -- '*.h' ':!test/compat/abi')
	set -- "${found[@]}" "${headers[@]}"
fi

test/lint/flags.sh build || exit 2

c=() unanalyzed=() python=() sources=() tools=()
for f; do
	case $f in
	*.c) if is_analyzed "$f"; then c+=("$f"); else unanalyzed+=("$f"); fi ;;
	*.py) python+=("$f") ;;&
	*/test_*.py | test/sim/sample.py) ;;
	test/lint/*.py) sources+=("$f") ;;
	test/sim/*.py | test/mutation/*.py | test/selection.py | test/timeouts.py | test/lib/mk/sim.py) tools+=("$f") ;;
	test/*/run) python+=("$f") ;;
	test/*.py) ;;
	*.py) sources+=("$f") ;;
	esac
done

# tidy [OPTION...] FILE. A file in $passed has the checksums of all that FILE included when it last passed.
# shellcheck disable=SC2317 # called through xargs
tidy() {
	local file=${*: -1} sums=
	[ -z "$passed" ] || sums=$passed/$({ echo "$checks $*" && cat "$file"; } | sha256sum | cut -c 1-40)
	clang-tidy-22 --quiet --warnings-as-errors='*' -p build "$@" 2>/dev/null || return 1
	[ -n "$sums" ] || return 0
	clang-22 -M -MT '' @build/compile_flags.txt "$file" | tr ' ' '\n' | sed -n "s|^$PWD/||; /[.][a-z]/p" |
		xargs -r sha256sum >"$sums.$$"
	mv "$sums.$$" "$sums"
}
passed=${MEERKAT_CACHE:+$MEERKAT_CACHE/clang-tidy}
checks=$(clang-tidy-22 --version | grep -i version | cat - .clang-tidy build/compile_flags.txt |
	sed "s|$PWD||g" | sha256sum)
export passed checks
export -f tidy
[ -z "$passed" ] || { mkdir -p "$passed" && find "$passed" -type f -mtime +30 -delete; }

unchecked() {
	if [ -n "$passed" ]; then
		python3 test/lint/unchecked.py "$passed" "$checks${paths[*]:+ ${paths[*]}}" "$@"
	else
		printf '%s\n' "$@"
	fi
}

# style FILE...: flake8. The file $known has the checksums of those that have passed.
style() {
	local known sums
	[ -n "$passed" ] || { flake8 --config test/flake8 "$@"; return; }
	known=$MEERKAT_CACHE/flake8-$(flake8 --version | cat - test/flake8 | sha256sum | cut -c 1-40)
	touch "$known" && sums=$(sha256sum "$@") || return
	sums=$(grep -vxFf "$known" <<<"$sums") || return 0
	cut -c 67- <<<"$sums" | xargs -d '\n' flake8 --config test/flake8 && echo "$sums" >>"$known"
}

tidy_all() {
	[ $# = 0 ] || unchecked "$@" | xargs -r -d '\n' -n 1 -P "$(nproc)" bash -c 'tidy "$@"' tidy "${paths[@]}"
}

# format FILE...: a file that was only moved is not new.
format() {
	local old
	old=$(git ls-tree -r --name-only "$formatted_since" &&
		git diff -M --diff-filter=R --name-only "$formatted_since" -- '*.[ch]') || return
	realpath --relative-to=. "$@" | { grep '[.][ch]$' | grep -vxFf <(echo "$old") || true; } |
		xargs -r -d '\n' $formatter --dry-run --Werror && return
	echo "format these files with: $formatter -i FILE"
	return 1
}

bad=0
format "$@" || bad=1
tidy_all "${c[@]}" || bad=1
paths=('--checks=-clang-analyzer-*')
tidy_all "${unanalyzed[@]}" || bad=1
[ ${#python[@]} = 0 ] || style "${python[@]}" || bad=1
[ ${#sources[@]} = 0 ] || mypy --strict --ignore-missing-imports --cache-dir=/dev/null \
	"${sources[@]}" || bad=1
# These use the harness, whose older parts have no annotations.
[ ${#tools[@]} = 0 ] || mypy --strict --ignore-missing-imports --cache-dir=/dev/null --follow-imports=skip \
	--allow-untyped-decorators --allow-subclassing-any "${tools[@]}" || bad=1
[ $bad = 1 ] || echo "$# files, no finding"
exit $bad
