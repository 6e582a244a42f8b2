/*
 * jid/profile.c - the stringprep profiles by libidn
 */
#include "jid/profile.h"

#include <unistr.h>

#include "base/assert.h"
#include "base/ban.h"

#define PROFILE_MAX 40                 /* steps; those of libidn have 20    */

int mk_prep_decode(struct mk_str s, uint32_t *out)
{
	int n = 0;

	for (size_t at = 0; at < s.n; n++) {
		int length = u8_mbtoucr(&out[n], (const uint8_t *)s.p + at, s.n - at);

		if (length < 0 || out[n] == 0)
			return -1;
		at += (size_t)length;
	}
	return n;
}

int mk_prep_encode(const uint32_t *in, size_t n, char *out, size_t size)
{
	int k = 0;

	for (size_t i = 0; i < n; i++) {
		int length = u8_uctomb((uint8_t *)out + k, in[i], (int)size - k);

		if (length < 0)
			return -1;
		k += length;
	}
	return k;
}

/* The profile without its rule on directions. libidn has a flag for that, but XMPP's
 * profiles are not marked to heed it. */
static void any_direction(const Stringprep_profile *profile, Stringprep_profile out[PROFILE_MAX])
{
	size_t n = 0;

	for (; profile->operation != 0; profile++)
		if (profile->operation != STRINGPREP_BIDI) {
			mk_assert(n < PROFILE_MAX - 1);
			out[n++] = *profile;
		}
	out[n] = (Stringprep_profile){ 0 };
}

int mk_prep_profile(struct mk_str s, const Stringprep_profile *profile,
                    Stringprep_profile_flags flags, char *out)
{
	uint32_t once[MK_PREP_RAW_MAX + 1], twice[MK_PREP_RAW_MAX + 1];
	Stringprep_profile own[PROFILE_MAX];
	size_t n, m;
	int r;

	if (flags & STRINGPREP_NO_BIDI) {
		any_direction(profile, own);
		profile = own;
	}
	r = mk_prep_decode(s, once);
	if (r < 0)
		return -MK_EJID;
	n = (size_t)r;
	if (stringprep_4i(once, &n, MK_PREP_RAW_MAX, flags, profile) != STRINGPREP_OK ||
	    n == 0)
		return -MK_EJID;
	memcpy(twice, once, n * sizeof *once);
	m = n;
	if (stringprep_4i(twice, &m, MK_PREP_RAW_MAX, flags, profile) != STRINGPREP_OK ||
	    m != n || memcmp(once, twice, n * sizeof *once) != 0)
		return -MK_EJID;
	r = mk_prep_encode(once, n, out, MK_JID_PART_MAX);
	return r > 0 ? r : -MK_EJID;
}
