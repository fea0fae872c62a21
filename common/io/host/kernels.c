// SPDX-License-Identifier: MIT
#include "common/io/host/kernels.h"

#include <dirent.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/utsname.h>
#include <unistd.h>

#include "common/base/clean.h"

#define MODULES "/lib/modules"

bool ash_kernel_has_module(const char *kernel)
{
	ash_auto_free char *line = NULL;
	char path[PATH_MAX];
	bool found = false;
	size_t room = 0;
	FILE *file;

	snprintf(path, sizeof(path), MODULES "/%s/modules.dep", kernel);
	file = fopen(path, "re");
	if (!file)
		return false;
	while (!found && getline(&line, &room, file) > 0)
		found = strstr(line, "/ashlar_sdc.ko");
	fclose(file);
	return found;
}

/* Headers alone, and the remains of a removed kernel, also have a directory. */
static int is_installed(const struct dirent *entry)
{
	char path[PATH_MAX];

	snprintf(path, sizeof(path), MODULES "/%s/kernel", entry->d_name);
	return entry->d_name[0] != '.' && !access(path, F_OK);
}

size_t ash_kernels_without_module(char *ret_names, size_t room)
{
	struct utsname running = {0};
	struct dirent **kernels = NULL;
	size_t count = 0, used = 0;

	uname(&running);
	*ret_names = '\0';
	for (int i = scandir(MODULES, &kernels, is_installed, versionsort); i-- > 0;) {
		const char *name = kernels[i]->d_name;

		if (strverscmp(name, running.release) > 0 && !ash_kernel_has_module(name)) {
			count++;
			if (used + strlen(name) + sizeof(", ") <= room)
				used += (size_t)snprintf(ret_names + used, room - used, "%s%s",
							 used ? ", " : "", name);
		}
		free(kernels[i]);
	}
	free(kernels);
	return count;
}
