/*
 * scenario/xml.c - looks into stanzas without parsing them
 */
#include "xml.h"

#include "../token.h"

#include <string.h>

bool xml_equals(struct span s, const char *text)
{
	return s.data && s.len == strlen(text) && memcmp(s.data, text, s.len) == 0;
}

bool xml_contains(struct span s, const char *text)
{
	return s.data && memmem(s.data, s.len, text, strlen(text));
}

struct span xml_attribute(struct span element, const char *name)
{
	struct token_attr a;

	if (!element.data || !token_attr_find(element.data, element.len, name, &a))
		return (struct span){ 0 };
	return (struct span){ a.value, a.value_len };
}

struct span xml_find(struct span s, const char *name)
{
	while (s.data && s.len > 1) {
		const char *tag = memchr(s.data + 1, '<', s.len - 1);

		if (!tag)
			break;
		s = (struct span){ tag, s.len - (size_t)(tag - s.data) };
		if (token_is(s.data, s.len, name))
			return s;
	}
	return (struct span){ 0 };
}

struct span xml_text(struct span element)
{
	const char *start = element.data ? memchr(element.data, '>', element.len) : NULL, *end;

	if (!start || start[-1] == '/')
		return (struct span){ 0 };
	end = memchr(start, '<', element.len - (size_t)(start - element.data));
	return end ? (struct span){ start + 1, (size_t)(end - start - 1) } : (struct span){ 0 };
}
