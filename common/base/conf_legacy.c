// SPDX-License-Identifier: MIT
/*
 * The first release read its files with inih, which keeps quotes and "# comments" in a value and
 * takes an indented line for another value of the previous key. A daemon may therefore have its
 * state in a directory that its file was not meant to name, and must not start empty elsewhere.
 */
#include <ini.h>
#include <limits.h>
#include <stdio.h>
#include <string.h>

#include "common/base/clean.h"
#include "common/base/conf.h"
#include "common/base/log.h"

struct legacy {
	const struct ash_conf *conf;
	char state_dir[PATH_MAX];
};

/* Returns 0 for a setting with which that release did not start, and so left no state. */
static int on_setting(void *user, const char *section, const char *key, const char *value)
{
	struct legacy *legacy = user;
	bool is_path = strstr(key, "-dir") || !strcmp(key, "devices");

	if (!strcmp(key, "state-dir"))
		snprintf(legacy->state_dir, sizeof(legacy->state_dir), "%s", value);
	return ash_conf_nth(legacy->conf, key, 0) &&
	       (is_path || !strchr(value, '=') || ash_conf_is_flag(legacy->conf, key));
}

void ash_conf_keep_state_dir(struct ash_conf *conf, const char *path, const char *default_dir,
			     const char *marker)
{
	const char *configured = ash_conf_get(conf, "state-dir", default_dir);
	struct legacy legacy = {.conf = conf};
	char file[PATH_MAX + NAME_MAX];

	snprintf(legacy.state_dir, sizeof(legacy.state_dir), "%s", default_dir);
	if (!conf->text || ash_conf_is_flag(conf, "state-dir") ||
	    ini_parse_string(conf->text, on_setting, &legacy) ||
	    !strcmp(legacy.state_dir, configured))
		return;
	snprintf(file, sizeof(file), "%s/%s", legacy.state_dir, marker);
	if (access(file, F_OK))
		return;
	ash_log(ASH_LOG_WARN,
		"event=legacy_state_dir file=%s using='%s' configured='%s' note=\"an earlier release misread state-dir; stop the daemon and move the directory to the configured path\"",
		path, legacy.state_dir, configured);
	ash_conf_add(conf, "state-dir", legacy.state_dir);
}
