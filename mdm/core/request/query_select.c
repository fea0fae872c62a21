// SPDX-License-Identifier: MIT
/* A page borrows the objects of the state, which is unchanged until the reply has been encoded. */
#include "mdm/core/request/query_select.h"

#include <string.h>
#include <sys/param.h>

#include "common/base/clean.h"
#include "mdm/core/apply/snapshots/vtree.h"
#include "mdm/core/request/hooks.h"

#define KIND(name) PB__KIND__KIND_##name
#define FEW_VTREES 256

/* ---------------------------------------------------------------- filters */

static bool names_volumes(const Pb__Selection *select)
{
	return select->n_volumes || select->n_volume_ids;
}

static bool is_named(const Pb__Selection *select, const Pb__Volume *vol)
{
	for (size_t i = 0; i < select->n_volumes; i++)
		if (!strcmp(select->volumes[i], vol->name))
			return true;
	for (size_t i = 0; i < select->n_volume_ids; i++)
		if (select->volume_ids[i] == vol->id ||
		    (vol->contents_of && select->volume_ids[i] == vol->contents_of))
			return true;
	return false;
}

static bool is_in_transfer(const struct mdm_state *st, const Pb__Volume *vol)
{
	MDM_EACH_BY(st, MDM_MAPPINGS_BY_VOLUME, vol->id, Pb__Mapping, m)
		if (mdm_sdc_is_temporary(st, m->sdc))
			return true;
	return vol->owner;
}

/* Adds the vtree of @vol if that is in the pool, and mapped to @sdc unless that is NULL. */
static void consider(const struct mdm_state *st, const Pb__Selection *select, const Pb__Sdc *sdc,
		     const Pb__Volume *vol, struct ash_htab *vtrees)
{
	if (!vol || (select->transfers && !is_in_transfer(st, vol)) ||
	    (*select->pool && strcmp(select->pool, mdm_name(st, KIND(POOL), vol->pool)) != 0))
		return;
	if (!sdc || mdm_find_mapping(st, vol->id, sdc->id))
		mdm_count(vtrees, vol->vtree);
}

struct query_vtrees query_find_vtrees(const struct mdm_state *st, const Pb__Selection *select)
{
	struct query_vtrees found = {0};
	const Pb__Sdc *sdc;

	if (select && select->no_volumes)
		return found;
	/* A superset is a valid answer, and bounds the work. */
	if (!select ||
	    (!names_volumes(select) && !*select->pool && !*select->sdc && !select->transfers) ||
	    select->n_volumes + select->n_volume_ids > MDM_GROUP_MAX)
		return (struct query_vtrees){.all = true};
	sdc = *select->sdc ? mdm_find_name(st, KIND(SDC), select->sdc, 0, NULL) : NULL;
	if (*select->sdc && !sdc)
		return found;
	if (names_volumes(select)) {
		for (size_t i = 0; i < select->n_volume_ids; i++)
			consider(st, select, sdc, mdm_volume(st, select->volume_ids[i]),
				 &found.ids);
		for (size_t i = 0; i < select->n_volumes; i++)
			consider(st, select, sdc,
				 mdm_find_name(st, KIND(VOLUME), select->volumes[i], 0, NULL),
				 &found.ids);
	} else if (sdc) {
		MDM_EACH_BY(st, MDM_MAPPINGS_BY_SDC, sdc->id, Pb__Mapping, m)
			consider(st, select, NULL, mdm_volume(st, m->volume), &found.ids);
	} else {
		MDM_EACH(st, KIND(VOLUME), Pb__Volume, vol)
			consider(st, select, NULL, vol, &found.ids);
	}
	MDM_EACH(st, KIND(DELETED_VOLUME), Pb__Volume, vol)
		if (!sdc && (!names_volumes(select) || is_named(select, vol)))
			consider(st, select, NULL, vol, &found.ids);
	return found;
}

static bool has_vtree(const struct query_vtrees *vtrees, uint64_t vtree)
{
	return vtrees->all || ash_htab_get(&vtrees->ids, vtree);
}

struct query_vtrees query_tenant_vtrees(const struct mdm_state *st, uint64_t tenant,
					const Pb__Selection *select)
{
	struct query_vtrees selected = query_find_vtrees(st, select), own = {0};

	if (!tenant)
		return selected;
	MDM_EACH_BY(st, MDM_VOLUMES_BY_TENANT, tenant, Pb__Volume, vol)
		if (has_vtree(&selected, vol->vtree))
			mdm_count(&own.ids, vol->vtree);
	MDM_EACH_BY(st, MDM_DELETED_BY_TENANT, tenant, Pb__Volume, vol)
		if (has_vtree(&selected, vol->vtree))
			mdm_count(&own.ids, vol->vtree);
	ash_htab_done(&selected.ids);
	return own;
}

static void add_vtree(const struct mdm_state *st, uint64_t vtree, int kind,
		      struct mdm_objects *list)
{
	enum mdm_index index =
		kind == KIND(DELETED_VOLUME) ? MDM_DELETED_BY_VTREE : MDM_VOLUMES_BY_VTREE;

	MDM_EACH_BY(st, index, vtree, Pb__Volume, vol) {
		if (kind != KIND(MAPPING))
			mdm_objects_add(list, vol);
		else
			MDM_EACH_BY(st, MDM_MAPPINGS_BY_VOLUME, vol->id, Pb__Mapping, m)
				mdm_objects_add(list, m);
	}
}

struct mdm_objects query_objects(const struct mdm_state *st, const struct query_vtrees *vtrees,
				 int kind)
{
	struct mdm_objects list = {0};
	uint64_t vtree;

	for (size_t i = 0; vtrees->all && i < st->table[kind].count; i++)
		mdm_objects_add(&list, st->table[kind].obj[i]);
	for (size_t at = 0; ash_htab_next(&vtrees->ids, &at, &vtree);)
		add_vtree(st, vtree, kind, &list);
	if (!vtrees->all)
		mdm_objects_sort(&list);
	return list;
}

/* ---------------------------------------------------------------- pages */

enum { VOLUMES, DELETED, MAPPINGS, PAGED };
static const int paged_kind[PAGED] = {KIND(VOLUME), KIND(DELETED_VOLUME), KIND(MAPPING)};

struct page {
	const struct mdm_state *st;
	const Pb__Query *query;
	struct query_vtrees vtrees;
	struct mdm_objects narrowed[PAGED]; /* the candidates, if few vtrees are selected */
	struct mdm_objects paged[PAGED];
	struct mdm_objects pools, sdcs, fences;
	struct mdm_objects rows, removed; /* these two own their items */
};

static bool shows_volume(const struct page *p, const Pb__Volume *vol)
{
	return has_vtree(&p->vtrees, vol->vtree) && (p->query->temporary || !vol->owner);
}

static bool shows_sdc(const struct page *p, uint64_t sdc)
{
	return p->query->temporary || !mdm_sdc_is_temporary(p->st, sdc);
}

static bool shows(const struct page *p, int which, const void *object)
{
	const Pb__Mapping *m = object;

	if (which != MAPPINGS)
		return shows_volume(p, object);
	return shows_volume(p, mdm_volume(p->st, m->volume)) && shows_sdc(p, m->sdc);
}

/* Many vtrees take several pages, and sorting their objects for each would cost more than a pass.
 */
static struct mdm_objects candidates(struct page *p, int which)
{
	const struct mdm_table *t = &p->st->table[paged_kind[which]];

	if (p->vtrees.all || p->vtrees.ids.count > FEW_VTREES)
		return (struct mdm_objects){t->obj, t->count, t->room};
	p->narrowed[which] = query_objects(p->st, &p->vtrees, paged_kind[which]);
	return p->narrowed[which];
}

static size_t first_above(const struct mdm_objects *t, uint64_t id)
{
	size_t from = 0, to = t->count;

	while (from < to) {
		size_t middle = from + (to - from) / 2;

		if (mdm_obj_id(t->obj[middle]) <= id)
			from = middle + 1;
		else
			to = middle;
	}
	return from;
}

/* The three kinds together, in the order of their ids. Return: QueryReply.next. */
static uint64_t add_objects(struct page *p)
{
	const Pb__Selection *select = p->query->select;
	size_t left = MIN(select->page_objects ?: UINT32_MAX, QUERY_PAGE_OBJECTS_MAX), at[PAGED];
	struct mdm_objects from[PAGED];
	uint64_t last = 0;

	for (int k = 0; k < PAGED; k++) {
		from[k] = candidates(p, k);
		at[k] = first_above(&from[k], select->after);
	}
	for (;;) {
		void *object = NULL;
		int which = 0;

		for (int k = 0; k < PAGED; k++) {
			const struct mdm_objects *t = &from[k];

			if (at[k] < t->count &&
			    (!object || mdm_obj_id(t->obj[at[k]]) < mdm_obj_id(object))) {
				object = t->obj[at[k]];
				which = k;
			}
		}
		if (!object)
			return 0;
		at[which]++;
		if (!shows(p, which, object))
			continue;
		if (!left--)
			return last;
		mdm_objects_add(&p->paged[which], object);
		last = mdm_obj_id(object);
	}
}

static void add_removal(struct page *p, int kind, uint64_t id)
{
	Pb__Removed *removed = ash_xcalloc(1, sizeof(*removed));

	pb__removed__init(removed);
	removed->kind = (Pb__Kind)kind;
	removed->id = id;
	mdm_objects_add(&p->removed, removed);
}

/* Such a change may have selected or deselected the vtree since the earlier pages. */
static void note_vtree(const struct page *p, int which, const void *object, struct ash_htab *vtrees)
{
	const Pb__Volume *vol = which == MAPPINGS
					? mdm_volume(p->st, ((const Pb__Mapping *)object)->volume)
					: object;

	if (!p->vtrees.all)
		mdm_count(vtrees, vol->vtree);
}

/* Replaces or removes those of @objects that belong to the earlier pages. */
static void correct(struct page *p, int which, const struct mdm_objects *objects)
{
	for (size_t i = 0, end = first_above(objects, p->query->select->after); i < end; i++) {
		if (shows(p, which, objects->obj[i]))
			mdm_objects_add(&p->paged[which], objects->obj[i]);
		else
			add_removal(p, paged_kind[which], mdm_obj_id(objects->obj[i]));
	}
}

static void correct_vtrees(struct page *p, const struct query_vtrees *vtrees)
{
	for (int k = 0; k < PAGED; k++) {
		struct mdm_objects all = query_objects(p->st, vtrees, paged_kind[k]);

		correct(p, k, &all);
		free((void *)all.obj);
		mdm_objects_sort(&p->paged[k]); /* also drops duplicates */
	}
}

/* What has happened to the objects of the earlier pages since the first one. */
static void add_changes(struct page *p)
{
	const Pb__Selection *select = p->query->select;
	const struct mdm_state *st = p->st;
	struct query_vtrees touched = {0};

	for (int k = 0; k < PAGED && select->since < st->version; k++) {
		struct mdm_objects changed = mdm_changed_since(st, paged_kind[k], select->since);

		correct(p, k, &changed);
		for (size_t i = 0; i < changed.count; i++)
			note_vtree(p, k, changed.obj[i], &touched.ids);
		free((void *)changed.obj);
		for (size_t i = st->removed_count;
		     i-- > 0 && st->removed[i]->version > select->since;)
			if ((int)st->removed[i]->kind == paged_kind[k])
				add_removal(p, paged_kind[k], st->removed[i]->id);
	}
	correct_vtrees(p, &touched);
	ash_htab_done(&touched.ids);
}

static void add_fences(struct page *p)
{
	struct ash_htab nodes = {0};
	uint64_t vtree;

	for (size_t at = 0;
	     p->st->table[KIND(FENCE)].count && ash_htab_next(&p->vtrees.ids, &at, &vtree);)
		MDM_EACH_BY(p->st, MDM_VOLUMES_BY_VTREE, vtree, Pb__Volume, vol)
			mdm_count(&nodes, vol->node);
	MDM_EACH(p->st, KIND(FENCE), Pb__Fence, fence)
		if ((p->vtrees.all || ash_htab_get(&nodes, fence->node)) &&
		    shows_sdc(p, fence->sdc))
			mdm_objects_add(&p->fences, fence);
	ash_htab_done(&nodes);
}

static void add_pool(struct page *p, Pb__Pool *pool)
{
	const struct mdm_rows *rows = mdm_rows(p->st, pool->id);

	mdm_objects_add(&p->pools, pool);
	for (uint32_t pg = rows->newest; p->query->select->rows && pg != MDM_NO_ROW;
	     pg = rows->row[pg].older)
		mdm_objects_add(&p->rows, mdm_row_pb(rows, pg));
}

#define LEND(map, field, array, length)                                                            \
	((map)->field = (__typeof__((map)->field))(array), (map)->n_##field = (length))
#define LEND_LIST(map, field, list) LEND(map, field, (list).obj, (list).count)
#define LEND_TABLE(map, field, st, kind)                                                           \
	LEND(map, field, (st)->table[KIND(kind)].obj, (st)->table[KIND(kind)].count)

/* All that is not paged. */
static void add_rest(struct page *p, Pb__Map *map)
{
	const struct mdm_state *st = p->st;

	MDM_EACH(st, KIND(POOL), Pb__Pool, pool)
		if (p->query->tables || !pool->table)
			add_pool(p, pool);
	MDM_EACH(st, KIND(SDC), Pb__Sdc, sdc)
		if (p->query->temporary || !sdc->temporary)
			mdm_objects_add(&p->sdcs, sdc);
	add_fences(p);
	map->system = st->system;
	map->mark = st->mark;
	map->place_version = mdm_place_version(st, 0);
	LEND_TABLE(map, mdms, st, MDM);
	LEND_TABLE(map, domains, st, DOMAIN);
	LEND_TABLE(map, fault_sets, st, FAULT_SET);
	LEND_TABLE(map, sdss, st, SDS);
	LEND_TABLE(map, devices, st, DEVICE);
	LEND_TABLE(map, snapshot_policies, st, SNAPSHOT_POLICY);
	LEND_TABLE(map, tenants, st, TENANT);
	LEND_TABLE(map, classes, st, CLASS);
	LEND_LIST(map, pools, p->pools);
	LEND_LIST(map, rows, p->rows);
	LEND_LIST(map, sdcs, p->sdcs);
	LEND_LIST(map, fences, p->fences);
}

static void page_done(struct page *p)
{
	struct mdm_objects *owning[] = {&p->rows, &p->removed};

	for (size_t k = 0; k < sizeof(owning) / sizeof(owning[0]); k++) {
		for (size_t i = 0; i < owning[k]->count; i++)
			ash_pb_free(owning[k]->obj[i]);
		free((void *)owning[k]->obj);
	}
	for (int k = 0; k < PAGED; k++) {
		free((void *)p->narrowed[k].obj);
		free((void *)p->paged[k].obj);
	}
	free((void *)p->pools.obj);
	free((void *)p->sdcs.obj);
	free((void *)p->fences.obj);
	ash_htab_done(&p->vtrees.ids);
}

/* After a rename, the earlier pages may have been selected by another pool or SDC. */
static bool can_continue(const struct mdm_state *st, const Pb__Selection *select)
{
	if ((*select->pool && mdm_last_rename(st, KIND(POOL)) > select->since) ||
	    (*select->sdc && mdm_last_rename(st, KIND(SDC)) > select->since))
		return false;
	return select->since && select->since >= st->removed_floor && select->since <= st->version;
}

void query_reply_page(struct mdm_session *s, uint64_t id, const Pb__Query *query)
{
	const Pb__Selection *select = query->select;
	const struct mdm_state *st = s->svc->st;
	struct page p = {.st = st, .query = query};
	Pb__QueryReply q = PB__QUERY_REPLY__INIT;
	Pb__Map map = PB__MAP__INIT;

	if (select->after && !can_continue(st, select)) {
		struct ash_error err = ash_error_make(
			ASH_E_STALE, "this MDM cannot continue the list; ask for its first page");

		svc_reply_error(s, id, &err);
		return;
	}
	p.vtrees = query_tenant_vtrees(st, s->principal.tenant, select);
	q.next = add_objects(&p);
	if (!q.next && select->after)
		add_changes(&p);
	if (!q.next)
		add_rest(&p, &map);
	map.version = st->version;
	map.base_version = select->after ? select->since : 0;
	LEND_LIST(&map, volumes, p.paged[VOLUMES]);
	LEND_LIST(&map, deleted_volumes, p.paged[DELETED]);
	LEND_LIST(&map, mappings, p.paged[MAPPINGS]);
	LEND_LIST(&map, removed, p.removed);
	q.leader = s->svc->leader_address;
	q.map = &map;
	svc_reply_query(s, id, &q);
	page_done(&p);
}
