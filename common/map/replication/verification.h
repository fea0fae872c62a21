/* SPDX-License-Identifier: MIT */
/* Feature verification: which recovery points can be trusted, and the position of a pass. */
#ifndef ASHLAR_COMMON_MAP_VERIFICATION_H
#define ASHLAR_COMMON_MAP_VERIFICATION_H

#include "common/map/replication/replication.h"

#define ASH_VERIFY_NEVER UINT32_MAX
#define ASH_VERIFY_DEFAULT_S (30 * 86400)
#define ASH_VERIFY_MIN_S 2
#define ASH_VERIFY_MAX_S (366 * 86400)
#define ASH_REPAIRS_MAX 256	 /* ranges per volume; with more, the volume is sent in full */
#define ASH_DIFFERENCES_SHOWN 16 /* per pass */

/* Whether a source may send the changes since @v, together with v->repairs. */
static inline bool ash_point_volume_is_base(const Pb__PointVolume *v)
{
	return v && !v->damaged && !v->resend && (!v->differs || v->n_repairs);
}

/* Whether only a request for a full copy keeps @v from being a base. */
static inline bool ash_point_volume_is_resent(const Pb__PointVolume *v)
{
	return v && v->resend && !v->damaged && (!v->differs || v->n_repairs);
}

static inline bool ash_full_copy_is_requested(const Pb__ReplicationGroup *g)
{
	const Pb__RecoveryPoint *base = ash_group_point(g, g->common);

	for (size_t i = 0; ash_group_is_source(g) && base && i < base->n_volumes; i++)
		if (ash_point_volume_is_resent(base->volumes[i]))
			return true;
	return false;
}

/* @point may be NULL. */
static inline bool ash_point_is_damaged(const Pb__RecoveryPoint *point)
{
	return point && ASH_PB_FIND(point, volumes, damaged, true);
}

static inline bool ash_point_differs(const Pb__RecoveryPoint *point)
{
	return point && ASH_PB_FIND(point, volumes, differs, true);
}

static inline const char *ash_point_condition(const Pb__RecoveryPoint *point)
{
	if (ash_point_is_damaged(point))
		return "damaged";
	return ash_point_differs(point) ? "differs" : "ok";
}

/* 0: the group has no schedule. */
static inline uint32_t ash_verify_interval_s(const Pb__ReplicationGroup *g)
{
	if (g->verify_interval_s == ASH_VERIFY_NEVER)
		return 0;
	return g->verify_interval_s ? g->verify_interval_s : ASH_VERIFY_DEFAULT_S;
}

/* The part of @v that @pass has left behind. */
static inline uint64_t ash_verified_bytes(const Pb__Verification *pass, const Pb__PointVolume *v)
{
	if (v->key == pass->key)
		return pass->offset < v->size ? pass->offset : v->size;
	return v->key < pass->key ? v->size : 0;
}

/* The target has only a part of a volume that is seeding. */
static inline bool ash_verify_covers(const Pb__ReplicationGroup *g, const Pb__PointVolume *v)
{
	const Pb__ReplicationMember *m = ASH_PB_FIND(g, members, key, v->key);

	return m && !m->seeding;
}

/* A source's differences wait for a regular point only while their pass is running. */
static inline bool ash_repair_is_due(const Pb__ReplicationGroup *g)
{
	return ash_point_differs(ash_group_point(g, g->common)) &&
	       !(g->verification && g->verification->point == g->common);
}

/* The volume of @point in which @pass continues; NULL if it has passed all. */
static inline const Pb__PointVolume *ash_verify_next(const Pb__ReplicationGroup *g,
						     const Pb__Verification *pass,
						     const Pb__RecoveryPoint *point)
{
	const Pb__PointVolume *next = NULL;

	for (size_t i = 0; i < point->n_volumes; i++) {
		const Pb__PointVolume *v = point->volumes[i];

		if (ash_verified_bytes(pass, v) < v->size && (!next || v->key < next->key) &&
		    ash_verify_covers(g, v))
			next = v;
	}
	return next;
}

#endif
