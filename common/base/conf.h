/* SPDX-License-Identifier: MIT */
/*
 * Settings: a file of "key = value" lines whose every key is also a flag; flags win. Keys are flag
 * names without dashes ("state-dir"); a key may repeat (kept in order). Sections and indentation
 * mean nothing. '#' or ';' starts a comment at the start of a line or after a blank. A value may
 * be quoted, and continues on the next line after a backslash. Files of up to 1 MiB. Used at
 * start, from one thread. After an error the entries read before it are still there.
 */
#ifndef ASHLAR_COMMON_BASE_CONF_H
#define ASHLAR_COMMON_BASE_CONF_H

#include <stdbool.h>
#include <stddef.h>

#include "common/base/err.h"

struct ash_conf_entry {
	char *key, *value;
	bool from_flag;
};

struct ash_conf {
	struct ash_conf_entry *entry;
	size_t count;
	char *text; /* of the file */

	/* Optional, set before loading. */
	const char *const *lists; /* NULL-ended: keys that take more values on indented lines */
	const char *nested;	  /* the list whose items have the form key=value */
	const char *unique;	  /* only lists may repeat; this is the advice in the error */
	bool commands; /* values other than lists are for a shell, and keep their quotes */
};

/**
 * ash_conf_load() - add the entries of a file, behind those at hand.
 * @known: NULL-ended list of keys; any other is refused by name.
 */
struct ash_error ash_conf_load(struct ash_conf *conf, const char *path, const char *const *known);
/* The same from memory, for tests and fuzzing; @name for messages. */
struct ash_error ash_conf_parse(struct ash_conf *conf, const char *text, const char *name,
				const char *const *known);
/* Only reads the file, into conf->text, without its byte order mark. */
struct ash_error ash_conf_read(struct ash_conf *conf, const char *path);
/*
 * After loading @path: if the first release took another state-dir from it, and that directory
 * contains the file @marker, keep using it and log a warning.
 */
void ash_conf_keep_state_dir(struct ash_conf *conf, const char *path, const char *default_dir,
			     const char *marker);
/* "Device_Size" to "device-size", in place. */
void ash_conf_fold_key(char *key);
/* Appends an entry as if the file had it. */
void ash_conf_add(struct ash_conf *conf, const char *key, const char *value);
bool ash_conf_is_flag(const struct ash_conf *conf, const char *key);
/* A flag given on the command line; the file's values of that key no longer count. */
void ash_conf_set_flag(struct ash_conf *conf, const char *key, const char *value);
/* The value, or @otherwise. */
const char *ash_conf_get(const struct ash_conf *conf, const char *key, const char *otherwise);
/* The i-th value of a repeated key, or NULL past the end. */
const char *ash_conf_nth(const struct ash_conf *conf, const char *key, size_t i);
/* A switch: yes, true, on, 1, or no, false, off, 0, which it is when it is not there. Anything
 * else: false is returned. */
bool ash_conf_switch(const struct ash_conf *conf, const char *key, bool *ret_on);
void ash_conf_done(struct ash_conf *conf);

#endif
