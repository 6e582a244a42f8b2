/*
 * scram/settings.h - the plugin's settings, which its tests give it themselves
 */
#ifndef SCRAM_SETTINGS_H
#define SCRAM_SETTINGS_H

#include <stdbool.h>

struct settings { bool downgrade_protection; };

#endif
