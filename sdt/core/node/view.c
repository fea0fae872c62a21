// SPDX-License-Identifier: MIT
/* Turns the MDM's view into targets and units, which keep their identity across updates. */
#include <stdlib.h>
#include <string.h>

#include "common/base/clean.h"
#include "common/map/targets/host_group.h"
#include "sdt/core/node/node_int.h"

/* What hosts log in to. */
struct entry {
	const Pb__Publication *pub;
	const Pb__HostGroup *group;
	struct sdt_target *target;
};

static int compare_entries(const void *a, const void *b)
{
	uint64_t x = ((const struct entry *)a)->pub->volume,
		 y = ((const struct entry *)b)->pub->volume;

	return (x > y) - (x < y);
}

/* Ids alone do not tell, because a restored MDM may assign them again. */
static bool is_same(const Pb__Publication *a, const Pb__Publication *b)
{
	return a && a->volume == b->volume && a->reservations == b->reservations &&
	       a->protocol == b->protocol && a->host_group == b->host_group && a->lun == b->lun &&
	       strcmp(a->target_name, b->target_name) == 0 && a->uuid.len == b->uuid.len &&
	       (!a->uuid.len || memcmp(a->uuid.data, b->uuid.data, a->uuid.len) == 0);
}

/* Of a volume that is a target of its own. */
static unsigned only_number(const Pb__Publication *pub)
{
	return pub->protocol == PB__TARGET_PROTOCOL__TARGET_NVME_TCP;
}

/* ---------------------------------------------------------------- targets */

static struct sdt_target *target_new(struct sdt_node *node, const struct entry *entry,
				     struct ash_list *before)
{
	struct sdt_target *target = ash_xcalloc(1, sizeof(*target));

	target->node = node;
	target->id = entry->pub->volume;
	target->is_group = entry->group;
	target->unit_slots = only_number(entry->pub) + (entry->group ? ASH_HOST_GROUP_LUNS : 1);
	target->units = ash_xcalloc(target->unit_slots, sizeof(void *));
	ash_list_init(&target->conns);
	ash_list_init(&target->sessions);
	ash_list_push_back(before, &target->link);
	return target;
}

/* Both are sorted by id. It leaves every target without units. */
static void merge_targets(struct sdt_node *node, struct entry *entries, size_t count)
{
	struct ash_list *at = node->targets.next;

	for (size_t i = 0; i <= count; i++) {
		struct entry *entry = i < count ? &entries[i] : NULL;

		for (; at != &node->targets; at = at->next) {
			struct sdt_target *target = ash_container_of(at, struct sdt_target, link);

			if (entry && target->id > entry->pub->volume)
				break;
			if (entry && is_same(target->pub, entry->pub))
				entry->target = target;
			target->pub = NULL;
			target->group = NULL;
			memset(target->units, 0, target->unit_slots * sizeof(void *));
		}
		if (!entry)
			break;
		if (!entry->target)
			entry->target = target_new(node, entry, at);
		entry->target->pub = entry->pub;
		entry->target->group = entry->group;
	}
}

/* @entries has room for every publication and group. Return: how many. */
static size_t list_targets(const Pb__Targets *view, struct entry *entries)
{
	size_t count = 0;

	for (size_t i = 0; i < view->n_publications; i++)
		if (!view->publications[i]->host_group)
			entries[count++].pub = view->publications[i];
	for (size_t i = 0; i < view->n_groups; i++)
		if (view->groups[i]->target)
			entries[count++] =
				(struct entry){view->groups[i]->target, view->groups[i], NULL};
	qsort(entries, count, sizeof(*entries), compare_entries);
	return count;
}

/* ---------------------------------------------------------------- units */

static struct sdt_unit *unit_new(struct sdt_node *node, uint64_t volume, struct ash_list *before)
{
	struct sdt_unit *unit = ash_xcalloc(1, sizeof(*unit));

	unit->node = node;
	unit->volume = volume;
	ash_list_push_back(before, &unit->link);
	return unit;
}

/* A publication without a place of its own is ignored. */
static void place(struct sdt_unit *unit, const Pb__Publication *pub, const struct entry *entries,
		  size_t count)
{
	const Pb__Publication id = {.volume = pub->host_group ? pub->host_group : pub->volume};
	const struct entry key = {.pub = &id};
	const struct entry *entry = bsearch(&key, entries, count, sizeof(key), compare_entries);
	unsigned number = pub->host_group ? pub->lun : only_number(pub);

	if (!entry || !entry->group != !pub->host_group || number < only_number(entry->pub) ||
	    number >= entry->target->unit_slots || entry->target->units[number])
		return;
	unit->pub = pub;
	unit->target = entry->target;
	unit->number = number;
	entry->target->units[number] = unit;
}

/* Both are sorted by volume. A republished volume gets a new unit. */
static void merge_units(struct sdt_node *node, const Pb__Targets *view, const struct entry *entries,
			size_t count)
{
	struct ash_list *at = node->units.next;

	for (size_t i = 0; i <= view->n_publications; i++) {
		const Pb__Publication *pub =
			i < view->n_publications ? view->publications[i] : NULL;
		struct sdt_unit *match = NULL;

		for (; at != &node->units; at = at->next) {
			struct sdt_unit *unit = ash_container_of(at, struct sdt_unit, link);

			if (pub && unit->volume > pub->volume)
				break;
			if (pub && is_same(unit->pub, pub) && unit->target->pub)
				match = unit;
			unit->pub = NULL;
			unit->target = NULL;
		}
		if (pub)
			place(match ? match : unit_new(node, pub->volume, at), pub, entries, count);
	}
}

/* ---------------------------------------------------------------- updates */

static bool has_access(const struct sdt_conn *conn)
{
	const Pb__Initiator *initiator;

	if (!conn->target)
		return !*conn->tls_peer.host || sdt_conn_key_is_current(conn);
	initiator = sdt_target_initiator(conn->target, conn->initiator);
	return initiator && sdt_conn_suits(conn, initiator) &&
	       (conn->has_secret || !initiator->secret.len);
}

void sdt_node_update(struct sdt_node *node, Pb__Targets *view, uint64_t self)
{
	ash_auto_free struct entry *entries =
		ash_xcalloc(view->n_publications + view->n_groups + 1, sizeof(*entries));
	size_t count = list_targets(view, entries);
	Pb__Targets *old = node->view;

	merge_targets(node, entries, count);
	merge_units(node, view, entries, count);
	node->view = view;
	node->self = sdt_view_node(view, self);
	pb__targets__free_unpacked(old, NULL);
	ash_list_each(l, &node->conns) {
		struct sdt_conn *conn = ash_container_of(l, struct sdt_conn, link);

		if (!has_access(conn))
			sdt_conn_close(conn);
	}
	ash_list_each(l, &node->conns)
		sdt_conn_notify(ash_container_of(l, struct sdt_conn, link));
}

void sdt_view_collect(struct sdt_node *node, bool all)
{
	ash_list_each_safe(l, &node->units) {
		struct sdt_unit *unit = ash_container_of(l, struct sdt_unit, link);

		if (!all && (unit->pub || unit->shell || unit->lu || unit->users))
			continue;
		ash_list_remove(l);
		free(unit);
	}
	ash_list_each_safe(l, &node->targets) {
		struct sdt_target *target = ash_container_of(l, struct sdt_target, link);

		if (!all && (target->pub || !ash_list_empty(&target->conns)))
			continue;
		ash_list_remove(l);
		free(target->units);
		free(target);
	}
}
