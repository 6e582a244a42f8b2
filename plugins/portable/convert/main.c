/*
 * convert/main.c - meerkat-convert: writes another server's data as XEP-0227 on standard output
 */
#include <errno.h>
#include <stdio.h>
#include <signal.h>
#include <sys/stat.h>

#include "base/version.h"
#include "convert.h"
#include "groups.h"
#include "marks.h"
#include "progress.h"
#include "survey.h"
#include "base/ban.h"

static const char usage[] =
	"usage: meerkat-convert PATH [DOMAIN] [--uploads FOLDER] [--groups FILE]\n"
	"       meerkat-convert --config FILE\n"
	"Writes the accounts of another server to standard output, as XML (XEP-0227) that\n"
	"'meerkatctl account import -' reads. 'meerkatctl import PATH' does both. PATH is one of these:\n"
	"  Prosody's data folder, such as /var/lib/prosody, or its SQLite file\n"
	"  a file or a folder that 'ejabberdctl export_piefxis' has written, or another server\n"
	"  a file that Openfire's plugin \"User Import/Export\" has written. DOMAIN tells whose accounts it\n"
	"    has\n"
	"  - for a file on standard input\n"
	"  a file that 'ejabberdctl dump' or 'mongooseimctl mnesia dump' has written\n"
	"  postgresql://... or mysql://..., the database of a Prosody, ejabberd, MongooseIM or Openfire;\n"
	"    ejabberd's SQLite file; or Openfire's folder embedded-db. DOMAIN tells whose accounts it has,\n"
	"    if the database does not\n"
	"  cassandra://..., elasticsearch://... or riak://..., other databases of a MongooseIM. The manual\n"
	"    page has their options\n"
	"Files may be compressed.\n"
	"--uploads names the folder of uploaded files: ejabberd's docroot, or with a database of Prosody\n"
	"its data folder.\n"
	"--groups names Prosody's groups_file.\n"
	"--config makes a meerkat.yml of an ejabberd.yml, a mongooseim.toml or a prosody.cfg.lua.\n";

/* Takes an option and its value out of argv. false: it has no value. */
static bool take_option(int *argc, char **argv, const char *option, void (*use)(const char *value))
{
	for (int k = 1; k < *argc; k++) {
		if (strcmp(argv[k], option) != 0)
			continue;
		if (k + 1 == *argc)
			return false;
		use(argv[k + 1]);
		*argc -= 2;
		memmove(argv + k, argv + k + 2, (size_t)(*argc - k + 1) * sizeof *argv);
		break;
	}
	return true;
}

static void use_marks(const char *how)
{
	marks_use = mk_streq(how, "quick") ? MARKS_QUICK : mk_streq(how, "full") ? MARKS_FULL : MARKS_SYNC;
}

static void use_survey(const char *how)
{
	survey_use = mk_streq(how, "sync") ? SURVEY_SYNC : mk_streq(how, "partial") ? SURVEY_PARTIAL
		: SURVEY_IMPORT;
}

int main(int argc, char **argv)
{
	struct stat st = { 0 };

	if (!take_option(&argc, argv, "--uploads", uploads_set_option))
		fail("--uploads needs a folder");
	if (!take_option(&argc, argv, "--groups", groups_from_file))
		fail("--groups needs a file");
	/* Only `meerkatctl import` gives these. */
	if (!take_option(&argc, argv, "--marks", use_marks) ||
	    !take_option(&argc, argv, "--survey", use_survey) ||
	    !take_option(&argc, argv, "--progress-fd", progress_to))
		fail("%s needs a value", argv[argc - 1]);
	if (argc < 2 || argc > 3 || strcmp(argv[1], "--help") == 0 || strcmp(argv[1], "-h") == 0) {
		fputs(usage, argc == 2 ? stdout : stderr);
		return argc == 2 ? 0 : 2;
	}
	if (strcmp(argv[1], "--version") == 0) {
		printf("meerkat-convert %s\n", mk_version);
		return 0;
	}
	if (strcmp(argv[1], "--config") == 0 && argc == 3) {
		convert_config(argv[2]);
		return 0;
	}
	signal(SIGPIPE, SIG_IGN);
	out_begin();
	if (strstr(argv[1], "://") != NULL) {
		if (!convert_remote(argv[1]))
			convert_sql(argv[1], argv[2]);
		out_end();
		return 0;
	}
	if (strcmp(argv[1], "-") != 0 && stat(argv[1], &st) < 0)
		fail("%s: %s", argv[1], strerror(errno));
	marks_begin(NULL);
	/* A pipe can be read only once. */
	if (S_ISREG(st.st_mode) || S_ISDIR(st.st_mode))
		survey_begin();
	if ((S_ISREG(st.st_mode) || S_ISDIR(st.st_mode)) && convert_sql_file(argv[1], argv[2])) {
		out_end();
		return 0;
	}
	if (strcmp(argv[1], "-") == 0 || !S_ISDIR(st.st_mode)) {
		if (!(S_ISREG(st.st_mode) && convert_prosody_sqlite(argv[1])) && !convert_dump(argv[1]))
			convert_document(argv[1], argv[2]);
	} else if (!convert_documents(argv[1]) && !convert_prosody(argv[1]))
		fail("%s has neither documents of XEP-0227 nor accounts of Prosody. For ejabberd, name a "
			"file that 'ejabberdctl dump' has written", argv[1]);
	out_end();
	return 0;
}
