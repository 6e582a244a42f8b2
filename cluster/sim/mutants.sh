#!/usr/bin/env bash
#
# mutants.sh - checks that the simulator finds injected bugs
#
# Builds link/mesh_test again with one bug at a time, and runs it until it fails. Ends with
# 1 if one of the bugs is not found, or its line is no longer in the code. `make
# check-mutants` runs it with what it needs:
#
#     CC, FLAGS     to compile a file of cluster/
#     REST          objects and libraries to link with it; what is missing comes from there
#
# Without REST it only checks that each line is in the code, as test/lint.sh does.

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
	'return suspect_time[could][did < could ? did : could] + m->extra_time;' 'return suspect_time[could][0];'
mutant member/member.c 'a silent node counts as a possible accuser' \
	'if (y == k || m->slot[y] == NULL || !is_reachable(m, m->slot[y], now))' \
	'if (y == k || m->slot[y] == NULL)'
mutant member/member.c 'a suspect has no time to answer' \
	'if (e->m.state == MK_MEMBER_SUSPECT && now - e->m.since >= suspect_time_of(m, k, now))' \
	'if (e->m.state == MK_MEMBER_SUSPECT)'
mutant member/member.c 'a node testifies for any member that it sees as alive' \
	'mk_usec age = e != NULL ? now - e->last_frame : INT64_MAX;' \
	'mk_usec age = e != NULL && mk_member_is_visible(&e->m) ? 0 : INT64_MAX;'
mutant member/member.c 'a clone may have the name of a living node' \
	'return MK_REFUSED_NAME;' 'return MK_REFUSED_NOT;'
mutant member/member.c 'a new process does not end the old one' \
	'if (k < 0 || e->m.epoch != who->epoch) {' 'if (k < 0) {'
mutant link/mesh.c 'a node that lost its data keeps its low epoch' \
	'if (why == MK_REFUSED_EPOCH)' 'if (false)'
mutant link/mesh.c 'the first half of a frame is thrown away' \
	'l->in.n -= used;' 'l->in.n = 0;'
mutant link/mesh.c 'announced nodes are not dialled' \
	'dial_soon(m, target_set(m, who, MK_LINK_CONTROL));' 'continue;'
mutant link/mesh.c 'a link that ended is not dialled again' \
	'dial_later(m, l->target);' 'l->target->next = INT64_MAX;'
mutant directory/share.c 'a change is left out now and then' \
	'r->next += n;' 'r->next += n + (r->next % 16 == 0);'
mutant directory/share.c 'changes during a snapshot are not sent' \
	'r->in_snapshot = !r->is_last || r->cells.n > 0;' \
	'if (!(r->in_snapshot = !r->is_last || r->cells.n > 0)) r->next = s->seq + 1;'
mutant directory/share.c 'sessions of an unreachable node stay visible' \
	'r->is_visible = mk_member_is_visible(m);' 'r->is_visible = true;'
mutant directory/directory.c 'entries do not move left after a removal' \
	'copy(&cells[k - 1], &cells[k]);' 'break;'
mutant home/home.c 'a default owner forgets its grants' \
	'if (find(h, account, from, &p))' 'if (find(h, account, from, &p) && p.flags != GRANTED)'
mutant home/home.c 'a new default owner does not wait for the grants of the last one' \
	'if (!h->is_ready || is_forced)' 'if (true)'
mutant home/home.c 'a new process decides before it knows what the others have' \
	'if (is_early)' 'if (false)'
mutant home/home.c 'an account is granted, though another node has got it meanwhile' \
	'if (!is_default_owner(h, g->account, g->is_forced) || find(h, g->account, g->peer, &p)) {' 'if (false) {'
mutant home/home.c 'two nodes keep one account' \
	'h->conf.lost(h->conf.arg, account);' 'return;'
mutant home/home.c 'there is no scan for conflicts after a split' \
	'h->parts = MK_DIRECTORY_PARTS;' 'h->parts = 0;'
mutant home/home.c 'an ownership request is forgotten when its link ends' \
	'mk_list_push(&h->deferred, &c->node);' 'mk_list_init(&c->node);'
mutant home/home.c 'a released account stays in the directory' \
	'mk_share_remove(h->conf.share, &p);' ';'
exit $missed
