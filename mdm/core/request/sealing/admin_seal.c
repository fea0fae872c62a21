// SPDX-License-Identifier: MIT
#include "mdm/core/request/sealing/admin_seal.h"

#include <stdio.h>
#include <string.h>

#include "common/base/size.h"
#include "mdm/core/control/ledger/ledger.h"
#include "mdm/core/control/sealing/sealing.h"

struct ash_error admin_seal_check_reported(const struct svc_call *call, bool *ret_wait)
{
	const Pb__Pool *pool = ledger_converted_table(call->svc->st, call->cmd);

	if (!pool || seal_table(call->svc, pool->id)->as_of)
		return ash_error_ok();
	*ret_wait = true;
	return ash_error_make(
		ASH_E_STATE,
		"the size of the sealed data in \"%s\" is not known: not all primaries "
		"have reported it; retry shortly",
		pool->name);
}

/* A code can need so much more spare that it holds less than mirrors. */
static void add_capacity(struct mdm_service *svc, const Pb__Pool *pool, char *note, size_t room)
{
	const Pb__Pool *holder = mdm_pool(svc->st, ash_pool_sealing(pool).shard_pool);
	struct ledger_limits l = ledger_limits(svc, holder, NULL);
	uint32_t spare_pct, mirrored_pct;
	Pb__Pool mirrored = *holder;
	char size[24], mirrored_size[24];
	size_t at = strlen(note);

	mirrored.sealing = NULL;
	ash_size_format(ledger_data_that_fits(svc, pool, &spare_pct), size, sizeof(size));
	ash_size_format(ledger_data_that_fits(svc, &mirrored, &mirrored_pct), mirrored_size,
			sizeof(mirrored_size));
	snprintf(
		note + at, room - at,
		"; %s of incompressible data fit with %u%% spare%s, against %s of mirrors with %u%%",
		size, spare_pct,
		ledger_is_code_limited(&l) ? ", as the smaller servers limit the shards" : "",
		mirrored_size, mirrored_pct);
}

static void add_pending(struct mdm_service *svc, const Pb__Pool *pool, char *note, size_t room)
{
	struct ash_survival now = seal_pool_survival(svc, pool);
	char text[MDM_SEAL_TEXT_BYTES];
	size_t at = strlen(note);

	if (ash_survival_below(now, mdm_pool_survival(pool)))
		snprintf(note + at, room - at,
			 "; until `ashlar wait healthy` returns, some data survives the loss of %s",
			 mdm_survival_text(now, text));
}

void admin_seal_note(const struct svc_call *call, char *note, size_t room)
{
	const Pb__Pool *pool = mdm_pool(call->svc->st, call->result_id);
	const Pb__CmdPoolSet *c = call->cmd->pool_set;
	char survives[MDM_SEAL_TEXT_BYTES];
	struct ash_sealing s;

	*note = '\0';
	if (!pool || !mdm_sealing_in_use(pool) || (!c->sealing && !c->layout))
		return;
	s = ash_pool_sealing(pool);
	mdm_survival_text(mdm_pool_survival(pool), survives);
	if (!s.data_shards)
		snprintf(note, room,
			 "sealed chunks are being mirrored again; `ashlar wait rebalanced` waits "
			 "for that");
	else if (mdm_seal_places(call->svc->st, pool, NULL).servers >
		 (unsigned)s.data_shards + s.parity_shards)
		snprintf(note, room, "with %u+%u shards, the pool survives the loss of %s",
			 s.data_shards, s.parity_shards, survives);
	else
		snprintf(
			note, room,
			"with %u+%u shards, the pool survives the loss of %s, but it needs another "
			"server to rebuild the shards of a lost one%s",
			s.data_shards, s.parity_shards, survives,
			s.data_shards > 1
				? "; without it, all chunks are rewritten with fewer data "
				  "shards, which needs a larger spare"
				: "");
	add_pending(call->svc, pool, note, room);
	if (s.data_shards)
		add_capacity(call->svc, pool, note, room);
}
