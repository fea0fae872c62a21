// SPDX-License-Identifier: MIT
/* Copies docs/reference/codes.md from the standard input, and generates its health reasons. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/health/codes.h"

#define HEADER "| Code | Meaning | Action |\n"

static void print_table(void)
{
	printf(HEADER "| --- | --- | --- |\n");
	for (const struct ash_reason_code *c = ash_reason_codes; c->code; c++) {
		if (!c->meaning)
			continue;
		printf("| `%s`", c->code);
		for (const struct ash_reason_code *too = c + 1;
		     too->code && !too->meaning && !too->unlisted; too++)
			printf(", `%s`", too->code);
		printf(" | %s | %s |\n", c->meaning, c->action ? c->action : c->next_step);
	}
}

int main(void)
{
	bool in_table = false, found = false;
	char *line = NULL;
	size_t room = 0;

	while (getline(&line, &room, stdin) > 0) {
		if (!strcmp(line, HEADER)) {
			print_table();
			in_table = found = true;
		}
		in_table = in_table && *line == '|';
		if (!in_table)
			fputs(line, stdout);
	}
	free(line);
	return found ? EXIT_SUCCESS : EXIT_FAILURE;
}
