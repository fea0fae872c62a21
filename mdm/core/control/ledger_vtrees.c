// SPDX-License-Identifier: MIT
/* The space of a vtree, which is what a migration is charged for. */
#include <stdlib.h>
#include <sys/param.h>

#include "common/base/clean.h"
#include "mdm/core/control/ledger.h"
#include "mdm/core/control/ledger_course.h"
#include "mdm/core/state/index.h"
#include "mdm/core/state/tables.h"
#include "mdm/core/state/vtree.h"

#define PERIOD_MS 3000 /* in which every SDS reports its use by layer */

struct vtree_nodes {
	struct ash_htab all, thick_heads; /* for room_allocated(), into @bytes */
	uint64_t bytes, thick_size, thin_size;
	struct ledger_course course;
};

static void put(struct ash_htab *t, uint64_t key, void *value)
{
	if (ash_htab_put(t, key, value))
		abort();
}

static void free_vtrees(struct ash_htab *vtrees)
{
	struct vtree_nodes *t;

	for (size_t at = 0; (t = ash_htab_next(vtrees, &at, NULL));) {
		ash_htab_done(&t->all);
		ash_htab_done(&t->thick_heads);
		free(t);
	}
	ash_htab_done(vtrees);
}

void ledger_forget(struct mdm_service *svc)
{
	free_vtrees(&svc->vtrees);
}

static void add_volume(struct mdm_service *svc, struct vtree_nodes *t, const Pb__Volume *vol,
		       bool deleted)
{
	bool reserves = !vol->thin && !deleted;

	if (!vol->layer)
		put(&t->all, vol->node, &t->bytes);
	if (reserves)
		t->thick_size += vol->size;
	if (vol->thin && !deleted)
		t->thin_size += vol->size;
	if (reserves && !mdm_volume_frozen(svc->st, vol))
		put(&t->thick_heads, mdm_volume_layer(vol), &t->bytes);
}

static void add_vtree(struct mdm_service *svc, const struct ash_htab *before, uint64_t vtree)
{
	const struct vtree_nodes *old = ash_htab_get(before, vtree);
	struct vtree_nodes *t;

	if (ash_htab_get(&svc->vtrees, vtree))
		return;
	t = ash_xcalloc(1, sizeof(*t));
	if (old)
		t->course = old->course;
	put(&svc->vtrees, vtree, t);
	MDM_EACH_BY(svc->st, MDM_VOLUMES_BY_VTREE, vtree, Pb__Volume, vol)
		add_volume(svc, t, vol, false);
	MDM_EACH_BY(svc->st, MDM_DELETED_BY_VTREE, vtree, Pb__Volume, vol)
		add_volume(svc, t, vol, true);
	MDM_EACH_BY(svc->st, MDM_LAYERS_BY_VTREE, vtree, Pb__Layer, layer)
		put(&t->all, layer->id, &t->bytes);
}

/* The lists of all migrations stay valid until the map changes. */
static void list_vtrees(struct mdm_service *svc, uint64_t also)
{
	struct ash_htab before = svc->vtrees;

	svc->vtrees = (struct ash_htab){0};
	svc->vtrees_version = svc->st->version;
	add_vtree(svc, &before, also);
	MDM_EACH_MIGRATION(svc->st, source, m)
		add_vtree(svc, &before, m->vtree);
	free_vtrees(&before);
}

static struct vtree_nodes *nodes_of(struct mdm_service *svc, uint64_t vtree)
{
	struct vtree_nodes *t;

	if (svc->vtrees_version != svc->st->version || !ash_htab_get(&svc->vtrees, vtree))
		list_vtrees(svc, vtree);
	t = ash_htab_get(&svc->vtrees, vtree);
	t->bytes = 0;
	return t;
}

uint64_t ledger_allocated(struct mdm_service *svc, uint64_t vtree, uint64_t pool)
{
	struct vtree_nodes *t = nodes_of(svc, vtree);

	room_allocated(svc, pool, &t->all);
	return t->bytes;
}

uint64_t ledger_unwritten(struct mdm_service *svc, uint64_t vtree)
{
	struct vtree_nodes *t = nodes_of(svc, vtree);

	room_allocated(svc, 0, &t->thick_heads);
	return t->thick_size - MIN(t->thick_size, t->bytes);
}

uint64_t ledger_thin_size(struct mdm_service *svc, uint64_t vtree)
{
	return nodes_of(svc, vtree)->thin_size;
}

struct ledger_course *ledger_course(struct mdm_service *svc, uint64_t vtree)
{
	return &nodes_of(svc, vtree)->course;
}

/*
 * The SDSs report at different times, so a replica that has just moved counts twice or not at all.
 * The settled size changes only as far as all samples of a period agree. A period contains a whole
 * round, and so a report of every device.
 */
void ledger_sample(struct mdm_service *svc, const Pb__Migration *m, uint64_t now)
{
	struct ledger_table *t = &svc_pool(svc, m->table)->ledger.table;
	uint64_t bytes = ledger_allocated(svc, m->vtree, 0);

	t->least = t->end_ns ? MIN(t->least, bytes) : bytes;
	t->most = MAX(t->most, bytes);
	if (now >= t->end_ns && svc->ledger.answered_round + PERIOD_MS * SVC_MS >= t->end_ns) {
		t->settled = MIN(MAX(t->settled, t->least), t->most);
		t->least = t->most = bytes;
		/* A new leader follows the reports until it has them all. */
		t->end_ns = svc->ledger.known ? now + PERIOD_MS * SVC_MS : 0;
	}
	t->bytes = MAX(bytes, t->settled) + ledger_unwritten(svc, m->vtree);
}
