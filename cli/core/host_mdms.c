// SPDX-License-Identifier: MIT
#include "cli/core/host_mdms.h"

#include <limits.h>
#include <stdbool.h>
#include <stdio.h>
#include <string.h>

#include "common/base/clean.h"

#define BLANKS " \t\r\n"

/* The last assignment counts, as in systemd's EnvironmentFile. NULL if it is absent or empty. */
static char *read_variable(const char *directory, const char *file, const char *name)
{
	ash_auto_free char *line = NULL;
	char path[PATH_MAX], *found = NULL;
	size_t room = 0, length = strlen(name);
	FILE *f;

	snprintf(path, sizeof(path), "%s/%s", directory, file);
	f = fopen(path, "re");
	if (!f)
		return NULL;
	while (getline(&line, &room, f) > 0) {
		char *value = line + strspn(line, BLANKS);
		bool quoted;

		if (strncmp(value, name, length) != 0 || value[length] != '=')
			continue;
		value += length + 1;
		quoted = *value == '"' || *value == '\'';
		value += quoted;
		value[strcspn(value, quoted ? "\"'\r\n" : "\r\n")] = '\0';
		for (char *end = strchr(value, '\0'); end > value && strchr(BLANKS, end[-1]);)
			*--end = '\0';
		free(found);
		found = *value ? ash_xstrdup(value) : NULL;
	}
	fclose(f);
	return found;
}

/* Any member redirects to the leader, so the local one is enough. */
static char *local_mdm(const char *directory)
{
	ash_auto_free char *flags = read_variable(directory, "ashlar-mdm", "ASHLAR_MDM_FLAGS");
	char *rest = NULL, *word = flags ? strtok_r(flags, BLANKS "=", &rest) : NULL;

	while (word && strcmp(word, "--listen") != 0)
		word = strtok_r(NULL, BLANKS "=", &rest);
	word = word ? strtok_r(NULL, BLANKS, &rest) : NULL;
	return word ? ash_xstrdup(word) : NULL;
}

char *cli_host_mdms(const char *directory)
{
	static const char *const files[] = {"ashlar",	   "ashlar-sds", "ashlar-gateway",
					    "ashlar-sdc",  "ashlar-sdt", "ashlar-sdr",
					    "ashlar-snmp", "ashlar-nbd", "ashlar-vhost"};
	char *mdms = NULL;

	for (size_t i = 0; i < sizeof(files) / sizeof(files[0]) && !mdms; i++)
		mdms = read_variable(directory, files[i], "ASHLAR_MDM");
	return mdms ? mdms : local_mdm(directory);
}
