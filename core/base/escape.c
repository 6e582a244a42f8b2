/*
 * base/escape.c - see meerkat/escape.h
 */
#include <meerkat/escape.h>

#include "base/ban.h"

bool mk_percent_decode(char *out, struct mk_str s, char plus)
{
	bool is_valid = true;
	size_t n = 0;

	for (size_t k = 0; k < s.n; k++, n++) {
		const int64_t byte = s.p[k] == '%' && s.n - k > 2 ? mk_hex_number(s.p + k + 1, 2) : -1;

		is_valid &= s.p[k] != '%' || byte >= 0;
		out[n] = byte >= 0 ? (char)byte : s.p[k] == '+' ? plus : s.p[k];
		is_valid &= out[n] != '\0';
		k += byte >= 0 ? 2 : 0;
	}
	out[n] = '\0';
	return is_valid && mk_utf8_valid(out, n);
}

void mk_buf_add_json_string(struct mk_buf *b, struct mk_str s)
{
	size_t done = 0;

	mk_buf_addc(b, '"');
	for (size_t k = 0; k < s.n; k++) {
		const unsigned char c = (unsigned char)s.p[k];

		if (c >= ' ' && c != '"' && c != '\\')
			continue;
		mk_buf_add(b, s.p + done, k - done);
		if (c < ' ' && c != '\n')
			mk_buf_printf(b, "\\u%04x", c);
		else
			mk_buf_add(b, (char[]){ '\\', c == '\n' ? 'n' : (char)c }, 2);
		done = k + 1;
	}
	if (done < s.n)
		mk_buf_add(b, s.p + done, s.n - done);
	mk_buf_addc(b, '"');
}
