// SPDX-License-Identifier: MIT
#include "gateway/names.h"

#include <ctype.h>
#include <sodium.h>
#include <string.h>

#include "gateway/request.h"

#define PREFIX "b64."
#define VARIANT sodium_base64_VARIANT_URLSAFE_NO_PADDING

bool gw_name_is_valid(const char *name)
{
	json_auto_t *utf8 = json_string(name);

	for (const char *c = name; *c; c++)
		if (iscntrl((unsigned char)*c))
			return false;
	return utf8 && *name && strlen(name) <= GW_NAME_MAX;
}

bool gw_name_is_printable(const char *name)
{
	/* In UTF-8: the bytes before the last, and the range of the last. */
	static const struct {
		const char *lead;
		unsigned char first, last;
	} controls[] = {
		{"\xc2", 0x80, 0x9f},	  /* C1 controls */
		{"\xd8", 0x9c, 0x9c},	  /* U+061C, a direction mark */
		{"\xe2\x80", 0x8e, 0x8f}, /* direction marks */
		{"\xe2\x80", 0xa8, 0xae}, /* line separators, embeddings and overrides */
		{"\xe2\x81", 0xa6, 0xa9}, /* isolates */
	};

	for (const char *c = name; *c; c++) {
		for (size_t i = 0; i < sizeof(controls) / sizeof(controls[0]); i++) {
			const unsigned char *end = (const void *)gw_after(c, controls[i].lead);

			if (end && *end >= controls[i].first && *end <= controls[i].last)
				return false;
		}
	}
	return gw_name_is_valid(name);
}

/* Only what gw_name_to_cluster() produces is decoded, which keeps the mapping one-to-one. */
static bool decode(const char *stored, struct gw_name *ret_name)
{
	const char *encoded = gw_after(stored, PREFIX);
	struct gw_name inner;
	size_t length;

	memset(ret_name, 0, sizeof(*ret_name));
	return encoded &&
	       !sodium_base642bin((void *)ret_name->text, GW_NAME_MAX, encoded, strlen(encoded),
				  NULL, &length, NULL, VARIANT) &&
	       strlen(ret_name->text) == length && gw_name_is_valid(ret_name->text) &&
	       (ash_name_check("", ret_name->text).code || decode(ret_name->text, &inner));
}

struct gw_name gw_name_to_cluster(const char *name)
{
	struct gw_name stored = {PREFIX}, decoded;

	if (ash_name_check("", name).code || decode(name, &decoded))
		sodium_bin2base64(stored.text + strlen(PREFIX),
				  sizeof(stored.text) - strlen(PREFIX), (const void *)name,
				  strlen(name), VARIANT);
	else
		snprintf(stored.text, sizeof(stored.text), "%s", name);
	return stored;
}

struct gw_name gw_name_from_cluster(const char *stored)
{
	struct gw_name name;

	if (!decode(stored, &name))
		snprintf(name.text, sizeof(name.text), "%s", stored);
	return name;
}

json_t *gw_json_name(const char *stored)
{
	return gw_json_text(gw_name_from_cluster(stored).text);
}
