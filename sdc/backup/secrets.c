// SPDX-License-Identifier: MIT
/*
 * A repository's secrets, from a file that the host's administrator has written. That file is also
 * the permission to use the location, so no request can direct the daemon or the keys elsewhere.
 */
#include <errno.h>
#include <glob.h>
#include <limits.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>

#include "common/base/clean.h"
#include "sdc/backup/backup_int.h"

#define BYTE_ORDER_MARK "\xef\xbb\xbf"
#define DIRECTORY "/etc/ashlar/backup"
/* Progress lines would fill the output pipe of a backup, which is read only at its end. */
#define NO_PROGRESS "RESTIC_PROGRESS_FPS=0.00000001"

enum {
	REPOSITORY,
	PASSWORD,
	KEY_ID,
	SECRET_KEY,
	SESSION_TOKEN,
	PROXY,
	SECRETS_END,
	PASSWORD_FILE = SECRETS_END
};

/* None of these names a program. */
static const char *const names[] = {
	[REPOSITORY] = "RESTIC_REPOSITORY",
	[PASSWORD] = "RESTIC_PASSWORD",
	[KEY_ID] = "AWS_ACCESS_KEY_ID",
	[SECRET_KEY] = "AWS_SECRET_ACCESS_KEY",
	[SESSION_TOKEN] = "AWS_SESSION_TOKEN",
	[PROXY] = "HTTPS_PROXY",
	[PASSWORD_FILE] = "RESTIC_PASSWORD_FILE",
	"AWS_DEFAULT_REGION",
	"AWS_REGION",
	"NO_PROXY",
	"RESTIC_CACERT",
	"RESTIC_COMPRESSION",
	"RESTIC_PACK_SIZE",
	"GOMAXPROCS",
	"TMPDIR",
};

#define NAMES (sizeof(names) / sizeof(names[0]))
_Static_assert(NAMES + 1 < ASH_BACKUP_SETTINGS_MAX, "the list ends with NO_PROGRESS and NULL");

static bool assigns(const char *setting, size_t name)
{
	size_t length = strlen(names[name]);

	return !strncmp(setting, names[name], length) && setting[length] == '=';
}

/* The setting's slot, or the first free one. */
static size_t slot_of(const struct ash_repository *r, size_t name)
{
	size_t slot = 0;

	while (r->settings[slot] && !assigns(r->settings[slot], name))
		slot++;
	return slot;
}

static const char *get(const struct ash_repository *r, size_t name)
{
	const char *setting = r->settings[slot_of(r, name)];

	return setting ? setting + strlen(names[name]) + 1 : "";
}

static void set(struct ash_repository *r, size_t name, const char *value)
{
	size_t slot = slot_of(r, name), bytes = strlen(names[name]) + strlen(value) + 2;

	r->settings[slot] = ash_xrealloc(r->settings[slot], bytes);
	snprintf(r->settings[slot], bytes, "%s=%s", names[name], value);
}

static void clear(struct ash_repository *r)
{
	for (char **setting = r->settings; *setting; setting++) {
		explicit_bzero(*setting, strlen(*setting));
		free(*setting);
		*setting = NULL;
	}
}

void ash_repository_redact(const struct ash_repository *r, char *text)
{
	for (size_t name = PASSWORD; name < SECRETS_END; name++) {
		const char *secret = get(r, name);
		size_t length = strlen(secret);

		for (char *at = text; length && (at = strstr(at, secret)); at += length)
			memset(at, '*', length);
	}
}

/* NULL if a shell might read it differently: a restore without Ashlar sources the same file. */
static const char *unquote(char *value)
{
	bool quoted = *value == '\'' || *value == '"';
	char *end = quoted ? strchr(value + 1, *value) : value + strcspn(value, " \t");
	const char *rest = end ? end + quoted : NULL, *special = "\r'\"\\$`;&|<>()~";
	size_t blanks = rest ? strspn(rest, " \t") : 0;

	if (!rest || (rest[blanks] && (!blanks || rest[blanks] != '#')))
		return NULL;
	if (quoted)
		special = *value == '"' ? "\\$`" : "";
	*end = '\0';
	return strpbrk(value + quoted, special) ? NULL : value + quoted;
}

/* Returns what is wrong, or NULL. That never quotes the line, which may be a secret. */
static const char *parse_line(struct ash_repository *r, char *line)
{
	line += strspn(line, " \t");
	line += strncmp(line, "export ", 7) ? 0 : 7;
	for (size_t length = strlen(line); length && strchr(" \t\r\n", line[length - 1]);)
		line[--length] = '\0';
	if (!*line || *line == '#')
		return NULL;
	for (size_t name = 0; name < NAMES; name++) {
		const char *value;

		if (!assigns(line, name))
			continue;
		value = unquote(line + strlen(names[name]) + 1);
		if (!value)
			return "a shell would not read this value literally; put it in single quotes";
		if (name == PASSWORD_FILE && *value != '/')
			return "the password's file needs an absolute path";
		set(r, name, value);
		return NULL;
	}
	return line[strcspn(line, "= \t")] == '='
		       ? "this setting is not supported"
		       : "expected NAME='VALUE' in UTF-8, without spaces around the =";
}

/* Reads what it can, so that an error is reported for the repository that it concerns. */
static struct ash_error read_file(struct ash_repository *r, const char *path)
{
	struct ash_error err = ash_error_ok();
	ash_auto_free char *line = NULL;
	FILE *file = fopen(path, "re");
	struct stat status;
	size_t room = 0;

	if (!file)
		return ash_error_make(ASH_E_DENIED, "cannot read %.200s: %s", path,
				      strerror(errno));
	if (fstat(fileno(file), &status) || status.st_mode & (S_IRWXO | S_IWGRP))
		err = ash_error_make(ASH_E_DENIED,
				     "other users have access to %.200s; give it mode 640", path);
	for (unsigned number = 1; getline(&line, &room, file) > 0; number++) {
		bool has_mark =
			number == 1 && !strncmp(line, BYTE_ORDER_MARK, strlen(BYTE_ORDER_MARK));
		const char *flaw = parse_line(r, line + (has_mark ? strlen(BYTE_ORDER_MARK) : 0));

		if (flaw && !ash_failed(&err))
			err = ash_error_make(ASH_E_INVALID, "%.200s, line %u: %s", path, number,
					     flaw);
		explicit_bzero(line, room);
	}
	fclose(file);
	return err;
}

static struct ash_error find_file(struct ash_repository *r)
{
	const char *directory = getenv("ASHLAR_BACKUP_DIR") ?: DIRECTORY;
	struct ash_error err = ash_error_ok(), other = err;
	char pattern[PATH_MAX];
	glob_t paths = {0};
	bool found = false;

	snprintf(pattern, sizeof(pattern), "%s/*.env", directory);
	glob(pattern, 0, NULL, &paths);
	for (size_t i = 0; i < paths.gl_pathc && !found; i++) {
		clear(r);
		err = read_file(r, paths.gl_pathv[i]);
		found = ash_backup_same_repository(get(r, REPOSITORY), r->location);
		if (ash_failed(&err) && !*get(r, REPOSITORY))
			other = err;
	}
	globfree(&paths);
	if (found)
		return err;
	clear(r);
	return ash_error_make(ASH_E_NOT_FOUND,
			      "no readable file %.100s has the line RESTIC_REPOSITORY=%s; %.200s",
			      pattern, r->location,
			      ash_failed(&other) ? other.message
						 : "create one, with RESTIC_PASSWORD too");
}

struct ash_error ash_repository_open(struct ash_repository *r, bool or_environment)
{
	struct ash_error err = ash_backup_check_repository(r->location);
	char **end = r->settings;

	if (!ash_failed(&err))
		err = ash_restic_check_version(r);
	if (ash_failed(&err))
		return err;
	err = find_file(r);
	if (err.code == ASH_E_NOT_FOUND && or_environment &&
	    (getenv(names[PASSWORD]) || getenv(names[PASSWORD_FILE]))) {
		for (size_t name = 0; name < NAMES; name++) {
			const char *value = name == REPOSITORY ? r->location : getenv(names[name]);

			if (value)
				set(r, name, value);
		}
		err = ash_error_ok();
	}
	/* Without keys, restic would ask the cloud's metadata service for some. */
	for (size_t name = PASSWORD; name <= (*r->location == '/' ? PASSWORD : SECRET_KEY); name++)
		if (!ash_failed(&err) && !*get(r, name) &&
		    (name != PASSWORD || !*get(r, PASSWORD_FILE)))
			err = ash_error_make(ASH_E_INVALID, "%s is not set for %s", names[name],
					     r->location);
	while (*end)
		end++;
	*end = ash_xstrdup(NO_PROGRESS);
	return err;
}

bool ash_repository_secrets_changed(const struct ash_repository *r)
{
	struct ash_repository now = {.location = r->location};
	bool readable = !find_file(&now).code, changed = false;

	for (size_t name = 0; readable && name < NAMES; name++)
		changed |= strcmp(get(r, name), get(&now, name)) != 0;
	clear(&now);
	return changed;
}

void ash_repository_close(struct ash_repository *r)
{
	clear(r);
	ash_repository_drop_cache(r);
	json_decref(r->logbook.ids);
	ash_catalog_done(&r->catalog);
}
