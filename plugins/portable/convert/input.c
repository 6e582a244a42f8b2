/*
 * convert/input.c - reads a file that may be compressed, and converts XML that declares its encoding
 */
#include "convert.h"

#include <archive.h>
#include <errno.h>
#include <iconv.h>
#include <stdio.h>
#include <unistd.h>

#include "base/ban.h"

#define BLOCK 65536

struct input {
	char *name;
	int fd;
	struct archive *archive;
	bool is_over;
	iconv_t from;       /* (iconv_t)-1: nothing is converted */
	struct mk_buf raw;  /* a character that the last block has cut off */
	struct mk_buf text; /* what input_read gives next, from `at` on */
	size_t at;
};

static void unreadable(const struct input *i)
{
	const char *why = archive_error_string(i->archive);

	fail("%s can't be read or unpacked: %s", i->name, why != NULL ? why : "it is damaged");
}

/* Appends a block, which only the file's end makes shorter. */
static void read_block(struct input *i, struct mk_buf *b)
{
	la_ssize_t n = i->is_over ? 0 : archive_read_data(i->archive, mk_buf_need(b, BLOCK), BLOCK);

	if (n < 0)
		unreadable(i);
	b->n += (size_t)n;
	i->is_over = n == 0;
}

static void convert(struct input *i)
{
	char *from = i->raw.p;

	while (i->raw.n != 0) {
		char *to = mk_buf_need(&i->text, BLOCK);
		size_t room = BLOCK;
		int error = iconv(i->from, &from, &i->raw.n, &to, &room) == (size_t)-1 ? errno : 0;

		i->text.n += BLOCK - room;
		if (error == EINVAL && !i->is_over) {
			memmove(i->raw.p, from, i->raw.n);
			return;
		}
		if (error != 0 && error != E2BIG)
			fail("%s is not in the encoding that it declares; save it as UTF-8", i->name);
	}
}

/* XML 1.0, 2.8 and 4.3.3. False if there is no declaration of an encoding, or one that UTF-8 includes. */
static bool declares_encoding(const char *xml, char name[static 41])
{
	return sscanf(xml, "<?xml version = %*['\"]%*[0-9.]%*['\"] encoding = %*['\"]%40[A-Za-z0-9._-]",
		       name) == 1 &&
		strcasecmp(name, "utf-8") != 0 && strcasecmp(name, "utf8") != 0 &&
		strcasecmp(name, "us-ascii") != 0;
}

struct input *input_open(int fd, const char *name)
{
	struct input *i = mk_alloc(sizeof *i);
	struct archive *a = archive_read_new();
	struct archive_entry *entry;
	char encoding[41];

	*i = (struct input){ .name = mk_strdup(name), .fd = fd, .archive = a, .from = (iconv_t)-1 };
	/* libarchive's own filter for gzip ignores the checksum, so a damaged file would be imported. */
	archive_read_support_filter_program_signature(a, "gzip -d", "\x1f\x8b", 2);
	archive_read_support_filter_bzip2(a);
	archive_read_support_filter_xz(a);
	archive_read_support_filter_zstd(a);
	archive_read_support_format_raw(a);
	archive_read_support_format_empty(a);
	int r = archive_read_open_fd(a, fd, BLOCK);

	if (r < 0 || (r = archive_read_next_header(a, &entry)) < 0)
		unreadable(i);
	i->is_over = r == ARCHIVE_EOF;
	read_block(i, &i->text);
	if (declares_encoding(mk_buf_z(&i->text), encoding)) {
		if ((i->from = iconv_open("UTF-8", encoding)) == (iconv_t)-1)
			fail("%s is encoded as %s, which this system does not know; save it as UTF-8", name,
				encoding);
		i->raw = i->text;
		i->text = (struct mk_buf){ 0 };
		convert(i);
	}
	return i;
}

bool input_begins(const struct input *i, const char *text)
{
	return i->text.n >= strlen(text) && memcmp(i->text.p, text, strlen(text)) == 0;
}

ssize_t input_read(void *input, void *p, size_t n)
{
	struct input *i = input;

	while (i->at == i->text.n) {
		if (i->is_over)
			return 0;
		i->at = i->text.n = 0;
		read_block(i, i->from == (iconv_t)-1 ? &i->text : &i->raw);
		convert(i);
	}
	n = n < i->text.n - i->at ? n : i->text.n - i->at;
	memcpy(p, i->text.p + i->at, n);
	i->at += n;
	return (ssize_t)n;
}

void input_close(struct input **ip)
{
	struct input *i = *ip;

	*ip = NULL;
	archive_read_free(i->archive);
	close(i->fd);
	if (i->from != (iconv_t)-1)
		iconv_close(i->from);
	mk_buf_free(&i->raw);
	mk_buf_free(&i->text);
	mk_free(i->name);
	mk_free(i);
}
