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

#include <meerkat/io.h>
#include "main/restore.h"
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

void mk_offline_close(void)
{
	if (mk_app.config != NULL)
		mk_app_stop();
}
