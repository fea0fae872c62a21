/* SPDX-License-Identifier: MIT */
/* Lookups in the messages of proto/mgmt/replication.proto. Results are borrowed, or NULL. */
#ifndef ASHLAR_COMMON_MAP_REPLICATION_H
#define ASHLAR_COMMON_MAP_REPLICATION_H

#include <stdbool.h>

#include "proto/mgmt/replication.pb-c.h"

#define ASH_PEERS_MAX 16
#define ASH_PEER_ADDRESSES_MAX 8
#define ASH_PEER_SECRET_BYTES 16
#define ASH_PEER_RATE_MIN (64U << 10)
/* Limits of PeerView.unheard_ms: for giving up the source role, and for a warning. */
#define ASH_PEER_UNHEARD_MS 3000
#define ASH_PEER_ONE_WAY_MS 10000
#define ASH_REPLICATION_GROUPS_MAX 256
#define ASH_REPLICATION_KEEP_MAX 100
#define ASH_RPO_MIN_S 2
#define ASH_RPO_MAX_S (30 * 86400)
/* A hidden volume by its id. No user can choose such a name. */
#define ASH_REPLICATION_VOLUME_PREFIX "_replication-"
#define ASH_REPLICATION_VOLUME_FORMAT ASH_REPLICATION_VOLUME_PREFIX "%llu"
/* Of the usable capacity, what a transfer may fill. The rest is for other volumes. */
#define ASH_RECEIVING_PCT 95u
#define ASH_TARGET_FULL_TEXT                                                                       \
	"the target's storage pool is full, or over 95 %%; complete recovery points are intact. "  \
	"Add devices or delete volumes there"
#define ASH_PEER_REPORTS_TEXT "the peer reports: "

/* The first element of the repeated field @list of @message whose @field equals @value. */
#define ASH_PB_FIND(message, list, field, value)                                                   \
	({                                                                                         \
		__typeof__(*(message)->list) found_ = NULL;                                        \
		for (size_t i_ = 0; !found_ && i_ < (message)->n_##list; i_++)                     \
			if ((message)->list[i_]->field == (value))                                 \
				found_ = (message)->list[i_];                                      \
		found_;                                                                            \
	})

static inline bool ash_group_is_source(const Pb__ReplicationGroup *g)
{
	return g->role == PB__REPLICATION_ROLE__REPLICATION_SOURCE;
}

static inline bool ash_pause_holds(Pb__PauseKind kind)
{
	return kind == PB__PAUSE_KIND__PAUSE_FAILOVER || kind == PB__PAUSE_KIND__PAUSE_SWITCHOVER;
}

/* Of a group or a view: the old source keeps its volumes as they were at the failover. */
#define ASH_GROUP_IS_HELD(g) ((g)->paused && ash_pause_holds((g)->pause_kind))

static inline Pb__RecoveryPoint *ash_group_point(const Pb__ReplicationGroup *g, uint64_t id)
{
	return ASH_PB_FIND(g, points, id, id);
}

static inline Pb__RecoveryPoint *ash_group_newest(const Pb__ReplicationGroup *g)
{
	return g->n_points ? g->points[g->n_points - 1] : NULL;
}

/* The point that a source has taken and not yet delivered. */
static inline Pb__RecoveryPoint *ash_group_pending(const Pb__ReplicationGroup *g)
{
	Pb__RecoveryPoint *newest = ash_group_newest(g);

	return ash_group_is_source(g) && newest && newest->id != g->common ? newest : NULL;
}

/* The part of SdrReply.outage_ms that has passed since @then_ms. A restore can put that in the
 * future. */
static inline uint64_t ash_outage_since(uint64_t then_ms, uint64_t now_ms, uint64_t outage_ms,
					uint64_t end_ms)
{
	return then_ms <= end_ms || then_ms > now_ms ? outage_ms : 0;
}

/* A source knows the name that it has asked for until a transfer tells it the actual one. */
static inline const char *ash_member_peer_name(const Pb__GroupStatus *g,
					       const Pb__ReplicationMember *m)
{
	bool is_source = g->role == PB__REPLICATION_ROLE__REPLICATION_SOURCE;

	return !*m->peer_name && is_source && !m->existing ? m->remote_name : m->peer_name;
}

/* @point may be NULL. */
static inline Pb__PointVolume *ash_point_volume(const Pb__RecoveryPoint *point, uint64_t key)
{
	return point ? ASH_PB_FIND(point, volumes, key, key) : NULL;
}

#endif
