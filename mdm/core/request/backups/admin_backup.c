// SPDX-License-Identifier: MIT
#include "mdm/core/request/backups/admin_backup.h"

static bool is_of_restore(Pb__BackupOp op)
{
	return op == ASH_BACKUP_OP(HOLD) || op == ASH_BACKUP_OP(SUSPECT);
}

static bool is_of_policy(Pb__BackupOp op)
{
	return op == ASH_BACKUP_OP(RUN) || op == ASH_BACKUP_OP(CANCEL);
}

unsigned admin_backup_rights(const Pb__Command *cmd)
{
	Pb__BackupOp op = cmd->volume_backup->op;

	return is_of_policy(op) || op == ASH_BACKUP_OP(VERIFY) || is_of_restore(op)
		       ? MDM_FRONTEND
		       : MDM_ADMINISTER;
}

struct ash_error admin_backup_resolve(struct mdm_service *svc, const Pb__Admin *r, Pb__Command *cmd)
{
	const Pb__BackupTarget *t = mdm_backup_target_named(svc->st, r->name);
	Pb__CmdVolumeBackup *c = cmd->volume_backup;

	if (is_of_policy(c->op))
		return svc_resolve_name(svc, r, PB__KIND__KIND_SNAPSHOT_POLICY, r->name,
					&c->policy);
	if (c->op == ASH_BACKUP_OP(CREATE_TARGET) || c->target)
		return ash_error_ok();
	if (!t)
		return ash_error_make(
			ASH_E_NOT_FOUND,
			"there is no backup target \"%s\"; see `ashlar backup-target list`",
			r->name);
	c->target = t->id;
	return ash_error_ok();
}

struct ash_error admin_backup_check(const struct svc_call *call, bool *ret_wait)
{
	Pb__BackupOp op = call->cmd->volume_backup->op;
	struct mdm_service *svc = call->svc;

	if (op == ASH_BACKUP_OP(SET_TARGET) || op == ASH_BACKUP_OP(DELETE_TARGET) ||
	    op == ASH_BACKUP_OP(CANCEL) || is_of_restore(op))
		return ash_error_ok();
	*ret_wait = !replication_active(svc) && replication_is_imminent(svc);
	if (ash_backup_op_needs_logbook(op) && replication_active(svc) &&
	    !replication_active(svc)->backup_logbook)
		return ash_error_make(ASH_E_UNSUPPORTED,
				      "ashlar-sdr \"%s\" is too old for this command; upgrade it",
				      replication_active(svc)->name);
	return backups_check_daemon(svc);
}
