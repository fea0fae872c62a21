// SPDX-License-Identifier: MIT
/* Static files of the console and the manual. They need neither a login nor an MDM. */
#include <libgen.h>
#include <limits.h>
#include <string.h>
#include <unistd.h>

#include "common/base/clean.h"
#include "gateway/http/routes.h"

#define MANUAL "/manual/"

static const char *content_type(const char *name)
{
	static const char *const types[][2] = {
		{".html", "text/html; charset=utf-8"},
		{".js", "text/javascript; charset=utf-8"},
		{".css", "text/css; charset=utf-8"},
		{".svg", "image/svg+xml"},
		{".png", "image/png"},
		{".txt", "text/plain; charset=utf-8"},
		{".ini", "text/plain; charset=utf-8"},
	};
	const char *suffix = strrchr(name, '.');

	for (size_t i = 0; suffix && i < sizeof(types) / sizeof(types[0]); i++)
		if (!strcmp(suffix, types[i][0]))
			return types[i][1];
	return NULL;
}

/* Each component must be a valid name, which is not empty and has no leading dot. */
static bool stays_inside(const char *name)
{
	char *copy = ash_xstrdup(name), *rest = copy;
	bool ok = true;

	while (ok && rest)
		ok = !ash_name_check("", strsep(&rest, "/")).code;
	free(copy);
	return ok;
}

static FILE *open_file(const char *dir, const char *name)
{
	char path[PATH_MAX];

	if (!stays_inside(name) || !content_type(name) ||
	    snprintf(path, sizeof(path), "%s/%s", dir, name) >= (int)sizeof(path))
		return NULL;
	return fopen(path, "re");
}

/* @missing: the message if there is no such file. */
static bool send_file(struct gw_request *r, const char *dir, const char *name, const char *missing)
{
	FILE *file = open_file(dir, name);
	char block[8192];
	size_t bytes;
	bool ok;

	if (!file)
		return gw_fail(r, 404, GW_E_SYNTAX, "%s", missing);
	r->content_type = content_type(name);
	while ((bytes = fread(block, 1, sizeof(block), file)))
		fwrite(block, 1, bytes, r->out);
	ok = !ferror(file);
	fclose(file);
	return ok || gw_fail(r, 500, GW_E_STATE, "Cannot read the file");
}

static bool serve_manual(struct gw_request *r, const char *name)
{
	char *console = ash_xstrdup(r->gw->console_dir), dir[PATH_MAX];

	snprintf(dir, sizeof(dir), "%s/manual", dirname(console));
	free(console);
	if (access(dir, F_OK))
		return gw_fail(r, 404, GW_E_SYNTAX,
			       "The manual is not installed; in the source tree, "
			       "run gateway/manual/build, or read docs/README.md");
	return send_file(r, dir, *name ? name : "index.html",
			 "The manual has no such page; see " MANUAL);
}

bool gw_serve_file(struct gw_request *r)
{
	const char *name = gw_after(r->path, "/"), *page = gw_after(r->path, MANUAL);

	if (page)
		return serve_manual(r, page);
	if (!name || strchr(name, '/'))
		return gw_fail(r, 404, GW_E_SYNTAX, "Unknown URL");
	if (!strcmp(name, "manual")) { /* its relative links need the slash */
		r->status = 302;
		snprintf(r->location, sizeof(r->location), MANUAL);
		return true;
	}
	if (!*name)
		return send_file(r, r->gw->console_dir, "index.html",
				 "The console is not installed; see --console-dir");
	return send_file(r, r->gw->console_dir, name, "Unknown URL");
}
