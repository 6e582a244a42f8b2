# Copies a README, and replaces its line "**Manual**: [title](PAGE.md#section), ..." by the linked pages or
# sections. So a text stands once in docs/, and the plugin's manual page has it all the same.

function anchor(heading) {
	sub(/^#+ /, "", heading)
	heading = tolower(heading)
	gsub(/[^a-z0-9 _-]/, "", heading)
	gsub(/ /, "-", heading)
	return heading
}
# Without a section, the page's title is the section.
function copy(page, section,    line, level, is_fenced) {
	while ((getline line <page) > 0) {
		if (line ~ /^```/)
			is_fenced = !is_fenced
		if (!is_fenced && match(line, /^#+ /)) {
			if (level && RLENGTH <= level)
				break
			if (!level && (section == "" || anchor(line) == section))
				level = RLENGTH
			line = "#" line
		}
		if (level)
			print line
	}
	close(page)
	if (!level) {
		print FILENAME ": there is no " page "#" section >"/dev/stderr"
		exit 1
	}
	print ""
}

/^\*\*Manual\*\*/ { links = links $0; next }
/^## / || details != "" { details = details $0 "\n"; next }
{ print }
# The manual has the usual tasks, so it stands between the README's introduction and its sections.
END {
	folder = FILENAME
	sub(/[^\/]*$/, "", folder)
	print ""
	while (match(links, /\]\([^)]*\)/)) {
		split(substr(links, RSTART + 2, RLENGTH - 3), target, "#")
		links = substr(links, RSTART + RLENGTH)
		copy(folder target[1], target[2])
	}
	printf "%s", details
}
