// SPDX-License-Identifier: MIT
#include "cli/core/host_mdms.h"

#include <limits.h>
#include <stdio.h>
#include <string.h>

#include "common/base/clean.h"
#include "common/io/host/endpoint.h"
#include "common/io/host/env_file.h"
#include "common/io/host/state_file.h"

#define MDM_PORT 6611
#define LIST_BYTES 2048
#define BLANKS " \t\r\n"

static char *read_variable(const char *directory, const char *file, const char *name)
{
	char path[PATH_MAX], generated[PATH_MAX];

	snprintf(path, sizeof(path), "%s/%s", directory, file);
	snprintf(generated, sizeof(generated), "%s/%s.generated", directory, file);
	return ash_env_file_get(path, name) ?: ash_env_file_get(generated, name);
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
	static const char *const files[] = {
		"ashlar",     "ashlar-sds",  "ashlar-gateway", "ashlar-sdc",   "ashlar-sdt",
		"ashlar-sdr", "ashlar-snmp", "ashlar-nbd",     "ashlar-vhost", "ashlar-agent"};
	char *mdms = NULL;

	for (size_t i = 0; i < sizeof(files) / sizeof(files[0]) && !mdms; i++)
		mdms = read_variable(directory, files[i], "ASHLAR_MDM");
	return mdms ? mdms : local_mdm(directory);
}

/* The format is that of common/mgmt/mgmt_members.c. */
char *cli_host_members(const char *mdms, const char *sds_dir)
{
	const struct ash_state_dir dir = {.path = sds_dir, .flag = ""};
	char text[LIST_BYTES], list[2 * LIST_BYTES], *rest = text;
	struct ash_endpoint at;
	struct ash_error err;

	if (ash_state_read(&dir, "mdms", text, sizeof(text)).code ||
	    strcmp(strsep(&rest, "\n"), mdms) != 0)
		return ash_xstrdup(mdms);
	snprintf(list, sizeof(list), "%s", mdms);
	for (const char *line; (line = strsep(&rest, "\n"));)
		if (!strstr(mdms, line) && !ash_endpoint_parse_numeric(line, MDM_PORT, &at, &err))
			snprintf(list + strlen(list), sizeof(list) - strlen(list), ",%s", line);
	return ash_xstrdup(list);
}
