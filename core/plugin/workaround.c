/*
 * plugin/workaround.c - which workarounds are on for which host type
 *
 * Each name gets an index into mk_host_type.workarounds, which it keeps for the life of the process. The
 * state depends only on the name and the settings, so it is also right for a plugin that is loaded later.
 * The main thread writes; any thread reads.
 */
#include "plugin/workaround.h"

#include "conf/node.h"
#include "base/ban.h"

/* Those that plugins have brought. They point into plugins' code, which is never unmapped. */
static const char *plugin_names[MK_WORKAROUNDS_MAX - MK_WA_COUNT];
static uint32_t name_count = MK_WA_COUNT;
/* A reference to another plugin's workaround lacks its flags. */
static bool is_for_apps[MK_WORKAROUNDS_MAX];

static const char *name_at(uint32_t index)
{
	return index < MK_WA_COUNT ? mk_core_workarounds[index].name : plugin_names[index - MK_WA_COUNT];
}

static struct mk_workaround *const *list_of(const struct mk_plugin *p)
{
	static struct mk_workaround *const none[] = { NULL };

	return p->workarounds != NULL ? p->workarounds : none;
}

bool mk_inst_workaround_at(const struct mk_inst *i, size_t index)
{
	return mk_type_workaround(i->type, index);
}

/* ---- following the settings --------------------------------------------------------------- */

/* A host type that has left the configuration stays in the list, and allows no sessions. */
static bool has_clients(const struct mk_host_type *t)
{
	return t != mk_global_type && atomic_load(&t->max_resources) != 0;
}

static void update(struct mk_workaround *w, uint32_t index)
{
	bool is_on_for_any = false;

	if (w->doc != NULL)
		is_for_apps[index] = w->flags & MK_FOR_APPS;
	MK_LIST_EACH(n, &mk_host_types) {
		struct mk_host_type *t = MK_CONTAINER(n, struct mk_host_type, node);
		bool applies = is_for_apps[index] ? has_clients(t) : atomic_load(&t->emulates_mongooseim);
		bool is_on = applies && !mk_config_list_has(&t->workarounds_off, w->name);

		atomic_store(&t->workarounds[index], is_on);
		is_on_for_any |= is_on;
	}
	__atomic_store_n(&w->is_on_for_any_type, is_on_for_any, __ATOMIC_SEQ_CST);
}

void mk_workarounds_update_plugin(const struct mk_plugin *p)
{
	for (struct mk_workaround *const *w = list_of(p); *w != NULL; w++)
		update(*w, (*w)->index);
}

void mk_workarounds_update(void)
{
	for (uint32_t k = 0; k < MK_WA_COUNT; k++)
		update(&mk_core_workarounds[k], k);
	MK_LIST_EACH(n, &mk_modules)
		mk_workarounds_update_plugin(MK_CONTAINER(n, struct mk_module, node)->plugin);
}

/* ---- declarations ------------------------------------------------------------------------- */

static bool is_named_after(const char *name, const char *owner)
{
	size_t n = strlen(owner);

	return strncmp(name, owner, n) == 0 && name[n] == '.';
}

static bool is_well_formed(const char *name)
{
	static const char allowed[] = "abcdefghijklmnopqrstuvwxyz0123456789-";
	const char *dot = name + strspn(name, allowed);

	return dot != name && dot[0] == '.' && dot[1] != '\0' && dot[1 + strspn(dot + 1, allowed)] == '\0';
}

/* What is wrong with the entry at w of p's list, or NULL. */
static const char *fault_of(const struct mk_plugin *p, struct mk_workaround *const *w)
{
	const char *name = (*w)->name;

	if (name == NULL || !is_well_formed(name))
		return "needs a name like 'plugin.some-words'";
	if ((*w)->doc != NULL && !is_named_after(name, p->name))
		return "does not begin with the plugin's name";
	if (is_named_after(name, p->name) && ((*w)->doc == NULL || (*w)->doc[0] == '\0'))
		return "has no description";
	for (struct mk_workaround *const *earlier = list_of(p); earlier != w; earlier++)
		if (mk_streq((*earlier)->name, name))
			return "is listed twice";
	return NULL;
}

/* False if there is no room for another name. */
static bool assign_index(struct mk_workaround *w)
{
	uint32_t k = 0;

	while (k < name_count && !mk_streq(name_at(k), w->name))
		k++;
	if (k == MK_WORKAROUNDS_MAX)
		return false;
	if (k == name_count)
		plugin_names[name_count++ - MK_WA_COUNT] = w->name;
	/* A file that is loaded again has its index already, and a late job may be reading it. */
	if (w->index != k)
		w->index = k;
	return true;
}

bool mk_workarounds_register(const struct mk_plugin *p, const char *path, struct mk_diag *d)
{
	for (struct mk_workaround *const *w = list_of(p); *w != NULL; w++) {
		const char *name = (*w)->name != NULL ? (*w)->name : "", *fault = fault_of(p, w);

		if (fault != NULL) {
			mk_diag_add(d, "%s: its workaround '%s' %s", path, name, fault);
			return false;
		}
		if (!assign_index(*w)) {
			mk_diag_add(d, "%s: its workaround '%s' exceeds the server's limit of %d", path, name,
				MK_WORKAROUNDS_MAX);
			return false;
		}
	}
	return true;
}

void mk_workarounds_each(void (*fn)(void *arg, const struct mk_workaround *w, size_t index), void *arg)
{
	for (size_t k = 0; k < MK_WA_COUNT; k++)
		fn(arg, &mk_core_workarounds[k], k);
	MK_LIST_EACH(n, &mk_modules) {
		const struct mk_plugin *p = MK_CONTAINER(n, struct mk_module, node)->plugin;

		for (struct mk_workaround *const *w = list_of(p); *w != NULL; w++)
			if ((*w)->doc != NULL)
				fn(arg, *w, (*w)->index);
	}
}

/* ---- checking `workarounds_off` ----------------------------------------------------------- */

/* No plugin has this one, so it is off, as a file that names it wants. */
#define DELETED "blocking.foreign-pushes"

struct search {
	const char *name, *owner;
	bool is_found;
	struct mk_buf others;          /* the names that the owner does declare */
};

static void compare(void *arg, const struct mk_workaround *w, size_t)
{
	struct search *s = arg;

	s->is_found |= mk_streq(w->name, s->name);
	if (is_named_after(w->name, s->owner))
		mk_buf_printf(&s->others, "%s%s", s->others.n != 0 ? ", " : "", w->name);
}

bool mk_workaround_exists(const char *name, const struct mk_conf_list *dirs, struct mk_diag *d)
{
	char *owner = mk_strndup(name, strcspn(name, "."));
	struct search s = { .name = name, .owner = owner };
	struct mk_module *m;

	if (mk_streq(name, DELETED)) {
		s.is_found = true;
	} else if (!is_well_formed(name)) {
		mk_diag_add(d, "there is no workaround '%.70s': names are like 'core.error-codes'", name);
	} else if (!mk_streq(owner, "core") && mk_module_open(owner, dirs, d, &m) < 0) {
		mk_diag_add(d, "(the workaround '%.70s' would belong to that plugin)", name);
	} else {
		mk_workarounds_each(compare, &s);
		if (!s.is_found)
			mk_diag_add(d, "there is no workaround '%.70s'; '%s' has %s", name, owner,
				s.others.n != 0 ? mk_buf_z(&s.others) : "none");
	}
	mk_buf_free(&s.others);
	mk_free(owner);
	return s.is_found;
}
