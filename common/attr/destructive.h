/* SPDX-License-Identifier: MIT */
/*
 * What each command destroys, overwrites or cuts off, and how that is undone. The CLI's questions
 * and notes, the command reference, the API's description and the console's dialogs are worded from
 * this table.
 */
#ifndef ASHLAR_COMMON_ATTR_DESTRUCTIVE_H
#define ASHLAR_COMMON_ATTR_DESTRUCTIVE_H

#include <stdbool.h>

enum ash_destroys {
	ASH_DESTROYS_SETTINGS, /* an object, its settings or its access; no volume's data */
	ASH_DESTROYS_DATA,     /* for good */
	ASH_DESTROYS_VOLUMES,  /* the pool's undelete retention keeps them */
	ASH_DESTROYS_CONTENTS, /* of a volume that stays; kept in the same way */
	ASH_DESTROYS_FILE,     /* on the CLI's host, if it exists */
};

/**
 * struct ash_destructive - one case of a command. The first row that applies counts.
 * @command: the CLI's words, such as "volume delete"; NULL if only the API has it.
 * @operations: operationIds of the API that always have this effect, separated by spaces, or NULL.
 * @loses: sentences for operators, without names or options.
 * @undo: likewise; NULL if it cannot be undone. With a retention, that is assumed.
 * @with: the row applies only if this option is given. None does with --dry-run or --cancel.
 * @subject: the option that names the volume or file; the first given of "as|volume".
 * @undo_command: after "ashlar"; each {option} stands for that option's value.
 * @asks: the command has a question of its own, which no user can opt out of.
 */
struct ash_destructive {
	const char *command, *operations;
	enum ash_destroys kind;
	const char *loses, *undo;
	const char *with, *subject, *undo_command;
	bool asks;
};

/* Ends with a row without @loses. */
extern const struct ash_destructive ash_destructive_table[];

/* Whether the command is known to destroy nothing. Every other one must have a row. */
bool ash_is_harmless(const char *noun, const char *verb);
/* NULL if the API operation has no row. */
const struct ash_destructive *ash_destructive_operation(const char *id);

#endif
