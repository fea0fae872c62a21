// SPDX-License-Identifier: MIT
#include "common/io/host/env_file.h"

#include <stdbool.h>
#include <stdio.h>
#include <string.h>

#include "common/base/clean.h"

#define BLANKS " \t\r\n"

char *ash_env_file_get(const char *path, const char *name)
{
	ash_auto_free char *line = NULL;
	char *found = NULL;
	size_t room = 0, length = strlen(name);
	FILE *f = fopen(path, "re");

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
