// SPDX-License-Identifier: MIT
#include "server/link/module.h"

#include <libgen.h>
#include <limits.h>
#include <stdio.h>
#include <string.h>

#include "common/base/clean.h"
#include "server/link/run.h"

#define CHECK_MS 20000

/* An upgrade may have replaced this program, so only the directory in the link is valid. */
static bool find_script(char path[PATH_MAX])
{
	char self[PATH_MAX / 2] = "";
	const char *directory;

	if (readlink("/proc/self/exe", self, sizeof(self) - 1) < 0)
		return false;
	directory = dirname(self);
	snprintf(path, PATH_MAX, "%s/kernel-module", directory);
	if (access(path, X_OK))
		snprintf(path, PATH_MAX, "%s/" ASHLAR_HELPERS_FROM_CLI "/kernel-module", directory);
	return !access(path, X_OK);
}

struct ash_error server_module_run(const char *verb)
{
	ash_auto_free char *output = NULL;
	const char *last = "", *line;
	char path[PATH_MAX], *rest;
	int status;

	if (!find_script(path))
		return ash_error_make(ASH_E_NOT_FOUND,
				      "the kernel client's package is not installed");
	status = server_run((const char *const[]){path, verb, NULL},
			    strcmp(verb, "check") != 0 ? 0 : CHECK_MS, &output);
	if (!status)
		return ash_error_ok();
	for (rest = output; (line = strsep(&rest, "\n"));)
		last = *line ? line : last;
	return ash_error_make(ASH_E_STATE, "the kernel client is not built: %.400s",
			      status < 0 ? strerror(-status) : last);
}
