/*
 * account/secret.c - keys that never leave this server
 *
 * One belongs to the installation and lies in its data directory, or in the storage that the nodes
 * of a cluster share; another is made for each process.
 */
#include "account/inner.h"

#include <errno.h>
#include <fcntl.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#include <meerkat/buf.h>
#include <meerkat/log.h>
#include <meerkat/server.h>
#include "base/file.h"
#include "base/ban.h"

static struct {
	uint8_t fake[MK_SECRET_LEN];       /* of this installation              */
	uint8_t verifier[MK_SECRET_LEN];   /* of this process                   */
} secret;
static pthread_once_t secret_once = PTHREAD_ONCE_INIT;

/* In place of secret.fake. Other threads may still read an older one, so none is freed. */
struct adopted { uint8_t key[MK_SECRET_LEN]; const struct adopted *older; };
static _Atomic(const struct adopted *) adopted;

static void secret_make(void) { mk_random(&secret, sizeof secret); }

const uint8_t *mk_account_secret(void)
{
	const struct adopted *a = atomic_load(&adopted);

	pthread_once(&secret_once, secret_make);
	return a != NULL ? a->key : secret.fake;
}

void mk_server_secret(uint8_t secret_out[MK_SERVER_SECRET])
{
	memcpy(secret_out, mk_account_secret(), MK_SECRET_LEN);
}

void mk_server_adopt_secret(const uint8_t key[MK_SERVER_SECRET])
{
	const struct adopted *older = atomic_load(&adopted);
	struct adopted *a;

	if (older != NULL && mk_equal_ct(older->key, key, MK_SECRET_LEN))
		return;
	a = mk_alloc(sizeof *a);
	memcpy(a->key, key, MK_SECRET_LEN);
	a->older = older;
	atomic_store(&adopted, a);
}

const uint8_t *mk_secret_of_verifiers(void)
{
	pthread_once(&secret_once, secret_make);
	return secret.verifier;
}

static bool save(const char *data_dir, const char *name, const uint8_t key[MK_SECRET_LEN])
{
	struct mk_buf path = { 0 };
	bool is_saved;

	mk_buf_printf(&path, "%s/%s", data_dir, name);
	is_saved = mk_file_replace(mk_buf_z(&path), key, MK_SECRET_LEN) == 0;
	if (!is_saved)
		mk_log(NULL, MK_WARN, "the nodes' shared secret can't be saved; the next start tries again",
			"path=%s reason=%s", mk_buf_z(&path), strerror(errno));
	mk_buf_free(&path);
	return is_saved;
}

void mk_account_set_secret(const char *data_dir, const uint8_t key[MK_SECRET_LEN])
{
	/* The former secret may belong to data that this machine had before it joined. */
	if (!mk_equal_ct(secret.fake, key, MK_SECRET_LEN) &&
	    save(data_dir, "secret.key.before-cluster", secret.fake))
		save(data_dir, "secret.key", key);
	memcpy(secret.fake, key, MK_SECRET_LEN);
}

void mk_server_key(const char *purpose, uint8_t key_out[32])
{
	mk_hmac(MK_SHA256, mk_account_secret(), MK_SECRET_LEN, purpose, strlen(purpose), key_out);
}

static struct {
	pthread_mutex_t lock;
	_Atomic unsigned count;            /* 0: the installation's secret signs */
	uint8_t secrets[MK_SIGNING_KEYS][MK_SECRET_LEN];
} signing = { .lock = PTHREAD_MUTEX_INITIALIZER };

void mk_server_set_signing_secrets(const uint8_t current[MK_SERVER_SECRET], const uint8_t *also_accepted)
{
	pthread_mutex_lock(&signing.lock);
	memcpy(signing.secrets[0], current, MK_SECRET_LEN);
	memcpy(signing.secrets[1], also_accepted != NULL ? also_accepted : current, MK_SECRET_LEN);
	signing.count = also_accepted != NULL ? 2 : 1;
	pthread_mutex_unlock(&signing.lock);
}

unsigned mk_server_signing_keys(const char *purpose, uint8_t keys_out[MK_SIGNING_KEYS][32])
{
	unsigned n;

	if (signing.count == 0) {
		mk_server_key(purpose, keys_out[0]);
		return 1;
	}
	pthread_mutex_lock(&signing.lock);
	n = signing.count;
	for (unsigned k = 0; k < n; k++)
		mk_hmac(MK_SHA256, signing.secrets[k], MK_SECRET_LEN, purpose, strlen(purpose), keys_out[k]);
	pthread_mutex_unlock(&signing.lock);
	return n;
}

static int secret_fault(struct mk_diag *d, const char *path, const char *what)
{
	mk_diag_add(d, "%s: %s: %s", path, what, strerror(errno));
	return -MK_EIO;
}

static int secret_write(const char *path, struct mk_diag *d)
{
	uint8_t key[MK_SECRET_LEN];
	int r;

	mk_random(key, sizeof key);
	r = mk_file_replace(path, key, sizeof key) < 0 ? secret_fault(d, path, "can't be written") : 0;
	explicit_bzero(key, sizeof key);
	return r;
}

/*
 * Kubernetes gives the pod's fsGroup read and write access to a volume's files. True if that explains the
 * file's mode. The mode is restored, unless the pod now runs as another user than the file's owner.
 */
static bool undo_fs_group(int fd, const struct stat *s, const char *path)
{
	if ((s->st_mode & 077) != 060 || (s->st_gid != getegid() && !group_member(s->st_gid)))
		return false;
	mk_log(NULL, MK_NOTICE, "the server's group was given access to the secret", "path=%s mode_now=%s",
		path, fchmod(fd, 0600) == 0 ? "0600" : "unchanged");
	return true;
}

static int secret_read(const char *path, struct mk_diag *d)
{
	uint8_t key[MK_SECRET_LEN + 1];
	struct stat s;
	ssize_t n;
	int r = 0, fd = open(path, O_RDONLY | O_CLOEXEC | O_NOFOLLOW);

	if (fd < 0)
		return errno == ENOENT ? -MK_ENOENT : secret_fault(d, path, "can't be opened");
	if (fstat(fd, &s) < 0 || (n = read(fd, key, sizeof key)) < 0) {
		r = secret_fault(d, path, "can't be read");
	} else if ((s.st_mode & 077) && !undo_fs_group(fd, &s, path)) {
		mk_diag_add(d, "%s: others may read or write it (mode %04o): make it 0600", path,
			(unsigned)(s.st_mode & 07777));
		r = -MK_EPERM;
	} else if (n != MK_SECRET_LEN) {
		mk_diag_add(d, "%s: has %zd bytes instead of %d. Restore it from a backup, or "
			"remove it and the server makes a new one", path, n, MK_SECRET_LEN);
		r = -MK_EIO;
	} else {
		memcpy(secret.fake, key, MK_SECRET_LEN);
	}
	close(fd);
	explicit_bzero(key, sizeof key);
	return r;
}

int mk_account_init(const char *data_dir, struct mk_diag *d)
{
	char *path = NULL;
	int r;

	pthread_once(&secret_once, secret_make);
	if (asprintf(&path, "%s/secret.key", data_dir) < 0)
		abort();
	r = secret_read(path, d);
	if (r == -MK_ENOENT) {
		r = secret_write(path, d);
		if (r == 0)
			r = secret_read(path, d);
	}
	free(path);
	return r;
}
