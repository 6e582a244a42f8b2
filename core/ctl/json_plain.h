/*
 * ctl/json_plain.h - short cuts around jansson's parser and writer
 *
 * The rows of commands are mostly brackets and plain strings, for which jansson spends most of its time on
 * decoding characters one by one. These functions copy such strings, and leave all other values to jansson.
 */
#ifndef MK_CTL_JSON_PLAIN_H
#define MK_CTL_JSON_PLAIN_H

#include <jansson.h>
#include <meerkat/types.h>

/* NULL: the text is wrong, has white space or a key that is not plain, or is nested deeply. */
json_t *mk_json_plain_read(struct mk_str text);
/* As json_dumpb with JSON_COMPACT and JSON_ENCODE_ANY. */
size_t mk_json_plain_write(const json_t *value, char *to, size_t room);

#endif
