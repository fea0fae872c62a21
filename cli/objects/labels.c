// SPDX-License-Identifier: MIT
#include "cli/objects/labels.h"

#include <string.h>

#include "common/base/clean.h"

struct ash_error cli_labels_read(const struct cli_args *a, const char *option,
				 struct cli_labels *ret_labels)
{
	const struct cli_value *given = cli_value(a, option);

	ret_labels->list = ash_xcalloc(given->count + 1, sizeof(*ret_labels->list));
	ret_labels->count = 0;
	for (size_t i = 0; i < given->count; i++) {
		const char *text = given->list[i];
		size_t key_length = strcspn(text, "=");
		Pb__VolumeLabel *label;

		if (!text[key_length])
			return ash_error_make(ASH_E_USAGE, "--%s %.80s: expected KEY=VALUE", option,
					      text);
		label = ash_xcalloc(1, sizeof(*label));
		pb__volume_label__init(label);
		label->key = ash_xstrdup(text);
		label->key[key_length] = '\0';
		label->value = label->key + key_length + 1;
		ret_labels->list[ret_labels->count++] = label;
	}
	return ash_error_ok();
}

void cli_labels_done(struct cli_labels *labels)
{
	for (size_t i = 0; i < labels->count; i++) {
		free(labels->list[i]->key);
		free(labels->list[i]);
	}
	free(labels->list);
}

/* @wanted: KEY or KEY=VALUE. */
static bool has_label(const json_t *row, const char *wanted)
{
	size_t key_length = strcspn(wanted, "=");
	const json_t *value = json_object_getn(json_object_get(row, "labels"), wanted, key_length);

	return value &&
	       (!wanted[key_length] || !strcmp(json_string_value(value), wanted + key_length + 1));
}

int cli_list_labelled(const struct cli_args *a)
{
	const struct cli_value *wanted = cli_value(a, "label");
	struct ash_error err;
	json_t *rows = cli_rows(a, &err), *kept;

	if (!rows)
		return cli_fail(a, &err);
	kept = json_array();
	for (size_t i = 0; i < json_array_size(rows); i++) {
		json_t *row = json_array_get(rows, i);
		size_t found = 0;

		while (found < wanted->count && has_label(row, wanted->list[found]))
			found++;
		if (found == wanted->count)
			json_array_append(kept, row);
	}
	json_decref(rows);
	return cli_list_rows(a, kept);
}

const struct cli_opt cli_label_opts[] = {
	{CLI_SUBJECT("volume", "volume or snapshot")},
	{.name = "set",
	 .type = CLI_TEXT,
	 .arg = "KEY=VALUE",
	 .many = true,
	 .attr = "labels",
	 .help = "add a label, or replace its value"},
	{.name = "remove", .type = CLI_TEXT, .arg = "KEY", .many = true, .help = "remove a label"},
	{0},
};

int cli_volume_label(const struct cli_args *a)
{
	Pb__CmdVolumeLabel c = PB__CMD_VOLUME_LABEL__INIT;
	cli_auto_labels struct cli_labels labels = {0};
	struct ash_error err = cli_labels_read(a, "set", &labels);

	c.set = labels.list;
	c.n_set = labels.count;
	c.remove = cli_value(a, "remove")->list;
	c.n_remove = cli_value(a, "remove")->count;
	if (!ash_failed(&err) && !c.n_set && !c.n_remove)
		err = ash_error_make(ASH_E_USAGE,
				     "volume label: nothing to change; use --set or --remove");
	if (ash_failed(&err))
		return cli_fail(a, &err);
	return cli_command(a, PB__COMMAND__C_VOLUME_LABEL, &c, "labels of volume \"%s\" changed",
			   cli_text(a, "volume"));
}
