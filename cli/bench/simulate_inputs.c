// SPDX-License-Identifier: MIT
/* Echoes the inputs of `ashlar simulate`, so that a mistaken unit is seen with the result. */
#include <string.h>

#include "cli/core/cli.h"
#include "common/base/size.h"
#include "simulate/simulate.h"

#define LABEL_WIDTH 8
#define LINE_WIDTH 100

static void add_input(json_t *object, const struct simulate_input *in)
{
	static const char *const suffixes[] = {
		[ASH_UNIT_COUNT] = "",
		[ASH_UNIT_BYTES] = "_bytes",
		[ASH_UNIT_RATE] = "_bytes_per_s",
		[ASH_UNIT_PERCENT] = "_percent",
		[ASH_UNIT_US] = "_us",
		[ASH_UNIT_MS] = "_ms",
		[ASH_UNIT_SECONDS] = "_seconds",
		[ASH_UNIT_DAYS] = "_days",
	};
	char key[64];

	snprintf(key, sizeof(key), "%s%s", in->key, suffixes[in->unit]);
	for (char *dash = key; (dash = strchr(dash, '-'));)
		*dash = '_';
	json_object_set_new(object, key, cli_json_number(in->value));
}

static json_t *group_json(const struct simulate *s, size_t group)
{
	json_t *object = json_object();
	struct simulate_input in;

	for (size_t i = 0; simulate_input(s, group, i, &in); i++)
		add_input(object, &in);
	return object;
}

json_t *cli_simulate_inputs_json(const struct simulate *s)
{
	json_t *inputs = group_json(s, 0), *servers = json_array();
	struct simulate_input in = simulate_data(s);

	add_input(inputs, &in);
	for (size_t group = 1; simulate_input(s, group, 0, &in); group++)
		json_array_append_new(servers, group_json(s, group));
	json_object_set_new(inputs, "servers", servers);
	return inputs;
}

/* Adds the unit of the data sheet: decimal terabytes for a drive, bits for a link. */
static void format_input(const struct simulate_input *in, char text[ASH_QUANTITY_TEXT])
{
	char size[16];

	ash_size_format(in->value, size, sizeof(size));
	if (!strcmp(in->key, "device-size"))
		snprintf(text, ASH_QUANTITY_TEXT, "%s (%.4g TB)", size, (double)in->value / 1e12);
	else if (in->unit == ASH_UNIT_BYTES ||
		 (in->unit == ASH_UNIT_RATE && strcmp(in->key, "network") != 0))
		snprintf(text, ASH_QUANTITY_TEXT, "%s%s", size,
			 in->unit == ASH_UNIT_RATE ? "/s" : "");
	else
		ash_quantity_format(in->value, in->unit, text);
}

/* Returns the new column. */
static int print_input(FILE *out, int column, const struct simulate_input *in)
{
	char text[ASH_QUANTITY_TEXT];

	format_input(in, text);
	if (column > LABEL_WIDTH)
		column += fprintf(out, ",");
	if (column + (int)(strlen(in->key) + strlen(text)) + 3 > LINE_WIDTH)
		column = fprintf(out, "\n%*s", LABEL_WIDTH, "") - 1;
	return column + fprintf(out, " %s %s", in->key, text);
}

void cli_simulate_inputs_print(FILE *out, const struct simulate *s)
{
	struct simulate_input in, data = simulate_data(s);

	for (size_t group = 0; simulate_input(s, group, 0, &in); group++) {
		int column = fprintf(out, "%s", group ? "Servers:" : "Cluster:");

		if (!group)
			column = print_input(out, column, &data);
		for (size_t i = 0; simulate_input(s, group, i, &in); i++)
			if (in.value)
				column = print_input(out, column, &in);
		fputc('\n', out);
	}
	fputc('\n', out);
}
