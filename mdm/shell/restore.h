/* SPDX-License-Identifier: MIT */
/*
 * Restore from a backup. The import stores it as STATE_DIR/restore. An MDM that finds this file and
 * belongs to no system runs a restoring service (mdm/core/request/restore/restore.h). The restore
 * commits with one write of the identity; a crash before that changes nothing.
 */
#ifndef ASHLAR_MDM_SHELL_RESTORE_H
#define ASHLAR_MDM_SHELL_RESTORE_H

#include "mdm/shell/shell.h"

/* The options of those names. @recovery_key: a path, or NULL. */
struct mdm_import {
	bool without_keys, new_ca;
	const char *recovery_key;
};

/* With the MDM stopped. On success the message says what to do next. */
struct ash_error mdm_import_backup(const char *state_dir, const char *path,
				   const struct mdm_import *how);
/* At start, once the identity is read. Does nothing without an imported backup. */
struct ash_error shell_restore_start(struct mdm_shell *sh);

#endif
