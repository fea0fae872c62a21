// SPDX-License-Identifier: MIT
/* One entry is in flight at a time, and whatever arrives meanwhile shares the next. */
#include "mdm/core/control/confirmations.h"

#include "common/base/clean.h"
#include "mdm/core/state/id_list.h"

#define ENTRY_IDS 65536 /* an entry takes no further tombstone once it has this many */

struct svc_confirmations {
	struct ash_htab fences, tombstones; /* struct confirmers, by fence and by node */
};

CONTROLLER_STATE(confirmations, svc_confirmations)

/* The SDSs or devices that have confirmed one fence or tombstone. */
struct confirmers {
	size_t count, room;
	uint64_t id[];
};

static void note(struct ash_htab *table, uint64_t object, uint64_t id)
{
	struct confirmers *c = ash_htab_get(table, object);

	if (!c || c->count == c->room) {
		/* Repetitions must not pile up while the log is stalled. */
		size_t count = c ? mdm_ids_sort(c->id, c->count) : 0, room = 2 * count + 16;

		c = ash_xrealloc(c, sizeof(*c) + room * sizeof(*c->id));
		c->count = count;
		c->room = room;
		if (ash_htab_put(table, object, c))
			abort();
	}
	c->id[c->count++] = id;
}

/* Moves those of @pending that have confirmed from @table to @list. Return: how many. */
static size_t collect(struct ash_htab *table, uint64_t object, const uint64_t *pending,
		      size_t count, Pb__Confirmation ***list, size_t *length)
{
	ash_auto_free struct confirmers *c = ash_htab_remove(table, object);
	Pb__Confirmation entry = PB__CONFIRMATION__INIT;
	ash_auto_free uint64_t *by = ash_xcalloc(count + 1, sizeof(*by));

	c->count = mdm_ids_sort(c->id, c->count);
	for (size_t i = 0; i < count; i++)
		if (mdm_ids_have(c->id, c->count, pending[i]))
			by[entry.n_by++] = pending[i];
	if (!entry.n_by)
		return 0;
	entry.id = object;
	entry.by = by;
	entry.n_by = mdm_ids_sort(by, entry.n_by);
	*list = mdm_list_grow(*list, *length);
	(*list)[(*length)++] = ash_pb_clone(&entry);
	return entry.n_by;
}

/* Ascending. Free the array. */
static uint64_t *keys_of(const struct ash_htab *table, size_t *ret_count)
{
	uint64_t *keys = ash_xcalloc(table->count + 1, sizeof(*keys));
	size_t count = 0;

	for (size_t at = 0; ash_htab_next(table, &at, &keys[count]);)
		count++;
	*ret_count = mdm_ids_sort(keys, count);
	return keys;
}

static void collect_fences(struct mdm_service *svc, Pb__CmdConfirmations *to)
{
	size_t count;
	ash_auto_free uint64_t *ids = keys_of(&confirmations_of(svc)->fences, &count);

	for (size_t i = 0; i < count; i++) {
		const Pb__Fence *f = mdm_fence(svc->st, ids[i]);

		collect(&confirmations_of(svc)->fences, ids[i], f ? f->pending_sds : NULL,
			f ? f->n_pending_sds : 0, &to->fences, &to->n_fences);
	}
}

static void collect_tombstones(struct mdm_service *svc, Pb__CmdConfirmations *to)
{
	size_t count, taken = 0;
	ash_auto_free uint64_t *nodes = keys_of(&confirmations_of(svc)->tombstones, &count);

	for (size_t i = 0; i < count && taken < ENTRY_IDS; i++) {
		const Pb__Tombstone *t = mdm_tombstone(svc->st, nodes[i]);

		taken += collect(&confirmations_of(svc)->tombstones, nodes[i],
				 t ? t->pending_devices : NULL, t ? t->n_pending_devices : 0,
				 &to->tombstones, &to->n_tombstones);
	}
}

static void propose(struct mdm_service *svc);

static void on_proposed(struct mdm_service *svc, void *arg, int result,
			const struct mdm_result *res)
{
	if (!result)
		propose(svc);
}

static void propose(struct mdm_service *svc)
{
	Pb__Command cmd = PB__COMMAND__INIT;

	if (!svc_serves(svc) || proposer_in_flight(svc, PROPOSER_CONFIRMATIONS))
		return;
	cmd.c_case = PB__COMMAND__C_CONFIRMATIONS;
	cmd.confirmations = ash_pb_clone(&(Pb__CmdConfirmations)PB__CMD_CONFIRMATIONS__INIT);
	collect_fences(svc, cmd.confirmations);
	collect_tombstones(svc, cmd.confirmations);
	if (cmd.confirmations->n_fences || cmd.confirmations->n_tombstones)
		proposer_submit(svc, PROPOSER_CONFIRMATIONS, &cmd, on_proposed, NULL);
	ash_pb_free(cmd.confirmations);
}

void confirmations_take(struct mdm_service *svc, uint64_t sds, const Pb__Confirm *r)
{
	if (mdm_fence(svc->st, r->fence))
		note(&confirmations_of(svc)->fences, r->fence, sds);
	for (size_t i = 0; i < r->n_devices && mdm_tombstone(svc->st, r->node); i++) {
		const Pb__Device *dev = mdm_device(svc->st, r->devices[i]);

		if (dev && dev->sds == sds)
			note(&confirmations_of(svc)->tombstones, r->node, dev->id);
	}
	propose(svc);
}

static void forget(struct ash_htab *table)
{
	struct confirmers *c;

	for (size_t at = 0; (c = ash_htab_next(table, &at, NULL));)
		free(c);
	ash_htab_done(table);
}

static void confirmations_forget(struct mdm_service *svc)
{
	forget(&confirmations_of(svc)->fences);
	forget(&confirmations_of(svc)->tombstones);
}

const struct controller confirmations_controller = {
	.state_bytes = sizeof(struct svc_confirmations),
	.release = confirmations_forget,
};
