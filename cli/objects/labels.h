/* SPDX-License-Identifier: MIT */
/* Volume labels on the command line. */
#ifndef ASHLAR_CLI_OBJECTS_LABELS_H
#define ASHLAR_CLI_OBJECTS_LABELS_H

#include "cli/core/cli.h"

#define CLI_LABEL_OPT                                                                              \
	.name = "label", .type = CLI_TEXT, .arg = "KEY=VALUE", .many = true,                       \
	.help = "create it with this label"
#define CLI_FILTER_LABEL                                                                           \
	.name = "label", .type = CLI_TEXT, .arg = "KEY[=VALUE]", .many = true,                     \
	.help = "only those with this label"

struct cli_labels {
	Pb__VolumeLabel **list;
	size_t count;
};

/* Parses the KEY=VALUE pairs of @option. Call cli_labels_done() also after an error. */
struct ash_error cli_labels_read(const struct cli_args *a, const char *option,
				 struct cli_labels *ret_labels);
void cli_labels_done(struct cli_labels *labels);
#define cli_auto_labels __attribute__((cleanup(cli_labels_done)))

/* cli_list() for a verb with CLI_FILTER_LABEL. */
int cli_list_labelled(const struct cli_args *a);

extern const struct cli_opt cli_label_opts[];
int cli_volume_label(const struct cli_args *a);

#endif
