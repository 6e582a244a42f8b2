/*
 * main/outline.h - meerkatd --outline: the facts of a configuration that `meerkatctl setup` builds on
 */
#ifndef MK_MAIN_OUTLINE_H
#define MK_MAIN_OUTLINE_H

/*
 * Prints lines of a key, a space and a value, and returns the exit status. The domain need not be in the
 * configuration yet; NULL means its first one. Keys marked * can repeat.
 *
 *	folder      that holds the configuration file
 *	group       for root: the number of the group of the server's user
 *	data        the data folder
 *	plugin_dir * a folder with plugins
 *	writes *    a folder to which the server writes
 *	backend *   the plugin of a storage backend
 *	listener *  "PORT KIND"
 *	public *    the port of a listener that is not bound to loopback
 *	unrestricted * the kind of a listener on all addresses, without client_ca, proxy_protocol or routes
 *	serves *    a domain of the configuration, in ASCII
 *	first       the first domain, in ASCII
 *	domain      the domain, normalised
 *	host        the same in ASCII
 *	type        the host type that it has, or would get
 *	source *    a source of accounts of that host type, in their order
 *	plugin *    a plugin of that host type
 *	elsewhere * a plugin of another host type
 *	off *       a plugin that the domain's host type turns off
 *
 * Plugins add lines about their settings (mk_checks.outline).
 */
int mk_outline_print(const char *conf_path, const char *domain);

#endif
