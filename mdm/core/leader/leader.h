/* SPDX-License-Identifier: MIT */
/*
 * The leader's context: unreplicated records of SDSs, devices and pools, and log proposals.
 *
 * Nothing here decides what the map becomes: controllers and requests only propose commands, and
 * every command is judged when it is applied. What is kept here (who was heard when, use of
 * devices, delays) belongs to this process and starts afresh with each leadership.
 */
#ifndef ASHLAR_MDM_CORE_LEADER_H
#define ASHLAR_MDM_CORE_LEADER_H

#include "common/base/htab.h"
#include "common/base/list.h"
#include "common/base/log.h"
#include "common/map/charge.h"
#include "mdm/core/apply/apply.h"
#include "mdm/core/leader/absence.h"
#include "mdm/core/leader/clock.h"
#include "mdm/core/leader/controller.h"
#include "mdm/core/leader/iostat.h"
#include "mdm/core/leader/principal.h"
#include "mdm/core/leader/proposer.h"
#include "mdm/core/leader/slow_sds.h"
#include "mdm/core/leader/use_list.h"
#include "mdm/core/placement/placement.h"

#define SVC_MS 1000000ull
#define SVC_TICK_MS 50
#define SVC_PROPOSALS_MAX 4096 /* in flight, whoever asked for them */
#define SVC_ADMIN_MS 10000     /* an administrator's request is answered by then */
#define SVC_OPEN_MS 1000       /* an open is answered by then, also if an SDS lags */
/* A whole map of a large pool takes a tenth of a second, and the other MDMs hear nothing meanwhile:
 * after so long the rest waits until the log had its turn. */
#define SVC_MAPS_MS 20
#define SILENT_MS 400 /* two heartbeats are missing */
#define SVC_BACKOFF_MS 500
#define SVC_BACKOFF_MAX_MS 5000

enum svc_role { SVC_NOBODY = 0, SVC_SDS, SVC_SDC, SVC_CLI };

#define SVC_NUMBER_MS 1000 /* between versions that change nothing for an SDC but their number */

struct mdm_session {
	struct ash_list node;
	struct ash_list push_node; /* in one of the service's push queues, or in none */
	struct mdm_service *svc;   /* NULL: the service is gone */
	void *shell;
	enum svc_role role; /* SVC_NOBODY before HELLO */
	uint8_t uuid[16], process[16];
	char name[64];
	uint64_t features; /* that the process supports */
	uint32_t level;
	uint64_t sds, sdc;     /* once registered */
	bool follows;	       /* gets the map pushed */
	uint64_t sent_version; /* of the map that it has or will have */
	uint64_t keys_version; /* of the last DataKeys pushed to it */
	uint64_t whole_ns;     /* when a whole map was pushed to it */
	uint64_t told_ns;      /* when any was */
	uint64_t sent_place;   /* place_version of that */
	uint64_t seen_version; /* SDC: it lacks no change of servers or pools up to this one */
	Pb__PathReport *paths; /* the latest, or NULL */
	uint64_t paths_ns;
	struct ash_identity identity; /* from its certificate */
	uint64_t heard_ns;	      /* of its latest request */
	bool tls;
	bool has_clock;
	uint64_t clock_origin_ms;	/* its wall clock minus our monotonic clock, at HELLO */
	struct mdm_principal principal; /* of the current request */
	Pb__Command *terms;   /* of the current request, until a call takes them; see svc_terms.h */
	Pb__Machine *machine; /* from its HELLO; owned. NULL from an older release */
	char sds_address[64]; /* of its last SdsRegister */
	uint64_t rival_of;    /* dissent.c: the SDS as which it was refused */
	char rival_address[64];
	unsigned dissents; /* registrations that were refused for a recorded dissent */
	bool is_known_clone;
	bool records_stalls;
	/* late_opens.c */
	uint64_t hello_version;	    /* of the map at HELLO */
	uint64_t hello_opens;	    /* mdm_service.opens at HELLO */
	struct ash_htab own_epochs; /* a set: those of its opens, some of them replaced since */
	size_t own_epochs_kept;	    /* when the replaced ones were last forgotten */
	/* Not NULL: the leader's own session, which has no connection; see svc_operation.c. */
	void (*deliver)(struct mdm_session *s, const Pb__Reply *reply);
};

/* Something that may pass. */
struct svc_doubt {
	bool now, sure;	       /* at the last look; nothing has to be heard first */
	uint64_t since_ns, ns; /* since then, and since when it is certain; 0 = it is not */
};

struct svc_unheard {
	uint64_t sds;
	uint32_t ms; /* for so long */
};

#define SVC_SAMPLES 10

struct svc_sample {
	uint64_t ns, bytes;
};

/* Copies that are being made: lost ones anew, or others where they belong. */
struct svc_work {
	uint32_t left, done; /* groups */
	uint64_t bytes, began_ns;
	struct svc_sample sample[SVC_SAMPLES]; /* one per second */
	unsigned samples;
};

/* What is known of an SDS by its heartbeats. */
struct svc_sds {
	uint64_t id, heard_ns, version;
	bool heard;   /* since we lead */
	bool silent;  /* for as long as one that fails, at the last look */
	bool failing; /* a proposal is on its way */
	uint64_t retry_ns;
	uint32_t worst_turn_ms;
	uint64_t holders_due_ns; /* see holder_space.h */
	struct slow_sds slow;
	Pb__DataAuthReport *data_auth; /* the latest, or NULL */
	Pb__PgProgress **resync;
	size_t resyncs;
	/* ctl_links.c: peers that it does not hear, and what comes of them for this one. */
	struct svc_unheard *unheard;
	size_t unheards;
	bool alive; /* at the last look; */
	uint64_t unit;
	uint32_t cut_peers;   /* alive, and not heard by it or the other way round */
	uint64_t cut_unit;    /* of the first of them; */
	bool cut_wide;	      /* others are in another one */
	struct svc_doubt cut; /* it is this one that is at fault */
	/* ctl_split.c: its site is split from another one; the side with the lower rank yields. */
	const char *site;    /* valid during a look */
	bool cut_from_site;  /* one of those peers is at another site */
	unsigned split_rank; /* 0 = no split */
	bool split_told;     /* the whole site has counted its clients */
	uint64_t torn_ns;    /* since when there are such peers */
	uint64_t told_ns;    /* it first named those that it does not hear; 0 = not since it came */
	/* Clients that reach it, and those that did before. */
	uint64_t counted_ns; /* 0 = not since there are such peers */
	bool told;	     /* or there was enough time to count them */
	bool settled;	     /* it has been there for long enough to have some */
	uint32_t clients, clients_lost;
	struct svc_doubt yields; /* nobody can say, and more clients reach one of the others */
	/* svc_exit.c: the session whose exit its host has reported, and when; 0 = none */
	uint8_t exited[16];
	uint64_t exited_ns;
	/* svc_sds.c: another process that says to be this SDS, and since when */
	uint8_t twin[16];
	uint64_t twin_ns;
	uint64_t echoed_ns;	  /* @twin_ns, once the registered process has echoed it */
	char address_before[256]; /* of the registration that is under way */
	/* unsaved_maps.c: the last report; and until when another error raises no event */
	char map_save_error[64];
	uint64_t map_episode_ns;
	/* ctl_maintain.c: its groups on the way into maintenance, or back from it */
	struct svc_work upkeep;
	bool comes_back;
};

/* The capacity ledger's records; see control/ledger/ledger.h. */
struct ledger_device {
	uint32_t pgs[ASH_REPLICA_IN_SYNC + 1]; /* of its pool, by the state of its replica */
	uint32_t reported_pgs;		       /* in sync at its last heartbeat */
	bool has_accounts; /* it sends a pb.UsageReport, from which the next four are */
	uint64_t filed_version, barrier, overhead, shard_room;
	uint64_t mergeable, merges_idle_as_of; /* see pb.UsageReport */
	uint64_t shard_limit_bytes;	       /* see pb.IncomingBytes */
	uint64_t unreported_growth;	       /* see ledger_admits_move() */
	uint64_t cramped_since_ns, cramped_ns; /* a replica could not leave it for lack of room */
};

struct ledger_barrier {
	uint64_t id, claim, version; /* see pb.PoolShare */
	uint64_t owner, until_ns;    /* the command that waits for it; 0: none any more */
	bool stands;		     /* for purgeable volumes, and for no command */
	/* As of when it was raised. */
	bool defers_writes;
	uint64_t unwritten, devices;
};

/* ledger_give_way.c */
struct ledger_purge {
	size_t volumes;	   /* that are purgeable */
	uint64_t bytes;	   /* of the used space, that count as free */
	uint64_t reserved; /* the same, of what migrations have reserved */
	uint64_t assumed;  /* to be freed, while a command is tried */
	bool refused;	   /* a replica had no room while writes were deferred */
	/* The purges since the pool last had room for writes, and for a command. */
	unsigned write_rounds, command_rounds;
	/* The purges of these map versions have not freed their space yet. */
	bool freeing;
	uint64_t since_version, until_version;
	uint64_t expected;	/* the most that they free */
	bool has_work;		/* the devices are still dropping or merging their layers */
	uint64_t report_serial; /* of the barrier whose reports show the result; 0: none yet */
};

/* Of the space that a drill has taken. A pool has the highest state that a device gives it. */
enum loan_state {
	LOAN_NONE,
	LOAN_RETURNED,	/* it ends once that is confirmed */
	LOAN_DEGRADED,	/* nothing is missing, but the moves back may not be planned yet */
	LOAN_RETURNING, /* a device is crowded, in back-off, or empty and restarting */
	LOAN_SUSPENDED, /* a real loss has made the pool smaller */
	LOAN_BORROWED,	/* the drill has its target */
};

struct ledger_loan {
	enum loan_state state;
	uint64_t since_ns; /* of the state; in LOAN_RETURNING, of the last progress */
	uint64_t copied_bytes;
};

/* Mostly as of the last update. */
struct ledger_pool {
	Pb__PoolShare *share;
	struct ledger_barrier barrier;
	uint64_t barrier_serial; /* counts the barriers */
	uint64_t confirmed_serial,
		confirmed_version; /* of the last one that all devices confirmed */
	uint64_t withheld;	   /* the most thick space that a device's barrier may keep free */
	bool renews_barrier;
	struct ledger_purge purge;
	struct ledger_loan loan;
	uint64_t assumed; /* charged in addition, during ledger_fits() */
	uint64_t capacity, reserved, free;
	uint64_t incoming;  /* the part of @reserved that an older SDS cannot derive from the map */
	uint64_t unwritten; /* by thick volumes */
	uint64_t inbound_growth;  /* the sizes of inbound thin volumes, if the pool can overflow */
	uint64_t remainders;	  /* of their sizes, for ash_thick_margin() */
	uint64_t committed;	  /* @unwritten and the data */
	uint64_t widened_version; /* of the map that raised @data_shards; 0: all is recoded */
	uint32_t data_shards;
	uint32_t short_pgs; /* with fewer replicas that hold data than the pool wants */
	bool has_data, has_thick, overcommitted, spent_told;
};

/* The next three belong to pg_usage.c. */
struct table_usage {
	struct pg_figure *figure;
	uint32_t pgs, known;
	uint64_t layout_version; /* reports by an older map are ignored */
	uint64_t goal;		 /* of a migration table */
	struct ash_usage sum;
	struct ash_usage side[2]; /* of all its replicas in the source, and in the target */
};

/* Of a pool's devices that count, in raw bytes. */
struct device_totals {
	uint64_t mirrored, shards, overhead, listed_extents;
	uint64_t filed_version;	       /* the oldest */
	bool reported, lacks_accounts; /* any of them */
	bool irregular;		       /* replicas are missing, moving or left over */
	double extent_bytes; /* node_use.c: what a listed extent stands for; 0: not computed */
};

struct thick_totals {
	uint64_t remainders;
	uint64_t heads, former_heads; /* checksums of the head layers */
	uint64_t version;	      /* of the map in which those were last found changed */
};

struct svc_dev {
	uint64_t id;
	bool usable;
	uint64_t usable_since_ns, incarnation; /* of the opening that has been usable since then */
	uint64_t gone_ns; /* not usable since, as far as this leader knows; 0 = usable */
	uint64_t away_ns; /* in maintenance or rehearsed since, as this leader knows; or 0 */
	/* Copies on it come back no sooner; the delay grows with each accusation. */
	uint64_t readd_ns, accused_ns;
	uint32_t readd_ms;
	/* Of one round: copies that it has, of them new ones being filled, and copies of others
	 * that are built from its own. */
	uint32_t copies, filling, feeding;
	struct ledger_device ledger;
	bool reported;
	struct svc_label { /* rollback.c */
		uint64_t incarnation, seq, changed_seq;
		uint64_t witnessed_seq;	     /* known to an SDS, but not to this leader before */
		uint8_t refused_process[16]; /* has shown an older image of the disk */
		bool acceptable;	     /* that image can be opened */
		bool diverged;		     /* it was opened in a copy of the cluster */
	} label;
	struct svc_closed { /* rollback.c: the last closed disk that was approved */
		uint8_t process[16];
		uint64_t incarnation;
	} closed;
	struct svc_image { /* rollback.c: the first closed label that this leader has admitted */
		uint64_t incarnation, seq;
		uint8_t nonce[16];
		bool reverted; /* an SDS has witnessed a newer one */
	} image;
	uint64_t differing_incarnation, differing_number; /* ctl_lost.c: the last range named */
	struct svc_identity { /* device_identity.c: as reported for that incarnation */
		uint64_t incarnation;
		char model[64], serial[64];
	} identity;
	Pb__DeviceStats stats;		     /* scalars only */
	Pb__CacheStats ssd_cache, ram_cache; /* media_reports.c: @stats points here */
	uint64_t media_ns;		     /* its next proposal waits until then */
	uint64_t cache_located;		     /* the incarnation that confirmed its SSD's path */
	bool disk_deleted, ssd_deleted, ssd_errors; /* media_health.c: the event was raised */
	struct use_list uses;			    /* node_use.c */
	uint64_t summed_in;			    /* the pool whose sums include them; 0 = none */
	uint32_t *damaged; /* groups with blocks there that are known not to be good */
	size_t damaged_count;
	uint32_t
		*worn; /* groups whose copy there has blocks that can neither be read nor written */
	uint64_t *worn_pools; /* the pool or migration table of each; NULL if the SDS names none */
	size_t worn_count;
	uint64_t worn_ns; /* no copy leaves for that before */
	uint64_t full_ns; /* it had no room for what returned to it: not tried before; 0 = it had */
	/* ctl_groups.c: groups that name it, by the state of its copy; and whether one of them has
	 * a copy that is not up to date there, or more than two that are. */
	uint32_t groups[ASH_REPLICA_IN_SYNC + 1];
	bool unsettled;
	bool counts; /* what it holds is in use: it serves, or nobody of its pool does */
	/* While it is being removed, or others stand in for it: groups that named it at first, as
	 * far as this leader knows, and what it held. */
	uint32_t had_groups;
	uint64_t had_bytes;
};

/* What the extents of its replicas take. */
static inline uint64_t svc_mirrored_bytes(const Pb__DeviceStats *stats)
{
	return stats->used > stats->shard_bytes ? stats->used - stats->shard_bytes : 0;
}

enum { SVC_REBUILD, SVC_REBALANCE, SVC_WORKS };

/* Where a pool's copies belong: first placement while it never had a volume, then rebuilding. */
struct svc_pool {
	uint64_t id;
	uint64_t devices_hash, calm_ns, placed_ns;
	bool dirty, flying, planned;
	bool places_wanted;	      /* by the first volume */
	bool last_plan;		      /* there was nothing to move in it */
	bool evening;		      /* copies have begun to move, and it was told */
	struct mdm_place_row *target; /* valid if planned; for devices_hash */
	uint64_t planned_ns, roles_ns, balance_ns;
	uint64_t surveyed_ns; /* when work[SVC_REBALANCE].left was last counted in full */
	uint32_t pgs;
	int level;	     /* of the fill warning */
	uint64_t level_ns;   /* when the pool was last near that level */
	uint64_t refused_ns; /* when applications were last refused room; 0 = never */
	bool full_told;
	uint64_t latency_event_ns; /* latency_reports.c: its next event waits until then */
	/* saturation.c: the pool's I/O totals when the current period began */
	struct svc_pool_load {
		uint64_t elapsed_us, busy_us, app_us, ops, latency_us;
	} load;
	uint64_t load_due_ns, saturation_event_ns;
	bool saturation_told;
	/* Groups for which some device had no room lately: bytes of a copy, by number + 1. */
	struct ash_htab sizes, size_deadlines;
	uint64_t sizes_ns; /* the latest of those deadlines */
	uint64_t stuck_ns; /* since when there is no place for some copies; 0 = there is */
	bool stuck_told;
	uint32_t stuck;	    /* groups with one copy and no device that can take another */
	uint32_t no_extra;  /* groups with two, and no device for the extra one of maintenance */
	uint32_t waits;	    /* groups with one copy whose other one may still return */
	uint32_t resting;   /* groups with one copy until a maintenance is over */
	uint32_t roles_off; /* groups with the right copies and the wrong primary */
	/* ctl_groups.c: replicas with data on the devices that are up. */
	uint64_t copies_there;
	struct table_usage usage;
	struct device_totals totals;
	struct thick_totals thick;
	struct svc_work work[SVC_WORKS];
	bool was_degraded; /* the end of the rebuild is still to be reported */
	struct ledger_pool ledger;
	struct ash_htab extents, overlay_entries; /* node_use.c: by node; the number is the value */
	uint64_t leave_version; /* ctl_leave.c: of the map for which @leave_blocked holds */
	bool leave_blocked;
	uint32_t auto_pgs;    /* ctl_regroup.c: the count that its devices call for; 0 = none */
	uint64_t auto_pgs_ns; /* when it grows to that */
	uint64_t moved_ns;    /* of a migration table: when a replica was last on the move */
	uint64_t active_ns;   /* the same, or now if all have arrived */
	uint64_t hold_ns;     /* no rebalance begins before, so that a migration into it can end */
};

/**
 * struct svc_call - a request that is answered later.
 * @poll: called on each tick until answered, with @wait_sds on each heartbeat, too; NULL = waits
 * for a proposal only.
 * @give_up: called when @deadline_ns has passed.
 */
struct svc_call {
	struct ash_list node;
	struct mdm_service *svc;
	struct mdm_session *session; /* NULL: gone */
	uint64_t id, deadline_ns;
	uint64_t asked_ns; /* when an administrator's request came */
	bool answered;
	bool made;	 /* what was asked for is done, and the call waits for what comes of it */
	bool replayed;	 /* by an earlier attempt with the same idempotency key */
	unsigned flying; /* proposals that will still call back */
	void (*poll)(struct svc_call *call);
	void (*give_up)(struct svc_call *call);
	Pb__Command *cmd;   /* owned; may be NULL */
	Pb__Command *terms; /* owned; may be NULL. Has only preconditions, parts and step. */
	uint64_t volume, epoch, fence;
	uint64_t opens_mapping; /* its id; 0 unless the call opens or renews */
	uint64_t open_number;	/* mdm_service.opens with this one */
	uint64_t idle_pool;	/* that is being emptied for a removal */
	bool read_only, renews;
	bool lacked_guid;   /* an enrolment that has its GUID from the token */
	uint64_t *wait_sds; /* owned */
	size_t wait_count, waited;
	Pb__SdsRegister *reg;	/* owned */
	bool dissents;		/* @reg knew a map that the leader lacked when it came */
	Pb__PgAnswer **answers; /* owned */
	size_t answers_count;
	enum ash_cause note_cause; /* for svc_admin_answer() */
	uint64_t result_id;
	uint8_t result_uuid[16];
	struct mdm_principal principal;
};

/* push.c: sessions that wait for a map, the most urgent first. */
enum { SVC_PUSH_SDS, SVC_PUSH_SDC, SVC_PUSH_SDS_WHOLE, SVC_PUSH_SDC_WHOLE, SVC_PUSH_QUEUES };

struct svc_push_queue {
	struct ash_list sessions;
	uint64_t since_ns; /* it was last served, or began to wait */
};

struct mdm_service {
	struct mdm_port *port;
	struct mdm_state *st;
	uint64_t own_id;
	bool tie_breaker, leader, closing;
	bool outdated; /* data servers know more: see svc_sds.c */
	char leader_address[128];
	struct mdm_recovery *recovery;	     /* not NULL: it only listens to data servers */
	struct mdm_restoration *restoration; /* not NULL: the state is an imported backup */
	struct ash_list sessions, proposals, calls;
	uint32_t flying; /* proposals */
	uint64_t opens;	 /* proposed so far, with renewals */
	struct proposer proposer[PROPOSERS];
	struct ash_timer push_timer, tick_timer;
	struct svc_push_queue push_queue[SVC_PUSH_QUEUES];
	uint64_t whole_ns;	       /* when a whole map was last pushed */
	struct mdm_map_packer *packer; /* state/packed_map.h */
	uint64_t maps_ns; /* that registrations have spent on maps since the last pushes */
	struct ash_htab sdss, devs, pools;
	struct mdm_iostat iostat;
	struct svc_clock clock;
	struct svc_access *access;
	struct svc_outage *outage; /* control/outage.c */
	bool taking_room;	   /* an administrator's command that needs room is under way */
	const struct controller *const *controllers;
	struct ash_htab controller_states; /* by the address of the controller */
};

/* ---------------------------------------------------------------- leader.c, records.c */

static inline uint64_t svc_now(struct mdm_service *svc)
{
	return svc->port->now_ns(svc->port);
}

static inline struct ash_real_time svc_real_now(struct mdm_service *svc)
{
	return ash_running_to_real(&svc->port->clock, svc_now(svc));
}
/* Leads, and may: the tie-breaker serves nobody, nor does who is outdated. */
static inline bool svc_serves(const struct mdm_service *svc)
{
	return svc->leader && !svc->tie_breaker && !svc->outdated;
}
/*
 * For the callbacks of the tick and the pushes, which may each take a tenth of a second. If this
 * turn is already long, sets @timer again so that Raft runs first. Return: it has done so.
 */
bool svc_timer_yields(struct mdm_service *svc, struct ash_timer *timer);
void svc_trace(struct mdm_service *svc, int level, const char *fmt, ...)
	__attribute__((format(printf, 3, 4)));

/* Stamps and proposes. @done may be NULL. It runs once, with -ECANCELED when the service ends
 * first. */
void svc_propose(struct mdm_service *svc, Pb__Command *cmd, svc_done done, void *arg);
/* Whether a proposal in flight takes @dev out of service at once; with NULL, any device. */
bool svc_absence_in_flight(const struct mdm_service *svc, const Pb__Device *dev);
void svc_cancel_proposals(struct mdm_service *svc);
struct ash_error svc_not_leader(const struct mdm_service *svc);
/* It leads, and the system is elsewhere: from now on it says so to everybody. */
void svc_outdated(struct mdm_service *svc, const char *why);
/* Whether the admission of an open of @device has been proposed, and is undecided. */
bool svc_admission_in_flight(const struct mdm_service *svc, uint64_t device);
/* Its process is connected, not as @except, and was heard just now. */
bool svc_sds_lives(struct mdm_service *svc, const Pb__Sds *sds, const struct mdm_session *except);
/* What to tell whoever asked, after @done. */
struct ash_error svc_outcome(struct mdm_service *svc, int result, const struct mdm_result *res);

void svc_backoff_more(struct mdm_service *svc, struct svc_backoff *b);

struct svc_sds *svc_sds(struct mdm_service *svc, uint64_t id); /* made if missing */
/* It missed more than one heartbeat, and may be dead though nobody has said so yet: no copy is
 * given up in trust of the one that it has. */
bool svc_is_silent(struct mdm_service *svc, uint64_t id);
/* A process that was replaced while it was paused or partitioned may still have a session. */
bool svc_is_process_of(const struct mdm_session *s, const Pb__Sds *sds);
/* It is not silent, and was alive after @ns. */
bool svc_heard_since(struct mdm_service *svc, uint64_t id, uint64_t ns);
/* Records a sign of life. */
void svc_heard(struct mdm_service *svc, struct svc_sds *known);
/* Asks the SDSs of @domain for a heartbeat now. */
void svc_request_heartbeats(struct mdm_service *svc, uint64_t domain);
struct svc_dev *svc_dev(struct mdm_service *svc, uint64_t id);
struct svc_pool *svc_pool(struct mdm_service *svc, uint64_t id);
/* Gives @p->target room for @pgs rows, whose contents are undefined afterwards. */
void svc_pool_size_plan(struct svc_pool *p, uint32_t pgs);

void svc_forget_records(struct mdm_service *svc);

#endif
