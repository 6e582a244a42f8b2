#!/usr/bin/env bash
#
# mutants.sh - does the simulator find mistakes?
#
# Builds link/mesh_test again with one mistake at a time, and runs it until it fails. Ends with
# 1 if one of the mistakes is not found, or its line is no longer in the code. `make
# check-mutants` runs it with what it needs:
#
#     CC, FLAGS     to compile a file of cluster/
#     REST          objects and libraries to link with it; what is missing comes from there
#
# Without REST it only looks whether each line is in the code, as test/lint.sh does.

set -uo pipefail
src=$(cd "$(dirname "$0")/.." && pwd)
tmp=$(mktemp -d)
trap 'rm -rf "$tmp"' EXIT
missed=0

# mutant FILE WHAT LINE INSTEAD: the line as it is, without its indent
mutant() {
	local file=$1 what=$2 seeds
	LINE=$3 INSTEAD=$4 perl -ne '
		$found += s/^(\s*)\Q$ENV{LINE}\E$/$1$ENV{INSTEAD}/;
		print;
		END { exit($found == 1 ? 0 : 1) }' "$src/$file" >"$tmp/mutant.c" || {
		echo "$file does not have this line once: $3"
		missed=1
		return
	}
	[ -n "${REST-}" ] || return
	# shellcheck disable=SC2086 # lists
	$CC $FLAGS -c "$tmp/mutant.c" -o "$tmp/mutant.o" && $CC "$tmp/mutant.o" $REST -o "$tmp/test" || exit 2
	if seeds=$("$tmp/test" 1 500); then
		echo "NOT FOUND: $what"
		missed=1
	elif [[ $seeds != seed* ]]; then
		echo "CRASHED: $what"
		missed=1
	else
		echo "found by ${seeds%%,*}: $what"
	fi
}

mutant member/member.c 'accusations of others do not count' \
	'return patience[could][did < could ? did : could] + m->extra_time;' 'return patience[could][0];'
mutant member/member.c 'who is silent could still accuse' \
	'if (y == k || m->slot[y] == NULL || !is_heard(m, m->slot[y], now))' \
	'if (y == k || m->slot[y] == NULL)'
mutant member/member.c 'a suspect has no time to answer' \
	'if (e->m.state == MK_MEMBER_SUSPECT && now - e->m.since >= patience_with(m, k, now))' \
	'if (e->m.state == MK_MEMBER_SUSPECT)'
mutant member/member.c 'who still counts on a node says that it has heard it' \
	'mk_usec age = e != NULL ? now - e->heard : INT64_MAX;' \
	'mk_usec age = e != NULL && mk_member_is_visible(&e->m) ? 0 : INT64_MAX;'
mutant member/member.c 'a clone may have the name of a living node' \
	'return MK_REFUSED_NAME;' 'return MK_REFUSED_NOT;'
mutant member/member.c 'a new process does not end the old one' \
	'if (k < 0 || e->m.epoch != who->epoch) {' 'if (k < 0) {'
mutant link/mesh.c 'who has no data any more keeps its old epoch' \
	'if (why == MK_REFUSED_EPOCH)' 'if (false)'
mutant link/mesh.c 'the first half of a frame is thrown away' \
	'l->in.n -= used;' 'l->in.n = 0;'
mutant link/mesh.c 'nobody hears of new nodes' \
	'dial_soon(m, place_set(m, who, MK_LINK_CONTROL));' 'continue;'
mutant link/mesh.c 'a link that ended is not dialled again' \
	'dial_later(m, l->place);' 'l->place->next = INT64_MAX;'
mutant directory/share.c 'a change is left out now and then' \
	'r->next += n;' 'r->next += n + (r->next % 16 == 0);'
mutant directory/share.c 'what changes during a copy is not told' \
	'r->is_copying = !r->is_last || r->cells.n > 0;' \
	'if (!(r->is_copying = !r->is_last || r->cells.n > 0)) r->next = s->seq + 1;'
mutant directory/share.c 'sessions of a hidden node stay visible' \
	'r->is_visible = mk_member_is_visible(m);' 'r->is_visible = true;'
mutant directory/directory.c 'who stood to the right of its place stays there' \
	'copy(&cells[k - 1], &cells[k]);' 'break;'
mutant home/home.c 'a registrar forgets whom it let have an account' \
	'if (find(h, account, from, &p))' 'if (find(h, account, from, &p) && p.flags != GRANTED)'
mutant home/home.c 'a new registrar does not wait for what the last one granted' \
	'if (!h->is_ready || insists)' 'if (true)'
mutant home/home.c 'a new process decides before it knows what the others have' \
	'if (h->conf.others == 0 ? now - h->calm < CALM : others < h->conf.others && now - h->began < MISSING)' \
	'if (0)'
mutant home/home.c 'an account is granted, though another node has got it meanwhile' \
	'if (!is_registrar(h, g->account, g->insists) || find(h, g->account, g->peer, &p)) {' 'if (false) {'
mutant home/home.c 'two nodes keep one account' \
	'h->conf.lost(h->conf.arg, account);' 'return;'
mutant home/home.c 'nobody looks for doubles after a split' \
	'h->parts = MK_DIRECTORY_PARTS;' 'h->parts = 0;'
mutant home/home.c 'a claim is forgotten when its link ends' \
	'mk_list_push(&h->later, &c->node);' 'mk_list_init(&c->node);'
mutant home/home.c 'what has ended stays in the directory' \
	'mk_share_remove(h->conf.share, &p);' ';'
exit $missed
