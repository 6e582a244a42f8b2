plugin_PROGRAMS += modules/device-passwords.so
modules_device_passwords_so_SOURCES = auth/device-passwords/device-passwords.c \
	auth/device-passwords/device-passwords.h auth/device-passwords/commands.c
modules_device_passwords_so_CPPFLAGS = $(PLUGIN_CPPFLAGS)
modules_device_passwords_so_CFLAGS = $(PLUGIN_CFLAGS)
modules_device_passwords_so_LDFLAGS = $(PLUGIN_LINK)

EXTRA_DIST += auth/device-passwords/README.md
