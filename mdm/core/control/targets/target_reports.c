// SPDX-License-Identifier: MIT
/* The last heartbeat of each target node, and the reservations that it sent with earlier ones. */
#include <stdlib.h>

#include "common/base/clean.h"
#include "common/base/gate.h"
#include "mdm/core/control/targets/targets.h"

static int compare_id(const void *key, const void *element)
{
	uint64_t a = *(const uint64_t *)key, b = *(const uint64_t *)element;

	return (a > b) - (a < b);
}

static int compare_unit(const void *key, const void *element)
{
	uint64_t a = *(const uint64_t *)key, b = (*(Pb__UnitReport *const *)element)->volume;

	return (a > b) - (a < b);
}

const Pb__UnitReport *targets_unit_report(struct mdm_service *svc, const Pb__Publication *pub)
{
	const Pb__TargetNode *node = mdm_target_node(svc->st, pub->owner);
	const Pb__TargetHeartbeat *r = node && node->up ? targets_record(svc, node)->report : NULL;
	Pb__UnitReport **found;

	if (!r || !r->n_units)
		return NULL;
	found = bsearch(&pub->volume, r->units, r->n_units, sizeof(void *), compare_unit);
	return found && (*found)->generation == pub->generation ? *found : NULL;
}

bool targets_is_awaited(const Pb__TargetHeartbeat *report, uint64_t target)
{
	return report->n_awaited &&
	       bsearch(&target, report->awaited, report->n_awaited, sizeof(uint64_t), compare_id);
}

/* ---------------------------------------------------------------- reservations */

/* Every entry belongs to a unit of the record's report. */
static void drop_reservations(struct svc_target_node *record)
{
	for (size_t i = 0; record->report && i < record->report->n_units; i++)
		ash_pb_free(
			ash_htab_remove(&record->reservations, record->report->units[i]->volume));
	ash_htab_done(&record->reservations);
}

/* They can be large, so a node sends them only after their digest has changed. */
static void keep_reservations(struct svc_target_node *record, const Pb__TargetHeartbeat *r)
{
	struct ash_htab kept = {0};

	for (size_t i = 0; i < r->n_units; i++) {
		const Pb__UnitReport *unit = r->units[i];
		Pb__ReservationState *state;

		if (!unit->volume || !unit->served || !unit->reservations_digest ||
		    ash_htab_get(&kept, unit->volume))
			continue;
		state = ash_pb_clone(ASH_PB_FIND(r, reservations, volume, unit->volume));
		if (!state)
			state = ash_htab_remove(&record->reservations, unit->volume);
		if (!state || state->digest != unit->reservations_digest)
			ash_pb_free(state);
		else if (ash_htab_put(&kept, unit->volume, state))
			abort();
	}
	drop_reservations(record);
	record->reservations = kept;
}

size_t targets_wanted(const struct svc_target_node *record, uint64_t *ret_volumes, size_t room)
{
	size_t count = 0;

	for (size_t i = 0; i < record->report->n_units && count < room; i++) {
		const Pb__UnitReport *unit = record->report->units[i];

		if (unit->served && unit->reservations_digest &&
		    !ash_htab_get(&record->reservations, unit->volume))
			ret_volumes[count++] = unit->volume;
	}
	return count;
}

const Pb__ReservationState *targets_reservations(struct mdm_service *svc,
						 const Pb__Publication *pub)
{
	static const Pb__ReservationState none = PB__RESERVATION_STATE__INIT;
	const Pb__UnitReport *unit = targets_unit_report(svc, pub);
	const struct svc_target_node *record;

	if (!unit || !unit->served)
		return NULL;
	record = targets_record(svc, mdm_target_node(svc->st, pub->owner));
	if (!(record->features & ASH_GATE_HOST_GROUPS)) /* it sends no digest */
		return NULL;
	return unit->reservations_digest ? ash_htab_get(&record->reservations, pub->volume) : &none;
}

/* ---------------------------------------------------------------- heartbeats */

static int compare_units(const void *a, const void *b)
{
	return compare_unit(&(*(Pb__UnitReport *const *)a)->volume, b);
}

void targets_take_report(struct svc_target_node *record, const Pb__TargetHeartbeat *r)
{
	Pb__TargetHeartbeat slim = *r, *copy;

	keep_reservations(record, r);
	slim.n_reservations = 0;
	ash_pb_free(record->report);
	record->report = copy = ash_pb_clone(&slim);
	if (copy->n_units)
		qsort(copy->units, copy->n_units, sizeof(void *), compare_units);
	if (copy->n_awaited)
		qsort(copy->awaited, copy->n_awaited, sizeof(uint64_t), compare_id);
	if (copy->n_suspected)
		qsort(copy->suspected, copy->n_suspected, sizeof(uint64_t), compare_id);
}

void targets_record_clear(struct svc_target_node *record)
{
	drop_reservations(record);
	ash_pb_free(record->report);
	record->report = NULL;
}
