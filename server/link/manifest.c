// SPDX-License-Identifier: MIT
#include "server/link/manifest.h"

#include <errno.h>
#include <stdio.h>

#include "common/base/size.h"

#define HEADER "ashlar-release 1"

int release_version_parse(const char *text, struct release_version *ret_version)
{
	static const char after[] = "..-";
	struct release_version v = {0};

	for (size_t i = 0; i < 4; i++) {
		size_t digits = strspn(text, "0123456789");

		if (!digits || digits > 9 || text[digits] != after[i])
			return -EINVAL;
		while (digits--)
			v.part[i] = v.part[i] * 10 + (uint32_t)(*text++ - '0');
		text++;
	}
	*ret_version = v;
	return 0;
}

int release_version_compare(const struct release_version *a, const struct release_version *b)
{
	for (size_t i = 0; i < 4; i++)
		if (a->part[i] != b->part[i])
			return a->part[i] < b->part[i] ? -1 : 1;
	return 0;
}

static bool take(char *to, size_t room, const char *value)
{
	return !*to && value && *value && (size_t)snprintf(to, room, "%s", value) < room;
}

static bool parse_package(char *rest, const char *format, struct manifest *m)
{
	const char *kind = strsep(&rest, " "), *bytes = strsep(&rest, " ");
	const char *digest = strsep(&rest, " ");

	if (!rest)
		return false;
	if (strcmp(kind, format) != 0)
		return true;
	return !ash_u64_parse(bytes, 1, MANIFEST_PACKAGE_MAX_BYTES, &m->bytes) &&
	       !ash_hex_parse(digest, m->sha256, sizeof(m->sha256)) && !strchr(rest, '/') &&
	       take(m->file, sizeof(m->file), rest);
}

static bool parse_line(char *line, const char *format, struct manifest *m)
{
	const char *key = strsep(&line, " ");

	if (!strcmp(key, "version"))
		return take(m->version_text, sizeof(m->version_text), line);
	if (!strcmp(key, "architecture"))
		return take(m->architecture, sizeof(m->architecture), line);
	return strcmp(key, "package") != 0 || parse_package(line, format, m);
}

struct ash_error manifest_parse(const uint8_t *data, size_t bytes, const char *format,
				struct manifest *ret_manifest)
{
	char text[MANIFEST_MAX_BYTES + 1] = "", *rest = text;
	bool valid = bytes <= MANIFEST_MAX_BYTES;
	struct manifest m = {0};

	for (size_t i = 0; valid && i < bytes; i++) {
		valid = data[i] == '\n' || (data[i] >= ' ' && data[i] <= '~');
		text[i] = (char)data[i];
	}
	valid = valid && !strcmp(strsep(&rest, "\n"), HEADER);
	while (valid && rest)
		valid = parse_line(strsep(&rest, "\n"), format, &m);
	if (!valid || !*m.architecture || release_version_parse(m.version_text, &m.version))
		return ash_error_make(ASH_E_INVALID, "the release's manifest is malformed");
	if (!*m.file)
		return ash_error_make(ASH_E_NOT_FOUND, "release %s has no package of format %s",
				      m.version_text, format);
	*ret_manifest = m;
	return ash_error_ok();
}
