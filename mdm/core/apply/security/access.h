/* SPDX-License-Identifier: MIT */
/* Shared by the operations of a pb.AccessChange. */
#ifndef ASHLAR_MDM_CORE_APPLY_ACCESS_H
#define ASHLAR_MDM_CORE_APPLY_ACCESS_H

#include "mdm/core/apply/apply.h"
#include "mdm/core/state/directories/directory.h"

#define OP(name) PB__ACCESS_OP__ACCESS_##name

#define APPEND_COPY(owner, list, item)                                                             \
	((owner)->list = mdm_list_grow((owner)->list, (owner)->n_##list),                          \
	 (owner)->list[(owner)->n_##list++] = ash_pb_clone(item))

static inline void remove_item(void *list, size_t *count, void *item)
{
	void **items = list;
	size_t kept = 0;

	for (size_t i = 0; i < *count; i++)
		if (items[i] != item)
			items[kept++] = items[i];
	*count = kept;
	ash_pb_free(item);
}

static inline struct ash_error too_many(const char *what, int limit)
{
	return ash_error_make(ASH_E_CAPACITY, "the limit of %d %s is reached", limit, what);
}

/* apply_directory.c: the operations DIRECTORY_*. */
struct ash_error mdm_directory_check(const struct mdm_state *st, const Pb__AccessChange *c);
void mdm_directory_apply(struct mdm_state *st, const Pb__AccessChange *c, struct mdm_result *res);
/* Refuses a change of c->user that only a directory may make. */
struct ash_error mdm_directory_check_user(const struct mdm_state *st, const Pb__AccessChange *c);

#endif
