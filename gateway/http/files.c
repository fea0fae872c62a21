// SPDX-License-Identifier: MIT
/* Static files of the console, from one flat directory. */
#include <limits.h>
#include <string.h>

#include "gateway/http/routes.h"

static const char *content_type(const char *name)
{
	static const char *const types[][2] = {
		{".html", "text/html; charset=utf-8"},
		{".js", "text/javascript; charset=utf-8"},
		{".css", "text/css; charset=utf-8"},
		{".svg", "image/svg+xml"},
	};
	const char *suffix = strrchr(name, '.');

	for (size_t i = 0; suffix && i < sizeof(types) / sizeof(types[0]); i++)
		if (!strcmp(suffix, types[i][0]))
			return types[i][1];
	return NULL;
}

bool gw_serve_file(struct gw_request *r)
{
	const char *name = gw_after(r->path, "/");
	char path[PATH_MAX], block[8192];
	bool index = name && !*name, ok;
	size_t bytes;
	FILE *file;

	if (index)
		name = "index.html";
	/* A valid name has no slash and no leading dot. */
	if (!name || ash_name_check("", name).code || !content_type(name))
		return gw_fail(r, 404, GW_E_SYNTAX, "Unknown URL");
	snprintf(path, sizeof(path), "%s/%s", r->gw->console_dir, name);
	file = fopen(path, "re");
	if (!file)
		return gw_fail(r, 404, GW_E_SYNTAX,
			       index ? "The console is not installed; see --console-dir"
				     : "Unknown URL");
	r->content_type = content_type(name);
	while ((bytes = fread(block, 1, sizeof(block), file)))
		fwrite(block, 1, bytes, r->out);
	ok = !ferror(file);
	fclose(file);
	return ok || gw_fail(r, 500, GW_E_STATE, "Cannot read the file");
}
