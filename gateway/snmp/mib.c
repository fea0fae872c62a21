// SPDX-License-Identifier: MIT
/* Columns are appended in the order of ASHLAR-MIB.txt; new ones go at the end of their row. */
#include "gateway/snmp/mib.h"

#include <string.h>

#include "common/map/descent.h"
#include "common/map/replicas.h"
#include "common/map/thresholds.h"

static struct snmp_row scalars(struct snmp_values *values, enum mib_group group)
{
	return (struct snmp_row){values, {{MIB_OBJECTS, group, 1, 0}, 4}, 2};
}

/*
 * An index has 32 bits, and each recovery of the MDM restarts the low bits of the ids. The number
 * of recoveries therefore fills the index from bit 30 down, away from the ids that count up. A walk
 * through snmpd skips the rows after the first index with bit 31.
 */
static uint32_t index_of(uint64_t id)
{
	uint32_t index = (uint32_t)id, bit = 1U << 30;

	for (uint64_t epoch = id >> ASH_EPOCH_SHIFT; epoch; epoch >>= 1, bit >>= 1)
		index ^= epoch & 1 ? bit : 0;
	return index;
}

/* Column 1 is the index, which is not readable. */
static struct snmp_row table_row(struct snmp_values *values, enum mib_group table, uint64_t id)
{
	return (struct snmp_row){values, {{MIB_OBJECTS, table, 1, 2, index_of(id)}, 5}, 3};
}

static void put_truth(struct snmp_row *row, bool value)
{
	snmp_put_integer(row, value ? 1 : 2);
}

void mib_put_health(struct snmp_values *values, const char *system, unsigned health)
{
	struct snmp_row row = scalars(values, MIB_SYSTEM);

	snmp_put_text(&row, system);
	snmp_put_integer(&row, health);
}

void mib_put_alert(struct snmp_values *values, const struct mib_alert *alert)
{
	struct snmp_row row = table_row(values, MIB_ALERTS, alert->index);

	snmp_put_text(&row, alert->code);
	snmp_put_integer(&row, alert->severity + 1);
	snmp_put_text(&row, alert->object);
	snmp_put_text(&row, alert->message);
}

void mib_put_event(struct snmp_values *values, const Pb__Event *event)
{
	struct snmp_row row = scalars(values, MIB_EVENT_OBJECTS);

	snmp_put_gauge(&row, event->seq); /* SNMPv1 traps cannot carry 64 bits */
	snmp_put_text(&row, event->code);
	snmp_put_integer(&row, event->severity + 1);
	snmp_put_text(&row, event->object);
	snmp_put_text(&row, event->message);
}

/* After a failover, usage is unknown until every device has reported. */
static void put_capacity(struct snmp_row *row, const Pb__CapacityUse *c)
{
	if (!c) {
		snmp_skip(row, 7);
		return;
	}
	snmp_put_number64(row, c->raw);
	snmp_put_number64(row, c->spare);
	snmp_put_number64(row, c->usable);
	snmp_put_number64(row, c->provisioned);
	if (c->untold) {
		snmp_skip(row, 3);
		return;
	}
	snmp_put_number64(row, c->used);
	snmp_put_number64(row, c->free);
	snmp_put_gauge(row, ash_taken_pct(c));
}

static void put_system(struct snmp_values *values, const struct mib_cluster *c)
{
	const Pb__QueryReply *q = c->sample->status;
	struct snmp_row row = scalars(values, MIB_SYSTEM);
	size_t sds_up = 0, devices_up = 0;

	GW_EACH(c->view, GW_KIND(SDS), o)
		sds_up += ((const Pb__Sds *)o->pb)->up != 0;
	GW_EACH(c->view, GW_KIND(DEVICE), o)
		devices_up += ((const Pb__Device *)o->pb)->state == PB__DEVICE_STATE__DEVICE_UP;
	snmp_skip(&row, 2);
	snmp_put_text(&row, q->leader);
	snmp_put_gauge(&row, q->pgs);
	snmp_put_gauge(&row, q->degraded_pgs);
	snmp_put_gauge(&row, q->failed_pgs);
	put_capacity(&row, q->capacity);
	snmp_put_gauge(&row, c->view->table[GW_KIND(SDS)].count);
	snmp_put_gauge(&row, sds_up);
	snmp_put_gauge(&row, c->view->table[GW_KIND(DEVICE)].count);
	snmp_put_gauge(&row, devices_up);
	snmp_put_gauge(&row, c->view->table[GW_KIND(VOLUME)].count);
}

static void put_pool(struct snmp_values *values, const struct mib_cluster *c, const Pb__Pool *pool)
{
	const Pb__PoolStatus *status = gw_sample_pool(c->sample, pool->id);
	struct snmp_row row = table_row(values, MIB_POOLS, pool->id);

	snmp_put_text(&row, pool->name);
	snmp_put_text(&row, gw_view_name(c->view, GW_KIND(DOMAIN), pool->domain));
	snmp_put_gauge(&row, ash_pool_replicas(pool));
	if (!status)
		return;
	snmp_put_gauge(&row, status->pgs);
	snmp_put_gauge(&row, status->degraded_pgs);
	snmp_put_gauge(&row, status->failed_pgs);
	put_capacity(&row, status->capacity);
	snmp_put_number64(&row, gw_sample_work(c->sample, pool->id, "rebuild")->bytes_left);
	snmp_put_number64(&row, gw_sample_work(c->sample, pool->id, "rebalance")->bytes_left);
}

static void put_sds(struct snmp_values *values, const struct mib_cluster *c, const Pb__Sds *sds)
{
	struct snmp_row row = table_row(values, MIB_SDSS, sds->id);

	snmp_put_text(&row, sds->name);
	snmp_put_text(&row, sds->control_address);
	snmp_put_text(&row, gw_view_name(c->view, GW_KIND(FAULT_SET), sds->fault_set));
	snmp_put_integer(&row, sds->up ? 1 : 2);
	put_truth(&row, sds->maintenance);
}

static void put_device(struct snmp_values *values, const struct mib_cluster *c, const Pb__Device *d)
{
	const Pb__DeviceStats *stats = gw_sample_device(c->sample, d->id);
	struct snmp_row row = table_row(values, MIB_DEVICES, d->id);

	snmp_put_text(&row, d->name);
	snmp_put_text(&row, gw_view_name(c->view, GW_KIND(SDS), d->sds));
	snmp_put_text(&row, gw_view_name(c->view, GW_KIND(POOL), d->pool));
	snmp_put_text(&row, d->path);
	snmp_put_integer(&row, d->state + 1);
	snmp_put_number64(&row, d->capacity);
	if (!stats)
		return;
	snmp_put_number64(&row, stats->used);
	snmp_put_number64(&row, stats->checksum_errors + stats->medium_errors +
					stats->write_errors + stats->timeouts);
}

static void put_mdm(struct snmp_values *values, const Pb__MdmStatus *m)
{
	struct snmp_row row = table_row(values, MIB_MDMS, m->id);

	snmp_put_text(&row, m->name);
	snmp_put_text(&row, m->client_address);
	snmp_put_integer(&row, m->role + 1);
	put_truth(&row, m->reachable);
	put_truth(&row, !strcmp(m->state, "leader"));
}

static void put_volume(struct snmp_values *values, const struct mib_cluster *c, const Pb__Volume *v)
{
	const Pb__VolumeUse *use = gw_sample_usage(c->sample, v);
	struct snmp_row row = table_row(values, MIB_VOLUMES, v->id);
	size_t mappings;

	gw_view_mappings(c->view, v->id, &mappings);
	snmp_put_text(&row, v->name);
	snmp_put_text(&row, gw_view_name(c->view, GW_KIND(POOL), v->pool));
	snmp_put_number64(&row, v->size);
	snmp_put_gauge(&row, mappings);
	if (use)
		snmp_put_number64(&row, use->allocated);
}

/* The system's counters have the id 0, but a table's index starts at 1. */
static void put_io(struct snmp_values *values, const struct mib_cluster *c, unsigned kind,
		   const struct gw_object *o)
{
	static const Pb__IoOp ops[] = {PB__IO_OP__IO_READ, PB__IO_OP__IO_WRITE};
	bool system = o == gw_view_system(c->view);
	uint64_t id = system ? 0 : o->id;
	struct snmp_row row = {
		values, {{MIB_OBJECTS, MIB_IO, 1, 3, kind, system ? 1 : index_of(id)}, 6}, 3};

	snmp_put_text(&row, o->name);
	for (size_t i = 0; i < sizeof(ops) / sizeof(ops[0]); i++) {
		const Pb__IoCounter *rate = ash_iostat_find(&c->sample->rates, id, ops[i]);
		const Pb__IoCounter *total = ash_iostat_find(c->totals, id, ops[i]);

		snmp_put_number64(&row, total->ops);
		snmp_put_number64(&row, total->bytes);
		snmp_put_number64(&row, total->errors);
		snmp_put_gauge(&row, rate->ops);
		snmp_put_number64(&row, rate->bytes);
		snmp_put_gauge(&row, ash_iostat_mean_us(rate));
		snmp_put_gauge(&row, ash_iostat_p99_us(rate));
	}
}

void mib_put_cluster(struct snmp_values *values, const struct mib_cluster *c)
{
	enum { IO_SYSTEM = 1, IO_POOL, IO_SDS, IO_DEVICE, IO_VOLUME };

	put_system(values, c);
	put_io(values, c, IO_SYSTEM, gw_view_system(c->view));
	for (size_t i = 0; i < c->sample->status->n_mdms; i++)
		put_mdm(values, c->sample->status->mdms[i]);
	GW_EACH(c->view, GW_KIND(POOL), o) {
		put_pool(values, c, o->pb);
		put_io(values, c, IO_POOL, o);
	}
	GW_EACH(c->view, GW_KIND(SDS), o) {
		put_sds(values, c, o->pb);
		put_io(values, c, IO_SDS, o);
	}
	GW_EACH(c->view, GW_KIND(DEVICE), o) {
		put_device(values, c, o->pb);
		put_io(values, c, IO_DEVICE, o);
	}
	GW_EACH(c->view, GW_KIND(VOLUME), o) {
		size_t mappings;

		put_volume(values, c, o->pb);
		gw_view_mappings(c->view, o->id, &mappings);
		if (mappings)
			put_io(values, c, IO_VOLUME, o);
	}
}
