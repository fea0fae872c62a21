// SPDX-License-Identifier: MIT
#include "mdm/core/state/agents/servers.h"

#include "mdm/core/state/clock.h"

const Pb__ServerRecords *mdm_server_records(const struct mdm_state *st)
{
	static const Pb__ServerRecords none = PB__SERVER_RECORDS__INIT;

	return st->secrets->servers ?: &none;
}

size_t mdm_daemon_place(const struct mdm_state *st, Pb__DaemonKind kind, uint64_t id)
{
	const Pb__ServerRecords *all = mdm_server_records(st);
	size_t low = 0, high = all->n_daemons;

	while (low < high) {
		size_t middle = low + (high - low) / 2;
		const Pb__Daemon *d = all->daemons[middle];

		if (d->kind < kind || (d->kind == kind && d->id < id))
			low = middle + 1;
		else
			high = middle;
	}
	return low;
}

Pb__Daemon *mdm_daemon_record(const struct mdm_state *st, Pb__DaemonKind kind, uint64_t id)
{
	const Pb__ServerRecords *all = mdm_server_records(st);
	size_t at = mdm_daemon_place(st, kind, id);
	Pb__Daemon *d = at < all->n_daemons ? all->daemons[at] : NULL;

	return d && d->kind == kind && d->id == id ? d : NULL;
}

static bool lists(const uint64_t *ids, size_t count, uint64_t id)
{
	for (size_t i = 0; i < count; i++)
		if (ids[i] == id)
			return true;
	return false;
}

bool mdm_hold_covers(const Pb__Hold *hold, Pb__DaemonKind kind, uint64_t id)
{
	if (kind == MDM_DAEMON(SDS))
		return lists(hold->sdss, hold->n_sdss, id);
	if (kind == MDM_DAEMON(MDM))
		return lists(hold->mdms, hold->n_mdms, id);
	return kind == MDM_DAEMON(TARGET) && lists(hold->target_nodes, hold->n_target_nodes, id);
}

Pb__Hold *mdm_hold_covering(const struct mdm_state *st, Pb__DaemonKind kind, uint64_t id)
{
	const Pb__ServerRecords *all = mdm_server_records(st);

	for (size_t i = 0; i < all->n_holds; i++)
		if (mdm_hold_covers(all->holds[i], kind, id))
			return all->holds[i];
	return NULL;
}

Pb__Hold *mdm_hold(const struct mdm_state *st, uint64_t server)
{
	const Pb__ServerRecords *all = mdm_server_records(st);

	for (size_t i = 0; i < all->n_holds; i++)
		if (all->holds[i]->server == server)
			return all->holds[i];
	return NULL;
}

int64_t mdm_hold_time(const struct mdm_state *st, uint64_t unix_ms)
{
	return (int64_t)(unix_ms - (uint64_t)mdm_clock(st)->shift_ms);
}

const char *mdm_hold_operation(const Pb__Hold *hold)
{
	static const char actor[] = "mdm:operation-";

	return strncmp(hold->held_by, actor, strlen(actor)) ? NULL : hold->held_by + strlen(actor);
}

struct ash_error mdm_hold_refusal(const Pb__Hold *hold)
{
	if (hold->maintenance)
		return ash_error_make(
			ASH_E_IN_USE,
			"server \"%s\" is in maintenance; when it is back, run `ashlar server exit-maintenance %s`",
			hold->server_name, hold->server_name);
	if (mdm_hold_operation(hold))
		return ash_error_make(
			ASH_E_IN_USE,
			"server \"%s\" is held by an operation that restarts it; wait "
			"for that, or run `ashlar operation pause %s`",
			hold->server_name, mdm_hold_operation(hold));
	return ash_error_make(ASH_E_IN_USE,
			      "server \"%s\" is held by %s and may stop at any moment; wait for "
			      "its release, or run `ashlar server release %s`",
			      hold->server_name, hold->held_by, hold->server_name);
}
