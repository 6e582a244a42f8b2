#!/usr/bin/env bash
#
# lint.sh - rules that a grep can check, one line each
#
# Prints a line for each broken rule with the places; ends with 1 if there is
# any. Looks at what git knows (in a tarball: at all files).

set -uo pipefail
cd "$(dirname "$0")/.." || exit 1

if git rev-parse --is-inside-work-tree >/dev/null 2>&1; then
	mapfile -t files < <(git ls-files -- '*.c' '*.h' | while read -r f; do
		[ ! -e "$f" ] || echo "$f"; done)
else
	mapfile -t files < <(find . -name '*.c' -o -name '*.h' | sed 's|^\./||' | grep -v '^build')
fi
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
			# Blank out what is not code, but keep the lines.
			$text =~ s{(/\*.*?\*/|//[^\n]*|"(?:\\.|[^"\\\n])*")}
				{my $x = $1; $x =~ s/[^\n]/ /g; $x}gse;
			my $n = 0;
			for my $line (split /\n/, $text) {
				$n++;
				print "  $file:$n: $line\n" if $line =~ /$pattern/;
			}
		}' "$pattern" "$@"
}

# rule TEXT PLACES
rule() {
	if [ -n "$2" ]; then
		printf '%s:\n%s\n' "$1" "$2"
		broken=1
	fi
}

select_files() { printf '%s\n' "${files[@]}" | grep -E "$1" || true; }
mapfile -t all < <(select_files '.')
# The list of what is banned names it.
mapfile -t code < <(select_files '.' | grep -v '^core/base/ban\.h$')
# Tables of test data read better unwrapped.
mapfile -t wrapped < <(select_files '.' | grep -vE '_test\.c$|^storage/suite/')
mapfile -t outside_loop < <(select_files '^core/' | grep -vE '^core/(loop|net|main|ctl)/')

rule 'banned: unbounded or unsafe C functions' "$(places \
	'\b(strcpy|strcat|sprintf|vsprintf|gets|strtok|alloca|system|popen|scanf)\s*\(' "${code[@]}")"
rule 'banned: random numbers that can be guessed (use mk_random)' "$(places \
	'\b(s?rand|s?random|[dlm]rand48|rand_r)\s*\(' "${code[@]}" | grep -v '^  test/bench/')"
rule 'the wall clock is for stamps, not for waiting (mk_now_usec, mk_cond_wait)' "$(places \
	'\bCLOCK_REALTIME\b' "${code[@]}" | grep -vE '^  (core/base/time\.c|.*_test\.c|test/)')"
rule 'banned: queries with escaped text (use parameters)' "$(places \
	'\b(PQescape\w*|mysql_real_escape\w*|sqlite3_exec_printf|sqlite3_mprintf)\s*\(' "${code[@]}")"
rule 'FNV is written once (use <meerkat/hash.h>)' "$(places \
	'(?i)\b(0x0*(100000001b3|1000193|cbf29ce484222325|811c9dc5)|1099511628211|16777619|14695981039346656037|2166136261)[ul]*\b' \
	"${code[@]}" | grep -v '^  core/include/meerkat/hash\.h:')"
rule 'libevent: evhttp, evdns, evtag and OpenSSL bufferevents are not for us' "$(places \
	'\b(evhttp_\w+|evdns_\w+|evtag_\w+|bufferevent_openssl\w*)\s*\(' "${code[@]}")"

mapfile -t parsers < <(places '\b(xmlCreate\w*ParserCtxt|xmlNew\w*ParserCtxt|xmlRead(Memory|File|Doc|Fd|IO)|xmlSAXUserParse\w*|xmlParse\w+)\s*\(' \
	"${code[@]}" | sed 's/^  \([^:]*\):.*/\1/' | sort -u)
[ ${#parsers[@]} -le 1 ] || rule 'more than one file makes XML parsers (S-01)' "$(printf '  %s\n' "${parsers[@]}")"
rule 'XML parser options that resolve or load (S-01)' "$(places \
	'\bXML_PARSE_(NOENT|DTDLOAD|DTDATTR|DTDVALID|XINCLUDE|HUGE)\b' "${code[@]}")"

# Include lines hold strings, so not through places().
# Storage backends may also include storage/sql/ and storage/remote/, and tests the headers of the core that they are linked with.
mapfile -t modules < <(select_files '^(plugins|auth|storage)/' | grep -vE '^storage/(suite/|.*_(test|fuzz|suite|server)\.c$)')
rule 'a plugin includes more than <meerkat/...>, libraries, its own folder and plugins/lib/' "$(
	perl -ne '
		if (my ($name) = /^\s*#\s*include\s+(?|"([^"]+)"|<([^>]*\.\.[^>]*)>)/) {
			my ($own) = $ARGV =~ m{^([^/]+/[^/]+/)};
			my $path = $ARGV =~ s{[^/]+$}{$name}r;
			1 while $path =~ s{[^/.]+/\.\./}{};
			my $allowed = -e $path && (index($path, $own) == 0 || $path =~ m{^plugins/lib/}
				|| $own =~ m{^storage/} && $path =~ m{^storage/(sql|remote)/});
			$allowed ||= $ARGV =~ /_(test|fuzz)\.c$/ && $name !~ /\.\./ && -e "core/$name";
			print "  $ARGV:$.: $_" unless $allowed;
		}
		close ARGV if eof;' "${modules[@]}")"
rule 'libcurl is used by plugins/http-client/, storage/remote/ and core/ctl/ alone' "$(
	grep -nE '#\s*include\s+<curl' "${all[@]}" /dev/null |
		grep -vE '^(plugins/http-client|plugins/lib/libcurl|storage/remote|core/ctl)/' | sed 's/^/  /')"
rule 'public headers include only each other and libc' "$(
	for f in core/include/meerkat/*.h; do
		grep -HnE '^\s*#\s*include\s+("|<(libxml|gnutls|event|sqlite|libpq|yaml|jansson|stringprep))' "$f" | sed 's/^/  /'
	done)"
# The table of core/README.md is the rule: a row names what its folder may include, and all of
# that stands above it. So the arrows run one way. cluster/ has such a table, too.
# arrows ROOT PREFIX: the prefix is what includes of the folders of ROOT begin with
arrows() {
	local files
	mapfile -t files < <(select_files "^$1/" | grep -vE '_(test|fuzz|bench)\.c$|/test_[a-z_]*\.h$')
	perl -ne '
		BEGIN {
			($root, $prefix) = splice @ARGV, 0, 2;
			open my $in, "<", "$root/README.md" or die "$root/README.md: $!";
			while (<$in>) {
				my ($folder, $may) = /^\| `([a-z]+)\/` \|.*\| ([^|]*) \|$/ or next;
				$may{$folder}{$_} = 1 for $may =~ /^all\b/ ? @above : $may =~ /\w+/g;
				for my $up (grep { !$is_above{$_} && -d "$root/$_" } keys %{$may{$folder}}) {
					print "  $root/README.md: $folder/ stands above $up/, which it may include\n";
				}
				$is_above{$folder} = 1;
				push @above, $folder;
			}
		}
		my ($folder) = $ARGV =~ /^$root\/([a-z]+)\//;
		print "  $ARGV:$.: $_" if /^\s*#\s*include\s+"$prefix([a-z]+)\//
			&& $1 ne $folder && $1 ne "base" && !$may{$folder}{$1};
		close ARGV if eof;' "$1" "$2" "${files[@]}"
}
rule 'a folder of core/ includes what core/README.md does not allow it' "$(arrows core '')"
rule 'a folder of cluster/ includes what cluster/README.md does not allow it' "$(arrows cluster cluster/)"
rule 'a mutant of the simulator has lost its line' "$(bash cluster/sim/mutants.sh | sed 's/^/  /')"
rule 'libevent is used by loop/, net/, main/ and ctl/ alone' "$(
	grep -nE '#\s*include\s+<event' "${outside_loop[@]}" /dev/null 2>/dev/null | sed 's/^/  /')"
rule 'promises instead of code' "$(grep -nE '\b(TODO|FIXME|XXX)\b|not (yet )?implemented' \
	"${all[@]}" /dev/null | grep -v 'feature-not-implemented' | sed 's/^/  /')"
rule 'lines longer than 110 columns' "$(
	for f in "${wrapped[@]}"; do
		expand -t8 "$f" | awk -v f="$f" 'length($0) > 110 { print "  " f ":" FNR ": " length($0) " columns" }'
	done)"
rule 'a folder named util, common, misc or helpers' "$(
	printf '%s\n' "${all[@]}" | grep -E '(^|/)(util|utils|common|misc|helpers)/' | sed 's/^/  /')"
for folder in core/*/ core/tools/*/ plugins/*/ plugins/lib/*/ auth/*/ storage/*/; do
	case $folder in core/include/ | '*'*) continue ;; esac
	[ -d "$folder" ] || continue
	[ -n "$(ls "$folder"*.c 2>/dev/null)" ] || continue
	[ -f "${folder}README.md" ] || rule 'a folder without README.md' "  $folder"
done

[ $broken = 0 ] && echo 'all rules hold'
exit $broken
