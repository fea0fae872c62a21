// SPDX-License-Identifier: MIT
/* Replicates which pools have a loan. The ledger decides that (ledger_loan.c). */
#include <stdlib.h>

#include "common/base/clean.h"
#include "mdm/core/control/drills/drills.h"
#include "mdm/core/control/ledger/ledger.h"
#include "mdm/core/state/gate.h"

bool drill_loan_is_recorded(const struct mdm_state *st, uint64_t pool)
{
	const Pb__Drills *all = mdm_drills(st);

	for (size_t i = 0; i < all->n_lent_pools; i++)
		if (all->lent_pools[i] == pool)
			return true;
	return false;
}

void drill_record_loans(struct mdm_service *svc)
{
	Pb__Command cmd = PB__COMMAND__INIT;
	Pb__CmdDrill c = PB__CMD_DRILL__INIT;
	bool differs = false;

	if (!mdm_gate_enabled(svc->st, ASH_GATE_REHEARSALS) ||
	    !proposer_is_ready(svc, PROPOSER_LOANS, svc_now(svc)))
		return;
	MDM_EACH(svc->st, PB__KIND__KIND_POOL, Pb__Pool, pool) {
		if (pool->table || !ledger_has_loan(svc, pool))
			continue;
		c.lent_pools =
			ash_xrealloc(c.lent_pools, (c.n_lent_pools + 1) * sizeof(*c.lent_pools));
		c.lent_pools[c.n_lent_pools++] = pool->id;
		differs |= !drill_loan_is_recorded(svc->st, pool->id);
	}
	c.op = MDM_DRILL_OP(LOANS);
	cmd.c_case = PB__COMMAND__C_DRILL;
	cmd.drill = &c;
	if (differs || c.n_lent_pools != mdm_drills(svc->st)->n_lent_pools)
		proposer_submit(svc, PROPOSER_LOANS, &cmd, NULL, NULL);
	free(c.lent_pools);
}
