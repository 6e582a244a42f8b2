# A plugin's README becomes the text of its manual page.
#
# What only authors of plugins need (hooks, threads, tests, ...) is left out, and so are tables
# of settings: the page has them from the plugin itself.

function inline(s,    out, i, part, n, parts) {
	gsub(/\\/, "\\e", s)
	while (match(s, /\[[^]]*\]\([^)]*\)/)) {               # [text](where)
		part = substr(s, RSTART, RLENGTH)
		i = index(part, "](")
		out = substr(part, 2, i - 2)
		if (part ~ /\(https?:/)
			out = out " (" substr(part, i + 2, length(part) - i - 2) ")"
		s = substr(s, 1, RSTART - 1) out substr(s, RSTART + RLENGTH)
	}
	n = split(s, parts, "`")
	out = parts[1]
	for (i = 2; i <= n; i++) {
		part = parts[i]
		if (i % 2 == 0) {
			gsub(/-/, "\\-", part)
			part = "\\fB" part "\\fR"
		}
		out = out part
	}
	while (match(out, /\*\*[^*]+\*\*/))
		out = substr(out, 1, RSTART - 1) "\\fB" substr(out, RSTART + 2, RLENGTH - 4) "\\fR" \
			substr(out, RSTART + RLENGTH)
	return out
}
function text(s) {
	sub(/^[ \t]+/, "", s)
	s = inline(s)
	print (s ~ /^[.']/ ? "\\&" : "") s
}
function code(s) {
	if (!in_code)
		print ".PP\n.nf"
	in_code = 1
	needs_break = 0
	gsub(/\\/, "\\e", s)
	gsub(/-/, "\\-", s)
	print "\\&    " s
}
function ends_code() {
	if (in_code)
		print ".fi"
	in_code = 0
}
# The first cell is a term, the others say what it is. If there are several, each gets its column's heading.
function row(line,    n, cell, i, lines) {
	gsub(/\\\|/, "\001", line)
	n = split(substr(line, 2), cell, "|")
	for (i = 1; i < n; i++) {
		gsub(/^ +| +$/, "", cell[i])
		gsub(/\001/, "|", cell[i])
	}
	if (!in_table) {
		in_table = 1
		is_settings = cell[1] == "setting" && cell[2] == "default" || cell[1] == "file"
		for (i = 2; i < n; i++)
			heading[i] = n > 3 && cell[i] != "" ? cell[i] ": " : ""
		return
	}
	if (is_settings || cell[1] ~ /^-+$/)
		return
	if (cell[1] != "")
		term = cell[1]
	print ".TP"
	text(term)
	for (i = 2; i < n; i++) {
		if (cell[i] == "")
			continue
		if (lines++)
			print ".br"
		text(heading[i] cell[i])
	}
	if (!lines)
		print "\\&"
}

NR == 1 { next }                       # its title
/^```/ { ends_code(); in_table = 0; is_fenced = !is_fenced; needs_break = 1; next }
is_fenced { if (!is_skipped) code($0); next }
/^<!--/ { next }
/^(- )?(\*\*)?(Hooks?|Memory|Threads?|Tests?|Testing|Files|Internals|Timing|Fuzzing)[ ,:*(]/ { is_skipped = 1; next }
/^$/ || /^#/ || /^\*\*/ || /^- / { is_skipped = 0 }
is_skipped { next }
/^$/ { ends_code(); in_table = 0; needs_break = 1; next }
/^## Settings$/ { next }
/^##+ / { ends_code(); in_table = 0; sub(/^#+ /, ""); print ".SS " inline($0); needs_break = 0; next }
/^\|/ { ends_code(); row($0); needs_break = 0; next }
/^    / && (in_code || needs_break) { code(substr($0, 5)); next }
/^- / { ends_code(); in_table = 0; print ".IP \\(bu 2"; needs_break = 0; text(substr($0, 3)); next }
{
	ends_code()
	if (needs_break || in_table || /^\*\*/)
		print ".PP"
	in_table = needs_break = 0
	text($0)
}
END { ends_code() }
