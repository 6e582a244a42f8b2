/*
 * main/certificate_watch.c - reloads certificates whose files have changed
 *
 * It polls, because inotify misses network file systems and the links that Kubernetes and certbot replace.
 * Files are loaded once two checks have found them the same, so that a half-written chain is not served.
 */
#include "main/certificate_watch.h"

#include <dirent.h>
#include <sys/param.h>
#include <sys/stat.h>

#include <meerkat/hash.h>
#include "domain/domain.h"
#include "main/inside.h"
#include "base/ban.h"

#define INTERVAL_USEC INT64_C(10000000)
#define RETRY_USEC    INT64_C(300000000)

static struct {
	uint64_t seen, tried;          /* hashes at the last check, and at the last reload */
	mk_usec next_check;
	mk_usec retry_at;              /* 0 unless the last reload failed */
} watch;

static uint64_t hash_file(const struct stat *st)
{
	const int64_t fields[] = { (int64_t)st->st_ino, st->st_size, st->st_ctime, st->st_ctim.tv_nsec };

	return S_ISREG(st->st_mode) ? mk_hash_bytes(fields, sizeof fields) : 0;
}

/* Of a file, or of the files in a folder. Hashes are added, so that their order does not matter. */
static uint64_t hash_path(const char *path)
{
	const struct dirent *e;
	struct stat st;
	uint64_t sum = 0;
	DIR *dir;

	if (path == NULL || stat(path, &st) < 0)
		return 0;
	if (!S_ISDIR(st.st_mode) || (dir = opendir(path)) == NULL)
		return hash_file(&st);
	while ((e = readdir(dir)) != NULL)
		if (e->d_name[0] != '.' && fstatat(dirfd(dir), e->d_name, &st, 0) == 0)
			sum += hash_file(&st);
	closedir(dir);
	return sum;
}

uint64_t mk_certificate_files_hash(const struct mk_tls_cert_conf *conf)
{
	uint64_t sum = hash_path(conf->certificate) + hash_path(conf->key);

	for (const char *const *more = conf->more; more != NULL && *more != NULL; more++)
		sum += hash_path(*more);
	return mk_fnv64(mk_fnv64(sum, mk_strz(conf->certificate)), mk_strz(conf->key));
}

static bool add_stored_domain(struct mk_domain *d, void *sum)
{
	if (d->stored_type != NULL)
		*(uint64_t *)sum += hash_path(d->certificate) + hash_path(d->key);
	return true;
}

static uint64_t hash_all(void)
{
	const struct mk_config *c = mk_app.config;
	uint64_t sum = hash_path(c->cluster.ca);

	sum += hash_path(c->cluster.certificate) + hash_path(c->cluster.key);
	for (size_t i = 0; i < c->domain_count; i++) {
		const struct mk_config_domain *d = &c->domains[i];

		sum += mk_certificate_files_hash(&(struct mk_tls_cert_conf){
			.certificate = d->certificate, .key = d->key, .more = d->more_certificates });
	}
	mk_domain_each(add_stored_domain, &sum);
	return sum;
}

static void reload(void)
{
	struct mk_diag d = { 0 };

	watch.tried = watch.seen;
	watch.retry_at = 0;
	if (mk_app_renew_changed(&d) < 0) {
		mk_log(NULL, MK_ERROR, "changed certificate files can't be loaded; the old ones stay in use",
			"reason=%s", mk_diag_text(&d));
		watch.retry_at = mk_now_usec() + RETRY_USEC;
	}
	mk_diag_fini(&d);
}

void mk_certificate_watch_start(void)
{
	watch.seen = watch.tried = hash_all();
	watch.next_check = mk_now_usec() + INTERVAL_USEC;
}

int mk_certificate_watch_tick(int most_ms)
{
	mk_usec now = mk_now_usec();

	if (now >= watch.next_check) {
		uint64_t hash = hash_all();

		if (hash != watch.seen)
			watch.seen = hash;
		else if (hash != watch.tried || (watch.retry_at != 0 && now >= watch.retry_at))
			reload();
		now = mk_now_usec();
		watch.next_check = now + INTERVAL_USEC;
	}
	return (int)MIN(most_ms, (watch.next_check - now + 999) / 1000);
}
