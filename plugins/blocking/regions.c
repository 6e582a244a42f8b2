/*
 * blocking/regions.c - the lists of an account whose home is another region
 *
 * A question is three lines: an enum mk_blocking_what, the account, the other address.
 * The answer is '1' or '0'.
 */
#include "blocking.h"

#include <meerkat/carry.h>
#include <meerkat/svc/blocking.h>

#include "../lib/text/text.h"

int regions_check(struct mk_inst *i, struct mk_store *st, unsigned region, const struct mk_jid *account,
	const struct mk_jid *other, unsigned what)
{
	const char *question = mk_arena_printf(mk_store_arena(st), "%u\n%s\n%s", what, mk_jid_full(account),
		mk_jid_full(other));
	struct mk_str answer;
	int r = mk_region_query(i, st, region, mk_jid_domain(account), mk_strz(question), &answer);

	return r < 0 ? -MK_EAGAIN : mk_str_eqz(answer, "1");
}

static struct mk_str take_line(struct mk_str *text)
{
	struct mk_str line = { text->p, 0 };

	take_until(text, '\n', &line);
	return line;
}

static int answer(struct mk_inst *i, struct mk_store *st, struct mk_str, struct mk_str question,
	struct mk_str *answer_out)
{
	struct mk_jid *account = NULL, *other = NULL;
	int64_t what;
	int r = -MK_EINVAL;

	if (mk_parse_int(take_line(&question), 1, MK_BLOCKING_OTHER, &what) == 0 &&
	    mk_jid_parse(take_line(&question), &account) == 0 && mk_jid_parse(question, &other) == 0)
		r = mk_region_of(account) != 0 ? -MK_EAGAIN
			: mk_blocking_check(i, st, account, other, (enum mk_blocking_what)what);
	mk_jid_unref(&account);
	mk_jid_unref(&other);
	*answer_out = r == 1 ? MK_STR("1") : MK_STR("0");
	return r < 0 ? r : 0;
}

int regions_start(struct mk_inst *i)
{
	static const struct mk_region_answers answers = { sizeof answers, answer };

	return mk_service_offer(i, MK_REGION_ANSWERS, 1, &answers);
}
