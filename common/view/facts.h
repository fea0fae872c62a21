/* SPDX-License-Identifier: MIT */
/*
 * The MDM's replies that views read, with indexes that are built on first use. An index takes one
 * pass over its list, so no row of a list has to scan another list. One thread.
 */
#ifndef ASHLAR_COMMON_VIEW_FACTS_H
#define ASHLAR_COMMON_VIEW_FACTS_H

#include <stddef.h>

#include "common/base/htab.h"
#include "common/health/states.h"
#include "proto/mgmt/ashlar.pb-c.h"

/**
 * struct ash_facts - borrows the replies, which must not change until ash_facts_done(). A reply
 * that is NULL has empty lists.
 * @map: its lists are sorted by id.
 * @states: if NULL, it is derived from @status alone, so no volume is blocked or published.
 * @reports: the pools, devices and volumes of @status by id, if the caller has that index.
 */
struct ash_facts {
	const Pb__Map *map;
	const Pb__QueryReply *status;
	const Pb__Targets *targets;
	const Pb__ReplicationStatus *replication;
	const Pb__Drills *drills;
	const Pb__Access *access;
	const Pb__SecurityStatus *security;
	const struct ash_states *states;
	const struct ash_htab *reports;

	struct ash_index *indexes;
	struct ash_states *own_states;
	struct ash_htab own_reports, cache_hosts;
};

/* Frees the indexes, and zeroes @f. */
void ash_facts_done(struct ash_facts *f);
#define ash_auto_facts __attribute__((cleanup(ash_facts_done)))

/* A repeated field of a reply, such as ASH_LIST(map, volumes). */
struct ash_list_place {
	size_t reply_at, count_at, items_at;
};

/* The objects of a list by a key, such as the devices by their pool. */
struct ash_relation {
	struct ash_list_place list;
	uint64_t (*key)(const void *object);
};

struct ash_objects {
	void *const *items;
	size_t count;
};

/* clang-format off */
#define ASH_REPLY(reply) (*((struct ash_facts *)0)->reply)
#define ASH_LIST(reply, field) \
	{offsetof(struct ash_facts, reply), offsetof(__typeof__(ASH_REPLY(reply)), n_##field), \
	 offsetof(__typeof__(ASH_REPLY(reply)), field)}

/* Defines @name. @key is an expression of the object o; 0 leaves the object out. */
#define ASH_RELATION(name, reply, field, key) \
	static uint64_t name##_key(const void *object) \
	{ \
		const __typeof__(**ASH_REPLY(reply).field) *o = object; \
		return key; \
	} \
	static const struct ash_relation name = {ASH_LIST(reply, field), name##_key}

/* Declares the loop's variable @o, a const @type *. A break acts like a continue. */
#define ASH_EACH(type, o, objects) \
	for (struct ash_objects o##_left = (objects); o##_left.count; o##_left.count--, o##_left.items++) \
		for (const type *(o) = *o##_left.items; (o); (o) = NULL)
/* clang-format on */

struct ash_objects ash_facts_list(const struct ash_facts *f, struct ash_list_place list);
/* In the order of their list. Valid until ash_facts_done(). */
struct ash_objects ash_facts_related(struct ash_facts *f, const struct ash_relation *relation,
				     uint64_t key);
/* The key of a text, for relations by name. */
uint64_t ash_text_key(const char *text);

/* In a sorted array of messages whose first field is an id. NULL if there is none. */
void *ash_find_by_id(const void *items, size_t count, uint64_t id);
#define ASH_IN_MAP(f, field, id)                                                                   \
	((const __typeof__(**(f)->map->field) *)ash_find_by_id((f)->map->field,                    \
							       (f)->map->n_##field, id))

/* The name of an object of the resource @table, as in ash_attr.refers; "" if there is none. */
const char *ash_facts_name(const struct ash_facts *f, const char *table, uint64_t id);
const struct ash_states *ash_facts_states(struct ash_facts *f);

/* These return NULL if the status has nothing about the object. */
const Pb__PoolStatus *ash_facts_pool(struct ash_facts *f, uint64_t id);
const Pb__DeviceStats *ash_facts_device(struct ash_facts *f, uint64_t id);
const Pb__VolumeUse *ash_facts_volume(struct ash_facts *f, uint64_t id);
/* The SDS that has the cache, or NULL. */
const Pb__Sds *ash_facts_cache_host(struct ash_facts *f, uint64_t cache);

#endif
