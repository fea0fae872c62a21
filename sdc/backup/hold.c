// SPDX-License-Identifier: MIT
/* Tells the MDM which backup is being restored. The hold has the lease of a temporary SDC. */
#include <stdio.h>

#include "common/base/clean.h"
#include "sdc/backup/backup.h"
#include "sdc/transfer/session.h"

struct ash_backup_hold {
	struct ash_session session;
	uint64_t target;
	char backup[ASH_BACKUP_ID_BYTES];
};

static void tell_mdm(struct ash_backup_hold *hold, Pb__BackupOp op)
{
	Pb__CmdVolumeBackup c = PB__CMD_VOLUME_BACKUP__INIT;

	c.op = op;
	c.target = hold->target;
	c.backup = hold->backup;
	c.sdc = hold->session.sdc_id;
	ash_session_command(&hold->session, PB__COMMAND__C_VOLUME_BACKUP, &c);
}

struct ash_error ash_backup_hold(const struct ash_transfer_env *env, uint64_t target,
				 const char *backup, struct ash_backup_hold **ret_hold)
{
	struct ash_backup_hold *hold = ash_xcalloc(1, sizeof(*hold));

	hold->target = target;
	snprintf(hold->backup, sizeof(hold->backup), "%s", backup);
	ash_session_begin(&hold->session, env, "hold");
	ash_session_connect(&hold->session);
	tell_mdm(hold, ASH_BACKUP_OP(HOLD));
	if (!ash_session_ok(&hold->session))
		return ash_backup_release(hold, false);
	*ret_hold = hold;
	return ash_error_ok();
}

struct ash_error ash_backup_release(struct ash_backup_hold *hold, bool met_damage)
{
	struct ash_error err;

	if (met_damage)
		tell_mdm(hold, ASH_BACKUP_OP(SUSPECT));
	err = ash_session_end(&hold->session);
	free(hold);
	return err;
}
