// SPDX-License-Identifier: MIT
#include "mdm/core/control/migration/purgeable_migrations.h"

#include <stdlib.h>

#include "mdm/core/control/ledger/ledger.h"
#include "mdm/core/state/migration/tables.h"

bool migration_is_purgeable(const struct mdm_state *st, const Pb__Migration *m)
{
	MDM_EACH_BY(st, MDM_DELETED_BY_VTREE, m->vtree, Pb__Volume, vol)
		if (!vol->purgeable)
			return false;
	return !mdm_index_count(st, MDM_VOLUMES_BY_VTREE, m->vtree);
}

static bool is_in_the_way(const struct mdm_state *st, const Pb__Command *cmd,
			  const Pb__Pool *source, const Pb__Migration *m)
{
	switch (cmd->c_case) {
	case PB__COMMAND__C_REMOVE:
		return cmd->remove->id == source->id || cmd->remove->id == m->target;
	case PB__COMMAND__C_LEAVE:
		return cmd->leave->id == source->id || cmd->leave->id == m->target;
	case PB__COMMAND__C_SERVICE_CLASS:
		return cmd->service_class->id == m->target_class;
	case PB__COMMAND__C_MIGRATE:
		return mdm_volume(st, cmd->migrate->volume)->pool == source->id;
	default:
		return false;
	}
}

bool migrations_give_way(struct mdm_service *svc, const Pb__Command *cmd)
{
	/* A full queue needs only one place. */
	bool needs_all = cmd->c_case != PB__COMMAND__C_MIGRATE, any = false, kept = false;
	struct mdm_objects volumes = {0};

	MDM_EACH_MIGRATION(svc->st, source, m) {
		if (!is_in_the_way(svc->st, cmd, source, m) || (any && !needs_all))
			continue;
		if (!migration_is_purgeable(svc->st, m)) {
			kept |= needs_all;
			continue;
		}
		any = true;
		MDM_EACH_BY(svc->st, MDM_DELETED_BY_VTREE, m->vtree, Pb__Volume, vol)
			mdm_objects_add(&volumes, vol);
	}
	if (!kept)
		ledger_purge(svc, &volumes, "its migration was in the way of a command");
	free((void *)volumes.obj);
	return any && !kept;
}
