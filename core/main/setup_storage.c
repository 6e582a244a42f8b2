/*
 * main/setup_storage.c - storage for the commands that set up a cluster while the server is stopped
 *
 * `meerkatd --describe` runs them (describe.c), and a restore opens storage in the same way.
 * The process becomes the server's user first, so that the server can read the files that it writes, and the
 * database sees the same user as later. Main thread.
 */
#include "main/inside.h"

#include <errno.h>
#include <grp.h>
#include <sys/stat.h>
#include <unistd.h>

#include <meerkat/array.h>
#include <meerkat/io.h>
#include "domain/domain.h"
#include "main/restore.h"
#include "store/store.h"
#include "base/ban.h"

/* Before the first start, the service manager has not made the folder yet. */
int mk_offline_make_data_dir(const struct mk_config *c, struct mk_diag *d)
{
	const struct passwd *user = mk_app_user(c);
	int r = mkdir(c->data_dir, 0700);

	if (r == 0 && user != NULL)
		r = chown(c->data_dir, user->pw_uid, user->pw_gid);
	if (r == 0)
		r = mk_sync_name(c->data_dir);
	if (r == 0 || errno == EEXIST)
		return 0;
	mk_diag_add(d, "%s: %s", c->data_dir, strerror(errno));
	return -MK_EIO;
}

/* In a container, the server's user may have only a number. */
static int become_user(const struct mk_config *c, struct mk_diag *d)
{
	struct stat st;

	mk_free(mk_app_become_user(c));
	if (geteuid() != 0 || stat(c->data_dir, &st) < 0 || st.st_uid == 0 ||
	    (setgroups(0, NULL) == 0 && setgid(st.st_gid) == 0 && setuid(st.st_uid) == 0))
		return 0;
	mk_diag_add(d, "this process can't become the owner of %s: %s", c->data_dir, strerror(errno));
	return -MK_EPERM;
}

int mk_offline_open_config(struct mk_config *c, struct mk_diag *d)
{
	int r;

	mk_calls_begin();
	mk_app.config = c;
	if ((r = mk_offline_make_data_dir(c, d)) < 0 || (r = become_user(c, d)) < 0)
		return r;
	umask(0027);
	if ((r = mk_app_start_workers(1, d)) < 0 || (r = mk_app_check_plugins(c, d)) < 0)
		return r;
	return mk_app_open_stores(c, &(struct mk_patience){ 0 }, d);
}

int mk_offline_open(const char *conf_path, struct mk_diag *d)
{
	struct mk_config *c = NULL;
	int r;

	if (mk_app.stores)
		return 0;
	if (mk_app.config != NULL) {
		mk_diag_add(d, "storage can't be opened");
		return -MK_EIO;
	}
	if ((r = mk_restore_recover_settings(conf_path, d)) < 0 || (r = mk_config_read(conf_path, d, &c)) < 0)
		return r;
	if ((r = mk_restore_recover_data(c->data_dir, d)) == 0)
		return mk_offline_open_config(c, d);
	mk_config_free(&c);
	return r;
}

static struct {
	struct mk_inst **v;
	size_t n;
} uploads;

/* Without the plugins that it needs to serve. With `s3`, its files are no part of a backup. */
static int start_upload(const struct mk_config *c, const struct mk_config_type *ct, struct mk_diag *d)
{
	struct mk_wanted *w;
	const size_t n = mk_wanted_of(c, ct, &w);
	const struct mk_node *settings = NULL;
	struct mk_module *upload = NULL;
	bool has_bucket = false;

	for (size_t k = 0; k < n; k++) {
		struct mk_module *m = mk_module_find(w[k].name);

		has_bucket |= m != NULL && mk_plugin_gives(m->plugin, "svc:files/1");
		if (mk_streq(w[k].name, "upload")) {
			upload = m;
			settings = w[k].node;
		}
	}
	mk_free(w);
	if (upload == NULL || has_bucket)
		return 0;
	struct mk_arena *a = mk_arena_new();
	struct mk_inst *i;
	void *values;
	int r = mk_conf_check_plugin(upload->plugin, settings, "upload", a, d, &values);

	if (r < 0) {
		mk_arena_free(&a);
	} else if ((r = mk_inst_start(upload, mk_host_type_get(ct->name), values, a, d, &i)) == 0) {
		mk_everies_stop(i);    /* a backup deletes nothing              */
		MK_PUSH(uploads.v, uploads.n) = i;
	}
	return r;
}

int mk_offline_start_uploads(struct mk_store *st, struct mk_diag *d)
{
	const struct mk_config *c = mk_app.config;
	int r = 0;

	if (c->type_count == 0 || mk_host_type_get(c->types[0].name) != NULL)
		return 0;
	for (size_t k = 0; k < c->type_count; k++)
		mk_type_settings(mk_host_type_add(c->types[k].name), &c->types[k]);
	for (size_t k = 0; r >= 0 && k < c->domain_count; k++)
		r = mk_domain_add_configured(mk_strz(c->domains[k].name), c->domains[k].type);
	if (r < 0 || (r = mk_domains_load(st)) < 0)
		mk_diag_add(d, "the domains can't be read: %s", mk_strerror(-r));
	for (size_t k = 0; r >= 0 && k < c->type_count; k++)
		r = start_upload(c, &c->types[k], d);
	return r;
}

void mk_offline_close(void)
{
	while (uploads.n != 0)
		mk_inst_stop(&uploads.v[--uploads.n], 5000);
	mk_free(uploads.v);
	uploads.v = NULL;
	if (mk_app.config != NULL)
		mk_app_stop();
}
