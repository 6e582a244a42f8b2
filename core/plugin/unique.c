/*
 * plugin/unique.c - finds the objects that a plugin in C++ shares with code that was loaded earlier
 *
 * Unless it is told to hide symbols, g++ gives the static objects of inline functions and templates the
 * binding STB_GNU_UNIQUE. The dynamic linker keeps one of each name for the whole process, in spite of
 * RTLD_LOCAL, so a new build of a plugin works with the old build's objects.
 */
#include "plugin/unique.h"

#include <dlfcn.h>
#include <link.h>
#include <meerkat/types.h>
#include <unistd.h>

#include "base/ban.h"

static bool read_at(int fd, void *out, size_t n, uint64_t at)
{
	return pread(fd, out, n, (off_t)at) == (ssize_t)n;
}

static bool read_section(int fd, const ElfW(Ehdr) * file, unsigned index, ElfW(Shdr) * out)
{
	return index < file->e_shnum && read_at(fd, out, sizeof *out, file->e_shoff + index * sizeof *out);
}

/* The standard library's objects are the same in each build. */
static bool is_of_standard_library(const char *name)
{
	name += strspn(name, "_ZGVNK");
	return strncmp(name, "St", 2) == 0 || strncmp(name, "9__gnu_cxx", 10) == 0;
}

char *mk_unique_find_shared(void *handle, int fd)
{
	const struct link_map *map;
	ElfW(Ehdr) file;
	ElfW(Shdr) symbols = { 0 }, names;
	ElfW(Sym) s;

	if (dlinfo(handle, RTLD_DI_LINKMAP, &map) != 0 || !read_at(fd, &file, sizeof file, 0))
		return NULL;
	for (unsigned k = 0; symbols.sh_type != SHT_DYNSYM; k++)
		if (!read_section(fd, &file, k, &symbols))
			return NULL;
	if (!read_section(fd, &file, symbols.sh_link, &names))
		return NULL;
	for (size_t at = 0; at < symbols.sh_size && read_at(fd, &s, sizeof s, symbols.sh_offset + at);
		at += sizeof s) {
		char name[1024] = { 0 };

		/* The address of a thread's variable says nothing about its file. */
		if (ELF64_ST_BIND(s.st_info) != STB_GNU_UNIQUE || ELF64_ST_TYPE(s.st_info) != STT_OBJECT ||
			pread(fd, name, sizeof name - 1, (off_t)(names.sh_offset + s.st_name)) <= 0 ||
			is_of_standard_library(name))
			continue;
		const uintptr_t used = (uintptr_t)dlsym(handle, name);

		if (used != 0 && used != map->l_addr + s.st_value)
			return mk_strdup(name);
	}
	return NULL;
}
