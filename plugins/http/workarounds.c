/*
 * http/workarounds.c - what differs with `compatibility: mongooseim`, and for some apps
 */
#include "workarounds.h"

struct mk_workaround wa_unknown_paths = MK_WORKAROUND("http.unknown-paths", 0,
	"An unknown path gets status 404 with any method, instead of 405.");
struct mk_workaround wa_dino_downloads = MK_WORKAROUND("http.dino-downloads", MK_FOR_APPS,
	"The connection ends after a download by Dino, which otherwise waits for the last bytes of an "
	"encrypted file although it has received them.");

struct mk_workaround *const workarounds[] = { &wa_unknown_paths, &wa_dino_downloads, NULL };
