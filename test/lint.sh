#!/usr/bin/env bash
#
# lint.sh - rules for the sources and the tests
#
# Prints a line for each broken rule with the places; ends with 1 if there is
# any. Looks at what git does not ignore (in a tarball: at all files). With -v it
# also names the rules that hold. Each rule needs samples in lint/samples.py.

set -uo pipefail
cd "$(dirname "$0")/.." || exit 1
verbose=${1-}

# A check that breaks finds nothing, so the last rule reports what the checks wrote to standard error.
errors=$(mktemp) || exit 1
trap 'rm -f "$errors"' EXIT
export LC_ALL=C.UTF-8
exec 2>"$errors" </dev/null

named() {
	if [ -e .git ] && git rev-parse >/dev/null 2>&1; then
		git ls-files --cached --others --exclude-standard -- "$1" | while read -r f; do
			[ ! -e "$f" ] || echo "$f"; done
	else
		find . -name "$1" | sed 's|^\./||' | grep -v '^build'
	fi
}
mapfile -t files < <(named '*.[ch]')
mapfile -t python < <(named '*.py' | grep -E '^test/|/test_')
broken=0

# places of a pattern in files, comments and strings left out
places() {
	local pattern=$1
	shift
	[ $# -gt 0 ] || return 0
	perl -e '
		my $pattern = shift;
		for my $file (@ARGV) {
			open my $in, "<", $file or die "$file: $!";
			local $/; my $text = <$in>;
			next if $text !~ /$pattern/;
			# Blank out what is not code, but keep the lines.
			$text =~ s{(/\*.*?\*/|//[^\n]*|"(?:\\.|[^"\\\n])*"|\x27\\?.\x27)}
				{$1 =~ tr/\n/ /cr}gse;
			my @lines = split /\n/, $text;
			while ($text =~ /$pattern/g) {
				my $n = substr($text, 0, $-[0]) =~ tr/\n//;
				print "  $file:", $n + 1, ": $lines[$n]\n";
			}
		}' "$pattern" "$@"
}

# rule TEXT PLACES
rule() {
	if [ -n "$2" ]; then
		printf '%s:\n%s\n' "$1" "$2"
		broken=1
	elif [ "$verbose" = -v ]; then
		echo "holds: $1"
	fi
}

select_files() { printf '%s\n' "${files[@]}" | grep -E "$1" || true; }
mapfile -t all < <(select_files '.')
# The list of what is banned names it.
mapfile -t code < <(select_files '.' | grep -v '^core/base/ban\.h$')
# Tables of test data read better unwrapped.
mapfile -t wrapped < <(select_files '.' | grep -vE '_test\.c$|^storage/suite/')

# Names that are also ordinary words count only where they are called.
rule 'banned: unbounded or unsafe C functions' "$(places \
	'\b(__builtin_)?((strcpy|strcat|v?sprintf|strtok|alloca|strn?dupa|popen|v?scanf)\b|(gets|system)\)?\s*\()' \
	"${code[@]}")"
rule 'banned: random numbers that can be guessed (use mk_random)' "$(places \
	'\b((srand|srandom|[dejlmns]rand48(_r)?|rand_r|s?random_r)\b|(rand|random)\)?\s*\()' "${code[@]}" |
	grep -v '^  test/bench/')"
rule 'the wall clock is for stamps, not for waiting (mk_now_usec, mk_cond_wait)' "$(places \
	'\b(CLOCK_REALTIME\w*|gettimeofday|timespec_get)\b' "${code[@]}" |
	grep -vE '^  (core/base/time\.c|[^:]*_test\.c|test/)')"
rule 'banned: queries with escaped text (use parameters)' "$(places \
	'\b(PQescape\w*|mysql_(real_)?escape\w*|sqlite3_(exec_|v?m|v?sn)printf)\b' "${code[@]}")"
rule 'FNV is written once (use <meerkat/hash.h>)' "$(places \
	'(?i)\b(0x0*(100000001b3|1000193|cbf29ce484222325|811c9dc5)|1099511628211|16777619|14695981039346656037|2166136261)[ul]*\b' \
	"${code[@]}" | grep -vE '^  core/include/meerkat/hash\.h:')"
# core/store implements the paging. A credential source returns one list of the length that its caller asks for.
rule 'a loop pages through rows by hand (use <meerkat/cursor.h>)' "$(places \
	'\bmk_rows \w+ = \{[^}]*\btrue\b|\b(while|for) \([^{\n]*\brows(\.|->)more\b' "${wrapped[@]}" |
	grep -vE '^  (core/store/|test/|auth/internal/internal\.c:)')"
# A region's move waits for another move, and not for a row.
rule 'a loop counts its attempts after a conflict (use <meerkat/update.h>)' "$(places \
	'\bfor \([^;]*;[^;]*\bMK_(E|STORE_)CONFLICT\b[^;]*;[^;]*\+\+\)' "${wrapped[@]}" |
	grep -vE '^  (storage/|test/|plugins/region/move\.c:)')"
rule 'libevent: evhttp, evdns, evtag and OpenSSL bufferevents are not for us' "$(places \
	'\b(evhttp_|evdns_|evtag_|bufferevent_openssl)\w+' "${code[@]}")"

rule 'only core/xml/parse.c makes XML parsers (S-01)' "$(places \
	'\bxml((Create|New)\w*ParserCtxt|(Ctxt)?Read(Memory|File|Doc|Fd|IO)|ReaderFor\w+|NewTextReader\w*|Recover\w+|(SAX|SAXUser)?Parse[A-Z]\w*)\b' \
	"${code[@]}" | grep -v '^  core/xml/parse\.c:')"
rule 'XML parser options that resolve or load (S-01)' "$(places \
	'\b(XML_PARSE_(NOENT|DTDLOAD|DTDATTR|DTDVALID|XINCLUDE|HUGE)|xmlSubstituteEntitiesDefault|xmlXIncludeProcess\w*)\b' \
	"${code[@]}")"

# These print lines that begin with the kind of the fault.
findings=$(python3 test/lint/includes.py "${all[@]}" && python3 -B test/lint/features.py "${all[@]}" &&
	python3 test/lint/calls.py "${all[@]}" && python3 test/lint/assertions.py "${python[@]}") ||
	echo "a script in test/lint ended with status $?" >&2
found() { sed -n "s/^$1 /  /p" <<<"$findings"; }

rule 'a plugin includes more than <meerkat/...>, libraries, its own folder and plugins/lib/' "$(found plugin)"
rule 'libcurl is used by plugins/http-client/, storage/remote/ and core/ctl/ alone' "$(found libcurl)"
rule 'libevent is used by core/{loop,net,main,ctl}/, cluster/node/ and plugins/names/ alone' "$(found libevent)"
rule 'public headers include only each other and libc' "$(found public)"
rule 'a folder of core/ includes what core/README.md does not allow it' "$(found core)"
rule 'a folder of cluster/ includes what cluster/README.md does not allow it' "$(found cluster)"
rule 'a table of folders could allow a cycle of includes' "$(found cycle)"
rule 'a file calls a later part of its folder, or its README does not list it' "$(found part)"
rule 'more than eight files call each other in a circle' "$(found circle)"
rule 'the daemon names a plugin or a namespace that core/README.md does not list' "$(found feature)"

rule 'a test expects any failure (name the exception, or match its text)' "$(found raises)"
rule 'a test ignores any failure (name the exception)' "$(found swallows)"
rule 'an assertion has a condition that is always true' "$(found true)"
rule 'a comparison lacks its assert' "$(found unasserted)"
rule 'a test is empty, returns early, or has the name of an earlier one' "$(found dead)"
# `import *` is allowed: it runs another file's tests again, with other fixtures.
rule 'helpers are imported from a test file (move them to test/lib/support)' "$(grep -HnP \
	'^\s*(from [\w.]*\btest_\w+ import (?!\*)|(from [\w.]+ )?import [^#]*\btest_\w)' "${python[@]}" |
	sed 's/^/  /')"
rule 'a unit test asserts a constant' "$(places \
	'\bassert_(true\(([^;]*\|\|)?\s*(1|true)|false\(\s*(0|false))\s*\)' "${code[@]}")"

# A header names its service in its second line or in a macro. The daemon would take one for the other.
rule 'two public headers have a service of the same name' "$(
	perl -ne '
		if ($ARGV =~ m{^core/include/} && ($. == 2 || /^#define/) && m{"(svc:[\w.-]+/\d+)"}) {
			print "  $first{$1}: $1\n  $ARGV: $1\n" if ($first{$1} //= $ARGV) ne $ARGV;
		}
		close ARGV if eof;' "${files[@]}")"
rule 'a mutant of the simulator has lost its line' "$(bash cluster/sim/mutants.sh | sed 's/^/  /')"
rule 'promises instead of code' "$(
	grep -HnE '\b(TODO|FIXME|XXX)\b|(/\*|//) *(todo|fixme)\b|[Nn]ot (yet )?implemented' "${all[@]}" | sed 's/^/  /')"
rule 'lines longer than 110 columns' "$(perl -ne '
	chomp;
	1 while s/\t/" " x (8 - $-[0] % 8)/e;
	print "  $ARGV:$.: ", length, " columns\n" if length > 110;
	close ARGV if eof;' "${wrapped[@]}")"
rule 'a folder named util, common, misc or helpers' "$(
	printf '%s\n' "${all[@]}" "${python[@]}" | grep -E '(^|/)(utils?|common|misc|helpers?)/' | sed 's/^/  /')"
rule 'a folder without README.md' "$(
	for folder in core/*/ cluster/*/ plugins/{,lib/,portable/}*/ auth/*/ storage/*/; do
		if compgen -G "$folder*.c" >/dev/null && [ ! -s "${folder}README.md" ]; then
			echo "  $folder"
		fi
	done)"
# An unpacked tarball also has generated files.
rule 'a file is missing from the tarball (add it to the nearest Makefile.inc)' "$(
	[ ! -f Makefile.am ] || [ -f .tarball-version ] || named '*' | python3 test/lint/tarball.py)"
rule 'a check could not run' "$(sed 's/^/  /' "$errors")"

[ $broken = 0 ] && echo 'all rules hold'
exit $broken
