/*
 * plugin/load.c - from a name to a module: finding, trusting, checking
 *
 * Main thread. The file that is checked is the file that is loaded: it is
 * opened once and given to dlopen as /proc/self/fd/N (S-18). Code is never
 * unmapped: a thread may still be in it.
 */
#include "plugin/load.h"

#include <ctype.h>
#include <dirent.h>
#include <dlfcn.h>
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <link.h>
#include <stdio.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/crash.h"
#include "conf/node.h"
#include "plugin/debugger.h"
#include "plugin/descriptor.h"
#include "plugin/workaround.h"
#include "plugin/implicit.h"
#include "plugin/unique.h"
#include "base/ban.h"

static bool name_is_fine(const char *name)
{
	size_t n = strlen(name);

	if (n == 0 || n > 32 || !islower((unsigned char)name[0]))
		return false;
	for (const char *c = name; *c != '\0'; c++)
		if (!islower((unsigned char)*c) && !isdigit((unsigned char)*c) && *c != '-')
			return false;
	return true;
}

/* Owned by root or by who runs the daemon; writable by nobody else. */
static bool trusted(const struct stat *s, const char *path, struct mk_diag *d)
{
	if (s->st_uid != 0 && s->st_uid != geteuid()) {
		mk_diag_add(d, "%s: refused: its owner (uid %u) is neither root nor the server's user",
			path, (unsigned)s->st_uid);
		return false;
	}
	if (s->st_mode & (S_IWGRP | S_IWOTH)) {
		mk_diag_add(d, "%s: refused: %s may write to it (mode %04o)", path,
			s->st_mode & S_IWOTH ? "everybody" : "its group",
			(unsigned)(s->st_mode & 07777));
		return false;
	}
	return true;
}

static int open_trusted(const char *dir, const char *name, struct mk_diag *d, char **path_out)
{
	struct mk_buf p = { 0 };
	struct stat s;
	int fd = -1, dirfd = open(dir, O_PATH | O_DIRECTORY | O_CLOEXEC);

	mk_buf_printf(&p, "%s/%s.so", dir, name);
	*path_out = mk_strdup(mk_buf_z(&p));
	mk_buf_clear(&p);
	mk_buf_printf(&p, "%s.so", name);
	if (dirfd < 0)
		goto none;
	fd = openat(dirfd, mk_buf_z(&p), O_RDONLY | O_CLOEXEC | O_NOFOLLOW);
	if (fd < 0 && errno == ELOOP) {
		mk_diag_add(d, "%s: refused: it is a symbolic link", *path_out);
		goto refuse;
	}
	if (fd < 0)
		goto none;
	if (fstat(dirfd, &s) < 0 || !trusted(&s, dir, d))
		goto refuse;
	if (fstat(fd, &s) < 0 || !S_ISREG(s.st_mode)) {
		mk_diag_add(d, "%s: refused: it is not a regular file", *path_out);
		goto refuse;
	}
	if (!trusted(&s, *path_out, d))
		goto refuse;
	close(dirfd);
	mk_buf_free(&p);
	return fd;
none:
	if (fd < 0 && dirfd >= 0)
		close(dirfd);
	mk_buf_free(&p);
	mk_free(*path_out);
	*path_out = NULL;
	return -MK_ENOENT;
refuse:
	if (fd >= 0)
		close(fd);
	close(dirfd);
	mk_buf_free(&p);
	mk_free(*path_out);
	*path_out = NULL;
	return -MK_EPERM;
}

/* "NAME" or "NAME ...": no plugin takes the words of another. NAME may lack a final 's': "group add". */
static bool commands_are_its_own(const struct mk_plugin *p, const char *path, struct mk_diag *d)
{
	for (const struct mk_command *const *c = p->commands; c != NULL && *c != NULL; c++) {
		size_t n = strcspn((*c)->name, " ");

		if (strncmp((*c)->name, p->name, n) != 0 ||
		    (p->name[n] != '\0' && strcmp(p->name + n, "s") != 0)) {
			mk_diag_add(d, "%s: its command '%s' does not begin with its name", path,
				(*c)->name);
			return false;
		}
	}
	return true;
}

/* Nothing behind abi_minor is read before the versions fit. */
static bool fits(const struct mk_plugin *p, const char *name, const char *path, struct mk_diag *d)
{
	if (p == NULL || p->magic != MK_PLUGIN_MAGIC) {
		mk_diag_add(d, "%s: not a plugin for this server (its magic number is wrong)", path);
		return false;
	}
	if (p->abi_major != MK_ABI_MAJOR || p->abi_minor > MK_ABI_MINOR) {
		mk_diag_add(d, "%s: made for interface %u.%u, this server has %u.%u: %s", path,
			p->abi_major, p->abi_minor, MK_ABI_MAJOR, MK_ABI_MINOR,
			p->abi_major != MK_ABI_MAJOR ? "build it against this server's headers"
			                             : "it needs a newer server");
		return false;
	}
	if (p->size < offsetof(struct mk_plugin, version) || p->size > 4096) {
		mk_diag_add(d, "%s: its descriptor has an impossible size (%u bytes)", path,
			(unsigned)p->size);
		return false;
	}
	if (p->build == NULL || strcmp(p->build, MK_ABI_BUILD) != 0) {
		mk_diag_add(d, "%s: built for '%s', this server for '%s'", path,
			p->build != NULL ? p->build : "?", MK_ABI_BUILD);
		return false;
	}
	if (p->name == NULL || strcmp(p->name, name) != 0) {
		mk_diag_add(d, "%s: the plugin's name is '%s', but its file is named '%s'", path,
			p->name != NULL ? p->name : "?", name);
		return false;
	}
	if (!(p->flags & (MK_PLUGIN_PER_TYPE | MK_PLUGIN_GLOBAL))) {
		mk_diag_add(d, "%s: has neither the flag for host types nor the one for global "
			"plugins", path);
		return false;
	}
	return true;
}

/* The last interface whose headers named mk_deleted_services. */
#define DELETED_SERVICES_MINOR 72

static bool has_string(const char *file, size_t size, const char *s)
{
	for (const char *at = file + 1; (at = memmem(at, size - (size_t)(at - file), s, strlen(s) + 1)); at++)
		if (!isgraph((unsigned char)at[-1]) && at[-1] != ' ')
			return true;
	return false;
}

/* Only start() shows what a plugin offers, and `meerkatd --check` does not run it. So that an operator learns
 * of it before a restart, this looks for the names in the file. */
static bool names_deleted_service(int fd, const char *path, struct mk_diag *d)
{
	const char *const *name = mk_deleted_services;
	struct stat s;
	char *file = fstat(fd, &s) == 0 ? mmap(NULL, (size_t)s.st_size, PROT_READ, MAP_PRIVATE, fd, 0)
		: MAP_FAILED;

	if (file == MAP_FAILED)
		return false;
	while (*name != NULL && !has_string(file, (size_t)s.st_size, *name))
		name++;
	munmap(file, (size_t)s.st_size);
	if (*name != NULL)
		mk_diag_add(d, MK_DELETED_SERVICE, path, *name);
	return *name != NULL;
}

struct code { const struct link_map *map; const char *name; };

static int find_code(struct dl_phdr_info *i, size_t size, void *arg)
{
	const struct code *c = arg;

	(void)size;
	if (i->dlpi_addr != c->map->l_addr)
		return 0;
	for (int k = 0; k < i->dlpi_phnum; k++)
		if (i->dlpi_phdr[k].p_type == PT_LOAD && i->dlpi_phdr[k].p_flags & PF_X)
			mk_crash_code(c->name, (const void *)(i->dlpi_addr + i->dlpi_phdr[k].p_vaddr),
				i->dlpi_phdr[k].p_memsz);
	return 1;
}

/* A crash in it will be told with its name. */
static void tell_code(void *handle, const char *name)
{
	struct code c = { NULL, name };

	if (dlinfo(handle, RTLD_DI_LINKMAP, &c.map) == 0)
		dl_iterate_phdr(find_code, &c);
}

static const struct mk_plugin *load_fd(int fd, const char *name, const char *path,
	struct mk_diag *d, void **handle_out)
{
	static const char missing[] = "undefined symbol: ";
	char spelling[64];
	void *h;
	mk_plugin_entry_fn *entry;
	const struct mk_plugin *p;

	snprintf(spelling, sizeof spelling, "/proc/self/fd/%d", fd);
	h = dlopen(spelling, RTLD_NOW | RTLD_LOCAL | RTLD_NODELETE);
	if (h == NULL) {
		const char *why = dlerror(), *symbol = strstr(why, missing);
		if (symbol != NULL && strncmp(symbol + strlen(missing), "mk_", 3) == 0) {
			/* Of our interface. The descriptor can't be read to ask for its number. */
			mk_diag_add(d, "%s: it calls %s, which this server (interface %u.%u) does not have: "
				"if NEWS lists that as deleted, rebuild the plugin without it; otherwise it "
				"needs a newer server",
				path, symbol + strlen(missing), MK_ABI_MAJOR, MK_ABI_MINOR);
			return NULL;
		}
		if (strncmp(why, spelling, strlen(spelling)) == 0)
			why += strlen(spelling);
		mk_diag_add(d, "%s: can't be loaded%s%s", path, *why == ':' ? "" : ": ", why);
		return NULL;
	}
	mk_debugger_add_file(h, fd);
	*(void **)&entry = dlsym(h, "mk_plugin_entry");
	if (entry == NULL) {
		mk_diag_add(d, "%s: not a plugin: it has no symbol 'mk_plugin_entry'", path);
		return NULL;
	}
	p = entry(MK_ABI_MAJOR << 16 | MK_ABI_MINOR);
	if (!fits(p, name, path, d))
		return NULL;
	if (p->abi_minor <= DELETED_SERVICES_MINOR && names_deleted_service(fd, path, d))
		return NULL;
	if ((p = mk_descriptor_plugin(p)) == NULL) {
		mk_diag_add(d, "%s: " MK_DESCRIPTOR_TOO_SMALL, path);
		return NULL;
	}
	if ((!mk_plugin_is_always_on(name) && !commands_are_its_own(p, path, d)) ||
	    !mk_workarounds_register(p, path, d))
		return NULL;
	tell_code(h, p->name);
	char *shared = mk_unique_find_shared(h, fd);
	if (shared != NULL)
		mk_diag_add(d, "%s: it uses the object %s of an earlier build or of another plugin, and not "
			"its own; compile it with -fvisibility=hidden", path, shared);
	mk_free(shared);
	*handle_out = h;
	return p;
}

static struct mk_file_id file_id(const struct stat *s)
{
	return (struct mk_file_id){ s->st_dev, s->st_ino,
		s->st_mtim.tv_sec * INT64_C(1000000000) + s->st_mtim.tv_nsec };
}

/* A plugin of dirs whose name may have been meant; "" if there is none. */
enum { NAMES_MAX = 256 };
static void nearest_of(const char *name, const struct mk_conf_list *dirs, char out[NAME_MAX + 1])
{
	char *names[NAMES_MAX + 1] = { NULL };
	const struct dirent *e;
	size_t n = 0;

	for (uint32_t i = 0; i < dirs->n; i++) {
		DIR *d = opendir(dirs->v[i]);
		while (d != NULL && n < NAMES_MAX && (e = readdir(d)) != NULL) {
			size_t len = strlen(e->d_name);
			if (len > 3 && strcmp(e->d_name + len - 3, ".so") == 0)
				names[n++] = mk_strndup(e->d_name, len - 3);
		}
		if (d != NULL)
			closedir(d);
	}
	const char *near = mk_nearest(name, (const char *const *)names);
	snprintf(out, NAME_MAX + 1, "%s", near != NULL ? near : "");
	while (n > 0)
		mk_free(names[--n]);
}

static int find_and_load(const char *name, const struct mk_conf_list *dirs, struct mk_diag *d,
	struct mk_loaded *out)
{
	char **path = &out->path;
	int fd = -MK_ENOENT;
	struct stat s;

	if (!name_is_fine(name)) {
		mk_diag_add(d, "'%s' can't be a plugin's name ([a-z][a-z0-9-]*, at most 32)", name);
		return -MK_EINVAL;
	}
	for (uint32_t i = 0; i < dirs->n && fd == -MK_ENOENT; i++)
		fd = open_trusted(dirs->v[i], name, d, path);
	if (fd < 0) {
		if (fd == -MK_ENOENT) {
			struct mk_buf where = { 0 };
			char near[NAME_MAX + 1];
			nearest_of(name, dirs, near);
			for (uint32_t i = 0; i < dirs->n; i++)
				mk_buf_printf(&where, "%s%s", i > 0 ? ", " : "", dirs->v[i]);
			mk_diag_add(d, "plugin '%s' was not found%s%s%s (looked for %s.so in %s)", name,
				near[0] != '\0' ? "; did you mean '" : "", near, near[0] != '\0' ? "'?" : "",
				name, mk_buf_z(&where));
			mk_buf_free(&where);
		}
		return fd;
	}
	if (fstat(fd, &s) == 0)
		out->file = file_id(&s);
	out->plugin = load_fd(fd, name, *path, d, &out->handle);
	/* The descriptor stays open: its number is the name the code is mapped
	 * under, and must not come to mean another file. */
	if (out->plugin == NULL) {
		mk_free(*path);
		*path = NULL;
		return -MK_EVERSION;
	}
	return 0;
}

static bool is_replaced(const struct mk_module *m)
{
	struct stat s;
	struct mk_file_id now;

	if (m->handle == NULL || !mk_list_empty(&m->insts) || stat(m->path, &s) < 0)
		return false;
	now = file_id(&s);
	return now.dev != m->file.dev || now.ino != m->file.ino || now.mtime != m->file.mtime;
}

/* The code of l is m's from now on, and registers its slots anew. */
static int take_over(struct mk_module *m, const struct mk_loaded *l)
{
	int r = 0;

	mk_slots_orphan(m);
	m->plugin = l->plugin;
	m->path = l->path;
	m->handle = l->handle;
	m->file = l->file;
	mk_registration_reset();
	mk_workarounds_update_plugin(l->plugin);
	if (l->plugin->load != NULL)
		r = l->plugin->load(m);
	m->loaded = r == 0;
	return r;
}

int mk_module_open(const char *name, const struct mk_conf_list *dirs, struct mk_diag *d,
	struct mk_module **out)
{
	struct mk_module *m = mk_module_find(name);
	struct mk_loaded l = { 0 };
	int r;

	if (m != NULL) {
		if (is_replaced(m) && (r = mk_module_reopen(m, d)) < 0)
			return r;
		*out = m;
		return 0;
	}
	r = find_and_load(name, dirs, d, &l);
	if (r < 0)
		return r;
	m = mk_alloc(sizeof *m);
	mk_list_init(&m->insts);
	if ((r = take_over(m, &l)) < 0) {
		mk_diag_add(d, "%s: load failed: %s", l.path, mk_registration_strerror(r));
		mk_slots_orphan(m);
		mk_free(l.path);
		mk_free(m);
		return r;
	}
	mk_list_push(&mk_modules, &m->node);
	*out = m;
	return 0;
}

int mk_module_load_next(const struct mk_module *m, struct mk_diag *d, struct mk_loaded *out)
{
	char *dir = mk_strdup(m->path), *slash = strrchr(dir, '/');
	int r;

	if (slash != NULL)
		*slash = '\0';
	const char *const dirs[] = { dir };
	const struct mk_conf_list list = { dirs, 1 };
	r = find_and_load(m->plugin->name, &list, d, out);
	mk_free(dir);
	return r;
}

int mk_module_reopen(struct mk_module *m, struct mk_diag *d)
{
	struct mk_loaded l = { 0 };
	int r = mk_module_load_next(m, d, &l);

	return r < 0 ? r : mk_module_replace(m, &l, d);
}

int mk_module_replace(struct mk_module *m, const struct mk_loaded *l, struct mk_diag *d)
{
	const struct mk_loaded old = { m->plugin, m->path, m->handle, m->file };
	int r;

	mk_assert(mk_list_empty(&m->insts));
	if (old.plugin->unload != NULL)
		old.plugin->unload(m);
	if ((r = take_over(m, l)) < 0) {
		mk_diag_add(d, "%s: load failed: %s", l->path, mk_registration_strerror(r));
		mk_free(l->path);
		take_over(m, &old);    /* its code is still there               */
		return r;
	}
	if (m->before != NULL)
		mk_free(m->before->path);
	else
		m->before = mk_alloc(sizeof *m->before);
	*m->before = old;
	return 0;
}

void mk_module_return(struct mk_module *m, struct mk_diag *d)
{
	char *path = m->path;
	int r;

	mk_assert(m->before != NULL && mk_list_empty(&m->insts));
	if (m->plugin->unload != NULL)
		m->plugin->unload(m);
	if ((r = take_over(m, m->before)) < 0)
		mk_diag_add(d, "%s: load failed: %s", m->path, mk_registration_strerror(r));
	mk_free(m->before);            /* m->path was its                       */
	m->before = NULL;
	mk_free(path);
}
