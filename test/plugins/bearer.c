/* For test_storage_contract.py: a second source of tokens, which knows "sesame", but only in a job. */
#include <meerkat/svc/logins.h>

static enum mk_auth_answer known(struct mk_inst *, struct mk_arena *, struct mk_str,
	struct mk_cmd_asker *)
{
	return MK_AUTH_ELSEWHERE;
}

static enum mk_auth_answer check(struct mk_inst *, struct mk_store *, struct mk_arena *,
	struct mk_str token, struct mk_cmd_asker *out)
{
	if (!mk_str_eqz(token, "sesame"))
		return MK_AUTH_UNKNOWN;
	*out = (struct mk_cmd_asker){ .size = sizeof *out, .is_token = true, .name = "test" };
	return MK_AUTH_YES;
}

static int start(struct mk_inst *i)
{
	static const struct mk_bearer_svc bearer = { sizeof bearer, known, check, NULL };

	return mk_service_offer(i, "bearer", 1, &bearer);
}

MK_PLUGIN(bearer, "bearer", .flags = MK_PLUGIN_GLOBAL, .version = "1.0",
	.license = "BSD-2-Clause", .summary = "A source of tokens, for tests.", .start = start)
