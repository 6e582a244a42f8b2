/*
 * ctl/commands/certificate.c - certificates in use
 */
#include "ctl/commands/commands.h"

#include "base/log.h"
#include "base/ban.h"

static void one_cert(void *arg, const struct mk_tls_listed *cert)
{
	struct mk_cmd *c = arg;
	struct mk_buf names = { 0 };
	char t[32];

	for (size_t k = 0; k < cert->name_n; k++)
		mk_buf_printf(&names, "%s%s", k > 0 ? " " : "", cert->names[k]);
	mk_time_format(t, cert->not_after_s * 1000);
	mk_cmd_row(c);
	mk_cmd_str(c, "domain", cert->domain);
	mk_cmd_str(c, "serial", cert->serial);
	mk_cmd_str(c, "not_after", t);
	mk_cmd_int(c, "days_left", (cert->not_after_s - mk_wall_ms() / 1000) / 86400);
	mk_cmd_str(c, "source", cert->source);
	mk_cmd_str(c, "names", mk_buf_z(&names));
	mk_buf_free(&names);
}
static int do_list(struct mk_cmd *c, struct mk_diag *)
{
	if (mk_server->tls() != NULL)
		mk_tls_store_list(mk_server->tls(), one_cert, c);
	return 0;
}
COMMAND(certificate_list, "certificate list", "GET /certificates",
	"Lists the certificates in use, and when they "
	"expire.", NULL, .result = "[domain, serial, not_after, days_left:int, source, names]")
{
	UNUSED;
	return mk_cmd_on_main(c, do_list);
}

struct renewals { struct mk_cmd *c; int n; };

static void one_renewal(void *arg, const char *domain, int64_t was_s, int64_t not_after_s)
{
	struct renewals *r = arg;
	char was[32], now[32];

	mk_time_format(was, was_s * 1000);
	mk_time_format(now, not_after_s * 1000);
	r->n++;
	mk_cmd_row(r->c);
	mk_cmd_str(r->c, "domain", domain);
	mk_cmd_str(r->c, "was_not_after", was_s != 0 ? was : NULL);
	mk_cmd_str(r->c, "not_after", not_after_s != 0 ? now : NULL);
}
static int do_reload(struct mk_cmd *c, struct mk_diag *d)
{
	struct renewals renewals = { c, 0 };
	int r = mk_server->renew(one_renewal, &renewals, d);

	if (r >= 0 && renewals.n == 0)
		mk_cmd_none(c, "nothing changed");
	if (r >= 0 && d->count != 0)
		mk_buf_addz(&c->warning, mk_diag_text(d));
	return r;
}
COMMAND(certificate_reload, "certificate reload", "POST /certificates/reload",
	"Reads the certificates again, but no other setting, and tells which are new.", NULL,
	.result = "[domain, was_not_after, not_after]")
{
	UNUSED;
	return mk_cmd_on_main(c, do_reload);
}

const struct mk_command *const mk_commands_certificate[] = {
	&command_certificate_list, &command_certificate_reload, NULL
};
