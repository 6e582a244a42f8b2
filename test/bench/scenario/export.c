/*
 * scenario/export.c - the accounts and rosters of a scenario as XEP-0227, for --import-command
 *
 * A server imports a roster in one write, while each subscription that clients make takes four.
 * All accounts have one salt. So if they also have one password, its keys are computed only once.
 */
#include "run.h"

#include <string.h>

#define SALT "meerkat-bench"
#define ITERATIONS 4096

static void write_base64(FILE *out, const char *element, const void *data, size_t len)
{
	char text[2 * SCRAM_HASH_MAX] = "";

	base64_encode(data, len, text, sizeof(text));
	fprintf(out, "<%s>%s</%s>", element, text, element);
}

static void write_credentials(FILE *out, const struct user *u)
{
	struct bench *b = u->run->bench;
	struct scram_keys *keys = bench_keys(b, u->index);
	size_t size = b->hash == SCRAM_SHA1 ? 20 : 32;
	char password[NAME_MAX_BYTES] = "";

	options_name(b->o.password_format, b->o.first_user + u->index, password, sizeof(password));
	scram_keys_make(keys, b->hash, password, (const uint8_t *)SALT, strlen(SALT), ITERATIONS);
	b->latest_keys = keys;
	fprintf(out, "<scram-credentials xmlns='urn:xmpp:pie:0#scram' mechanism='SCRAM-SHA-%s'>"
	        "<iter-count>%d</iter-count>", b->hash == SCRAM_SHA1 ? "1" : "256", ITERATIONS);
	write_base64(out, "salt", SALT, strlen(SALT));
	write_base64(out, "server-key", keys->server_key, size);
	write_base64(out, "stored-key", keys->stored_key, size);
	fputs("</scram-credentials>", out);
}

static void write_user(FILE *out, const struct user *u)
{
	const struct circle *c = u->circle;
	char address[ADDRESS_MAX];

	fprintf(out, "<user name='%.*s'>", (int)strcspn(user_address(u, address), "@"), address);
	write_credentials(out, u);
	if (c->group->has_contacts) {
		fputs("<query xmlns='jabber:iq:roster'>", out);
		for (const struct user *contact = c->members; contact < c->members + c->size; contact++) {
			if (contact != u)
				fprintf(out, "<item jid='%s' subscription='both'/>",
				        user_address(contact, address));
		}
		fputs("</query>", out);
	}
	fputs("</user>\n", out);
}

void export_accounts(struct run *r, FILE *out)
{
	const struct circle *end = r->circles + r->n_circles;

	fputs("<?xml version='1.0' encoding='UTF-8'?>\n<server-data xmlns='urn:xmpp:pie:0'>\n", out);
	for (const struct circle *first = r->circles; first < end && !ferror(out); first++) {
		if (!circle_is_first_of_domain(r, first))
			continue;
		fprintf(out, "<host jid='%s'>\n", first->domain);
		for (const struct circle *c = first; c < end && !ferror(out); c++) {
			for (uint32_t i = 0; strcmp(c->domain, first->domain) == 0 && i < c->size; i++)
				write_user(out, &c->members[i]);
		}
		fputs("</host>\n", out);
	}
	fputs("</server-data>\n", out);
}
