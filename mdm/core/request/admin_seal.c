// SPDX-License-Identifier: MIT
#include "mdm/core/request/admin_seal.h"

#include <stdio.h>
#include <string.h>

#include "common/base/clean.h"
#include "common/base/size.h"
#include "mdm/core/control/ledger.h"
#include "mdm/core/control/sealing.h"

/* ---------------------------------------------------------------- devices that go at once */

struct absence {
	int kind; /* KIND_NONE: the command takes none away */
	uint64_t id;
	bool for_good, accepted;
};

static struct absence absence_of(const struct mdm_state *st, const Pb__Command *cmd)
{
	const Pb__CmdRemove *r = cmd->remove;
	const Pb__CmdMaintain *m = cmd->maintain;

	if (cmd->c_case == PB__COMMAND__C_REMOVE &&
	    (r->kind == PB__KIND__KIND_DEVICE || r->kind == PB__KIND__KIND_SDS) &&
	    mdm_find(st, (int)r->kind, r->id) && !mdm_remove_drains(st, r))
		return (struct absence){(int)r->kind, r->id, true, r->accept_loss};
	if (cmd->c_case == PB__COMMAND__C_MAINTAIN &&
	    m->mode == PB__MAINTENANCE__MAINTENANCE_INSTANT)
		return (struct absence){(int)m->kind, m->id, false, m->force};
	if (cmd->c_case == PB__COMMAND__C_ACCEPT_ROLLBACK)
		return (struct absence){PB__KIND__KIND_DEVICE, cmd->accept_rollback->device, true,
					cmd->accept_rollback->accept_loss};
	if (cmd->c_case == PB__COMMAND__C_DEVICE_FAILED && cmd->device_failed->out)
		return (struct absence){.kind = PB__KIND__KIND_DEVICE,
					.id = cmd->device_failed->device};
	return (struct absence){0};
}

/* Each would be judged without the other. */
static bool another_is_in_flight(const struct svc_call *call)
{
	ash_list_each(it, &call->svc->calls) {
		const struct svc_call *other = ash_container_of(it, struct svc_call, node);

		if (other != call && other->flying && other->cmd &&
		    absence_of(call->svc->st, other->cmd).kind)
			return true;
	}
	return call->svc->health_flying;
}

/* Whether a drain could still save shards of @pool. */
static bool can_drain(struct mdm_service *svc, const Pb__Pool *pool, struct absence a)
{
	MDM_EACH(svc->st, PB__KIND__KIND_DEVICE, Pb__Device, dev)
		if (mdm_belongs(svc->st, dev, a.kind, a.id) && mdm_device_usable(svc->st, dev) &&
		    !seal_is_stranded(svc, pool, dev))
			return true;
	return false;
}

static const char *way_out(const struct svc_call *call, const Pb__Pool *pool, struct absence a)
{
	if (call->cmd->c_case == PB__COMMAND__C_MAINTAIN)
		return ", or use --force to risk that reads wait until it is back";
	if (call->cmd->c_case == PB__COMMAND__C_DEVICE_FAILED)
		return "";
	if (can_drain(call->svc, pool, a))
		return ", or remove it without --force, so that its shards move first";
	return "; if its data is lost for good, --accept-data-loss gives up the chunks that need it";
}

static void stamp_loss(Pb__CmdRemove *c, uint64_t pool)
{
	c->lose_shards = ash_xrealloc(c->lose_shards, (c->n_lose_shards + 1) * sizeof(uint64_t));
	c->lose_shards[c->n_lose_shards++] = pool;
}

struct ash_error admin_seal_check_absence(const struct svc_call *call, bool *ret_wait)
{
	struct mdm_service *svc = call->svc;
	struct absence a = absence_of(svc->st, call->cmd);
	bool removes = call->cmd->c_case == PB__COMMAND__C_REMOVE;

	if (removes)
		call->cmd->remove->n_lose_shards = 0;
	if (!a.kind || !seal_refresh(svc))
		return ash_error_ok();
	*ret_wait |= another_is_in_flight(call);
	MDM_EACH(svc->st, PB__KIND__KIND_POOL, Pb__Pool, pool) {
		struct ash_error err =
			seal_check_absence(svc, pool, a.kind, a.id, a.for_good, call->asked_ns);

		if (!ash_failed(&err))
			continue;
		if (a.accepted && !(removes && can_drain(svc, pool, a))) {
			if (removes)
				stamp_loss(call->cmd->remove, pool->id);
			continue;
		}
		*ret_wait |= err.code == ASH_E_STALE;
		return ash_error_make(ASH_E_IN_USE, "%s; %s%s", err.message,
				      err.code == ASH_E_STALE
					      ? "retry shortly"
					      : "restore the other devices or wait for the repair",
				      way_out(call, pool, a));
	}
	return ash_error_ok();
}

/* ---------------------------------------------------------------- settings */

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

static void add_limit(struct mdm_service *svc, const Pb__Pool *holder, char *note, size_t room)
{
	struct ledger_limits l = ledger_limits(svc, holder, NULL);
	size_t at = strlen(note);
	char size[24];

	if (l.beyond_shards > l.capacity / 50)
		snprintf(note + at, room - at,
			 "; the smaller servers limit the usable capacity of \"%s\" to %s",
			 holder->name, ash_size_format(l.capacity, size, sizeof(size)));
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
	add_limit(call->svc, mdm_pool(call->svc->st, s.shard_pool), note, room);
}
