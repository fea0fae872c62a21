// SPDX-License-Identifier: MIT
/* An alert's title and next step. */
#include <ctype.h>
#include <stdio.h>
#include <string.h>

#include "common/base/clean.h"
#include "common/health/codes.h"
#include "common/health/health_int.h"

/* "MDM_PATH_DOWN" becomes "MDM path down". */
static void words_of(const char *code, char *text, size_t room)
{
	size_t length;

	snprintf(text, room, "%s", code);
	for (char *word = text; *word; word += length) {
		char padded[16];

		length = strcspn(word, "_");
		snprintf(padded, sizeof(padded), " %.*s ", length < 8 ? (int)length : 8, word);
		for (size_t i = word == text; i < length; i++)
			if (!strstr(" API CA MDM PG RPO SDC SDS ", padded))
				word[i] = (char)tolower((unsigned char)word[i]);
		if (word[length])
			word[length++] = ' ';
	}
}

void health_advise(const char *code, size_t causes, Pb__Alert *alert)
{
	char words[100], title[200];
	const char *known = words;

	words_of(code, words, sizeof(words));
	for (const struct ash_reason_code *c = ash_reason_codes; c->code; c++) {
		if (!c->title || strcmp(c->code, code) != 0)
			continue;
		known = c->title;
		alert->next_step = ash_xstrdup(alert->drill && strcmp(code, "DRILL_RUNNING") != 0
						       ? "A drill causes this, and will end it."
						       : c->next_step);
	}
	if (causes > 1)
		snprintf(title, sizeof(title), "%s (%zu alerts)", known, causes);
	alert->title = ash_xstrdup(causes > 1 ? title : known);
}
