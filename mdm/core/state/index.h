/* SPDX-License-Identifier: MIT */
/*
 * Indexes of the replicated state, and the log of what changed at which version.
 *
 * Both are derived: they are not part of a snapshot, and mdm_add(), mdm_touch(), mdm_rename(),
 * mdm_set_uuid(), mdm_set_vtree(), mdm_set_tenant() and mdm_remove() maintain them. No other
 * indexed field changes while its object is in the state.
 */
#ifndef ASHLAR_MDM_CORE_STATE_INDEX_H
#define ASHLAR_MDM_CORE_STATE_INDEX_H

#include "mdm/core/state/state.h"

/* ---------------------------------------------------------------- index.c */

enum mdm_index {
	MDM_MAPPINGS_BY_VOLUME,
	MDM_MAPPINGS_BY_SDC,
	MDM_VOLUMES_BY_NAME, /* by mdm_name_key() */
	MDM_VOLUMES_BY_VTREE,
	MDM_VOLUMES_BY_NODE,
	MDM_DELETED_BY_VTREE,
	MDM_LAYERS_BY_VTREE,
	MDM_VOLUMES_BY_TENANT,
	MDM_DELETED_BY_TENANT,
	MDM_POOLS_BY_IS_TABLE, /* 1 for the tables of migrations, else 0 */
	MDM_SDSS_BY_UUID,      /* by mdm_uuid_key() */
	MDM_SDCS_BY_GUID,      /* likewise */
	MDM_INDEXES
};

/* Different names or UUIDs can have the same key. */
uint64_t mdm_name_key(const char *name);
uint64_t mdm_uuid_key(const ProtobufCBinaryData *uuid);
size_t mdm_index_count(const struct mdm_state *st, enum mdm_index index, uint64_t key);
/* The objects with that key, in id order; NULL past the last. */
void *mdm_index_at(const struct mdm_state *st, enum mdm_index index, uint64_t key, size_t at);

/* NOLINTBEGIN(bugprone-macro-parentheses): the arguments are names that the loop declares */

/* As MDM_EACH(), for the objects with that key. The body may not remove one of them. */
#define MDM_EACH_BY(st, index, key, Type, it)                                                      \
	for (size_t it##_i = 0; it##_i < mdm_index_count(st, index, key); it##_i++)                \
		for (Type *it = mdm_index_at(st, index, key, it##_i); it; it = NULL)

/* NOLINTEND(bugprone-macro-parentheses) */

/* Sets the name of an object, which need not be in the state yet. The caller touches it. */
void mdm_rename(struct mdm_state *st, int kind, void *obj, const char *name);
/* Changes the UUID of an SDS or SDC that is in the state. The caller touches it. */
void mdm_set_uuid(struct mdm_state *st, int kind, void *obj, const ProtobufCBinaryData *uuid);
/* Changes the vtree and handle of a volume that is in the state. The caller touches it. */
void mdm_set_vtree(struct mdm_state *st, Pb__Volume *vol, uint64_t vtree, uint64_t node);
/* Changes the tenant of a volume or deleted volume that is in the state, and touches it. */
void mdm_set_tenant(struct mdm_state *st, int kind, Pb__Volume *vol, uint64_t tenant);
/* Whether the indexes list exactly the objects of the tables. */
bool mdm_index_is_exact(const struct mdm_state *st);

/* A growing array of borrowed objects. Zeroed memory is an empty one; free() @obj. */
struct mdm_objects {
	void **obj;
	size_t count, room;
};
void mdm_objects_add(struct mdm_objects *list, void *obj);
/* Sorts by id and drops repetitions. */
void mdm_objects_sort(struct mdm_objects *list);

/* ---------------------------------------------------------------- changes.c */

#define MDM_KIND_ROWS PB__KIND__KIND_NONE /* stands for the PG rows of all pools */

/* The objects whose version is above @version, in id order. Costs as much as has changed. */
struct mdm_objects mdm_changed_since(const struct mdm_state *st, int kind, uint64_t version);
/*
 * A version, at most @version, after which no object of that kind was added, changed or removed
 * until @version. It is the lowest such version that the log still knows.
 */
uint64_t mdm_last_change(const struct mdm_state *st, int kind, uint64_t version);
/* After this version, nothing has happened to the SDC, its mappings or their volumes. */
uint64_t mdm_sdc_last_change(const struct mdm_state *st, uint64_t sdc);
/* After this version, no object of that kind was renamed. */
uint64_t mdm_last_rename(const struct mdm_state *st, int kind);
/* For apply: a device has changed, but keeps its version. Only later whole maps show it. */
void mdm_note_silent_device_change(struct mdm_state *st);
uint64_t mdm_silent_device_changes(const struct mdm_state *st);

/* ---------------------------------------------------------------- for mdm/core/state only */

void mdm_index_init(struct mdm_state *st);
void mdm_index_done(struct mdm_state *st);
void mdm_index_add(struct mdm_state *st, int kind, void *obj);
void mdm_index_remove(struct mdm_state *st, int kind, void *obj);

/* The log begins after st->version. */
void mdm_changes_init(struct mdm_state *st);
void mdm_changes_done(struct mdm_state *st);
/* The running command adds, changes or removes @obj, which is NULL for MDM_KIND_ROWS. */
void mdm_changes_note(struct mdm_state *st, int kind, const void *obj);
void mdm_changes_note_rename(struct mdm_state *st, int kind);
void mdm_changes_forget_sdc(struct mdm_state *st, uint64_t sdc);

#endif
