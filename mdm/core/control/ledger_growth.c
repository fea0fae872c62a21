// SPDX-License-Identifier: MIT
/*
 * The growth of a migrating thin volume is charged to both pools, but each write sees the devices
 * of only one. The SDSs therefore get a limit for each migrating vtree (sds/core/op/growth.c).
 */
#include <stdlib.h>
#include <sys/param.h>

#include "common/base/clean.h"
#include "mdm/core/control/ledger.h"
#include "mdm/core/state/reasons.h"
#include "mdm/core/state/tables.h"

/* What a migrating vtree can grow into. */
struct room {
	const Pb__Pool *pool; /* the fuller of those that the migration can still end in */
	uint64_t free;
	uint64_t extent_per_pg; /* under a lower limit, some PGs refuse writes */
	bool nearly_full;
};

/* As of the last tick. A pool with too few fault units has no capacity, but takes writes. */
static uint64_t free_bytes(struct mdm_service *svc, const Pb__Pool *pool)
{
	const struct ledger_pool *p = &svc_pool(svc, pool->id)->ledger;

	return p->capacity ? p->capacity - MIN(p->capacity, p->taken) : UINT64_MAX;
}

static struct room room_of(struct mdm_service *svc, const Pb__Pool *source, const Pb__Migration *m)
{
	const Pb__Pool *rows = m->table ? mdm_pool(svc->st, m->table) : source;
	struct room r = {.pool = mdm_pool(svc->st, m->target),
			 .extent_per_pg = (uint64_t)rows->pg_count * ASH_CHUNK_BYTES};

	if (m->cancelled || (m->table && free_bytes(svc, source) < free_bytes(svc, r.pool)))
		r.pool = source;
	r.free = free_bytes(svc, r.pool);
	/* A small pool with many PGs has less than an extent for each even when it is empty. */
	r.nearly_full =
		r.free < MIN(r.extent_per_pg, svc_pool(svc, r.pool->id)->ledger.capacity / 4);
	return r;
}

/*
 * Into how many parts the free space is divided. Queued migrations use the PGs of their pool, and
 * so share one. Each counts twice: a period can begin before the last one has been reported.
 */
static unsigned shares(const struct mdm_state *st, uint64_t domain)
{
	unsigned running = 0, queued = 0;

	MDM_EACH_MIGRATION(st, source, m) {
		running += source->domain == domain && m->table;
		queued |= source->domain == domain && !m->table;
	}
	return 2 * MAX(running + queued, 1);
}

static void limit_vtree(struct mdm_service *svc, const Pb__Pool *source, const Pb__Migration *m,
			unsigned parts)
{
	struct svc_ledger *l = &svc->ledger;
	struct room r = room_of(svc, source, m);
	uint64_t bytes = r.nearly_full ? r.free : MAX(r.free / parts, r.extent_per_pg);

	if (ledger_thin_size(svc, m->vtree) <= MIN(bytes, r.free))
		return;
	l->growth = ash_xrealloc(l->growth, (l->growth_count + 1) * sizeof(*l->growth));
	l->growth[l->growth_count++] = (struct ledger_growth){source->domain, m->vtree, bytes};
}

void ledger_limit_growth(struct mdm_service *svc)
{
	ledger_forget_growth(svc);
	MDM_EACH(svc->st, PB__KIND__KIND_POOL, Pb__Pool, source) {
		unsigned parts = source->n_migrations ? shares(svc->st, source->domain) : 1;

		for (size_t i = 0; i < source->n_migrations; i++)
			limit_vtree(svc, source, source->migrations[i], parts);
	}
}

void ledger_forget_growth(struct mdm_service *svc)
{
	free(svc->ledger.growth);
	svc->ledger.growth = NULL;
	svc->ledger.growth_count = 0;
}

void ledger_tell_growth(struct mdm_service *svc, uint64_t domain, Pb__HeartbeatReply *reply)
{
	const struct svc_ledger *l = &svc->ledger;
	Pb__GrowthLimit *next;

	if (!l->growth_count)
		return;
	reply->growth =
		(Pb__GrowthLimit **)ash_xcalloc(l->growth_count, sizeof(void *) + sizeof(*next));
	next = (Pb__GrowthLimit *)(reply->growth + l->growth_count);
	for (size_t i = 0; i < l->growth_count; i++) {
		if (l->growth[i].domain != domain)
			continue;
		pb__growth_limit__init(next);
		next->vtree = l->growth[i].vtree;
		next->bytes = l->growth[i].bytes;
		reply->growth[reply->n_growth++] = next++;
	}
}

void ledger_warn_growth(struct mdm_service *svc, Pb__QueryReply *q, const Pb__Pool *source,
			const Pb__Migration *m, const char *volume)
{
	struct room r = room_of(svc, source, m);

	if (!svc->ledger.known || !r.nearly_full || ledger_thin_size(svc, m->vtree) <= r.free)
		return;
	mdm_reason_add(q, MDM_WARNING, "POOL_NEAR_FULL", "pool", r.pool->name,
		       "storage pool \"%s\": volume \"%s\" needs space here until its migration "
		       "ends, so its writes that need new space may be refused; %s",
		       r.pool->name, volume, room_advice(svc->st, r.pool->id));
	mdm_reasons_qualify_pool(svc->st, q, q->n_reasons - 1, r.pool);
}
