/* SPDX-License-Identifier: MIT */
/*
 * Inside of the service; shared by service.c, svc_*.c (requests) and ctl_*.c (controllers).
 *
 * Nothing here decides what the map becomes: controllers and requests only propose commands, and
 * every command is judged when it is applied. What is kept here (who was heard when, use of
 * devices, delays) belongs to this process and starts afresh with each leadership.
 */
#ifndef ASHLAR_MDM_CORE_SERVICE_INT_H
#define ASHLAR_MDM_CORE_SERVICE_INT_H

#include "common/base/htab.h"
#include "common/base/list.h"
#include "common/base/log.h"
#include "mdm/core/leader/iostat.h"
#include "mdm/core/leader/slow_sds.h"
#include "mdm/core/placement/placement.h"
#include "mdm/core/state/state.h"

#define SVC_MS 1000000ull
#define SVC_TICK_MS 50
#define SVC_PROPOSALS_MAX 4096 /* in flight, whoever asked for them */
#define SVC_ADMIN_MS 10000     /* an administrator's request is answered by then */
#define SVC_OPEN_MS 1000       /* an open is answered by then, also if an SDS lags */
/* A whole map of a large pool takes a tenth of a second, and the other MDMs hear nothing meanwhile:
 * after so long the rest waits until the log had its turn. */
#define SVC_MAPS_MS 20
#define SVC_BACKOFF_MS 500
#define SVC_BACKOFF_MAX_MS 5000

enum svc_role { SVC_NOBODY = 0, SVC_SDS, SVC_SDC, SVC_CLI };

#define SVC_NUMBER_MS 1000 /* between versions that change nothing for an SDC but their number */

struct mdm_session {
	struct ash_list node;
	struct mdm_service *svc; /* NULL: the service is gone */
	void *shell;
	enum svc_role role; /* SVC_NOBODY before HELLO */
	uint8_t uuid[16], process[16];
	char name[64];
	uint64_t features;     /* that the process supports */
	uint64_t sds, sdc;     /* once registered */
	bool follows;	       /* gets the map pushed */
	uint64_t sent_version; /* of the map that it has or will have */
	uint64_t whole_ns;     /* when a whole map was pushed to it */
	uint64_t told_ns;      /* when any was */
	uint64_t sent_place;   /* place_version of that */
	uint64_t seen_version; /* SDC: there is nothing for it up to this one, */
	bool number_due;       /* but a new place_version */
	Pb__PathReport *paths; /* the latest, or NULL */
	uint64_t paths_ns;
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
	unsigned stalls; /* of ours that were forgiven since it was heard */
	uint32_t worst_turn_ms;
	struct slow_sds slow;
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
	uint64_t torn_ns;     /* since when there are such peers */
	uint64_t told_ns; /* it first named those that it does not hear; 0 = not since it came */
	/* Clients that reach it, and those that did before. */
	uint64_t counted_ns; /* 0 = not since there are such peers */
	bool told;	     /* or there was enough time to count them */
	bool settled;	     /* it has been there for long enough to have some */
	uint32_t clients, clients_lost;
	struct svc_doubt yields; /* nobody can say, and more clients reach one of the others */
	/* svc_sds.c: another process that says to be this SDS, and since when */
	uint8_t twin[16];
	uint64_t twin_ns;
	char address_before[256]; /* of the registration that is under way */
	/* ctl_maintain.c: its groups on the way into maintenance, or back from it */
	struct svc_work upkeep;
	bool comes_back;
};

struct svc_dev {
	uint64_t id;
	bool usable;
	uint64_t usable_since_ns, incarnation; /* of the opening that has been usable since then */
	uint64_t gone_ns; /* not usable since, as far as this leader knows; 0 = usable */
	uint64_t away_ns; /* in maintenance since, as far as this leader knows; 0 = it is not */
	/* Copies on it come back no sooner; the delay grows with each accusation. */
	uint64_t readd_ns, accused_ns;
	uint32_t readd_ms;
	/* Of one round: copies that it has, of them new ones being filled, and copies of others
	 * that are built from its own. */
	uint32_t copies, filling, feeding;
	bool reported;
	struct svc_label { /* rollback.c */
		uint64_t incarnation, seq, changed_seq;
		uint8_t refused_process[16]; /* has shown an older image of the disk */
	} label;
	Pb__DeviceStats stats; /* scalars only */
	uint64_t *nodes, *extents;
	size_t node_count;
	uint32_t *damaged; /* groups with blocks there that are known not to be good */
	size_t damaged_count;
	uint32_t
		*worn; /* groups whose copy there has blocks that can neither be read nor written */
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
	uint32_t pgs;
	int level;	     /* of the fill warning */
	uint64_t refused_ns; /* when applications were last refused room; 0 = never */
	bool full_told;
	/* Groups for which some device had no room lately: bytes of a copy, by number + 1. */
	struct ash_htab sizes;
	uint64_t sizes_ns;
	uint64_t stuck_ns; /* since when there is no place for some copies; 0 = there is */
	bool stuck_told;
	uint32_t stuck;	    /* groups with one copy and no device that can take another */
	uint32_t no_extra;  /* groups with two, and no device for the extra one of maintenance */
	uint32_t waits;	    /* groups with one copy whose other one may still return */
	uint32_t resting;   /* groups with one copy until a maintenance is over */
	uint32_t roles_off; /* groups with the right copies and the wrong primary */
	/* ctl_groups.c: copies that servers have which are up, and how many there would be if no
	 * group lacked one. */
	uint64_t copies_there, copies_due;
	struct svc_work work[SVC_WORKS];
};

struct svc_backoff {
	uint64_t until_ns;
	uint32_t ms;
};

/* Somebody who was to join or go, and could not yet. */
#define SVC_MEMBER_TRIES 8
struct svc_member_try {
	uint64_t id;
	struct svc_backoff backoff;
	char why[ASH_ERROR_TEXT];
};

struct mdm_service {
	struct mdm_port *port;
	struct mdm_state *st;
	uint64_t own_id;
	bool tie_breaker, leader, closing;
	bool outdated; /* data servers know more: see svc_sds.c */
	char leader_address[128];
	struct mdm_recovery *recovery; /* not NULL: it only listens to data servers */
	struct ash_list sessions, proposals, calls;
	uint32_t flying; /* proposals */
	struct ash_timer push_timer, tick_timer;
	uint64_t maps_ns; /* that registrations have spent on maps since the last pushes */
	struct ash_htab sdss, devs, pools;
	struct mdm_iostat iostat;
	uint64_t last_tick_ns, repaired_version, repair_ns, watch_ns, transfer_ns, placed_version;
	uint32_t transfer_ms;
	bool repairing, removing, maintaining;
	bool taking_room; /* an administrator's command that needs room is under way */
	uint64_t left_version, maintained_version; /* at which ctl_leave and ctl_maintain looked */
	uint64_t linked_ns;			   /* when links_look() was there */
	uint64_t groups_version;		   /* of what is counted in devs */
	struct svc_backoff repair_backoff, place_backoff, remove_backoff, maintain_backoff;
	struct ash_htab health; /* of devices, health.c */
	uint64_t health_ns;
	uint64_t label_seqs_ns; /* rollback.c: next replication */
	bool health_flying;	/* a device is being failed out */
	struct svc_member_try member_try[SVC_MEMBER_TRIES];
	uint64_t member_flying;		     /* who is about to take a step */
	uint64_t members_version, listed_ns; /* of the list of members, and since when we know it */
};

/* ---------------------------------------------------------------- service.c */

static inline uint64_t svc_now(struct mdm_service *svc)
{
	return svc->port->now_ns(svc->port);
}
/* Leads, and may: the tie-breaker serves nobody, nor does who is outdated. */
static inline bool svc_serves(const struct mdm_service *svc)
{
	return svc->leader && !svc->tie_breaker && !svc->outdated;
}
void svc_trace(struct mdm_service *svc, int level, const char *fmt, ...)
	__attribute__((format(printf, 3, 4)));

typedef void (*svc_done)(struct mdm_service *svc, void *arg, int result,
			 const struct mdm_result *res);
/* Stamps and proposes. @done runs once, with -ECANCELED when the service ends first. */
void svc_propose(struct mdm_service *svc, Pb__Command *cmd, svc_done done, void *arg);
struct ash_error svc_not_leader(const struct mdm_service *svc);
/* It leads, and the system is elsewhere: from now on it says so to everybody. */
void svc_outdated(struct mdm_service *svc, const char *why);
/* What to tell whoever asked, after @done. */
struct ash_error svc_outcome(struct mdm_service *svc, int result, const struct mdm_result *res);

void svc_backoff_more(struct mdm_service *svc, struct svc_backoff *b);
void svc_backoff_clear(struct svc_backoff *b);

struct svc_sds *svc_sds(struct mdm_service *svc, uint64_t id); /* made if missing */
/* It missed more than one heartbeat, and may be dead though nobody has said so yet: no copy is
 * given up in trust of the one that it has. */
bool svc_is_silent(struct mdm_service *svc, uint64_t id);
/* It is not silent, and was alive after @ns. */
bool svc_heard_since(struct mdm_service *svc, uint64_t id, uint64_t ns);
struct svc_dev *svc_dev(struct mdm_service *svc, uint64_t id);
struct svc_pool *svc_pool(struct mdm_service *svc, uint64_t id);

/* A push with the next turn. */
void svc_push_soon(struct mdm_service *svc);
/* Starts pushing to the session: it has @version. */
void svc_follow(struct mdm_session *s, uint64_t version);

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
	unsigned flying; /* proposals that will still call back */
	void (*poll)(struct svc_call *call);
	void (*give_up)(struct svc_call *call);
	Pb__Command *cmd; /* owned; may be NULL */
	uint64_t volume, epoch, fence;
	bool read_only;
	uint64_t *wait_sds; /* owned */
	size_t wait_count, waited;
	Pb__SdsRegister *reg;	/* owned */
	Pb__PgAnswer **answers; /* owned */
	size_t answers_count;
	uint64_t result_id;
	uint8_t result_uuid[16];
};
struct svc_call *svc_call_new(struct mdm_session *s, uint64_t id);
/* Proposes in the name of the call, which @done may answer. */
void svc_call_propose(struct svc_call *call, Pb__Command *cmd, svc_done done);
/* First thing in a done function: false if the call was answered meanwhile. */
bool svc_call_back(struct svc_call *call);
/* The same, with the outcome: true if the command was carried out and the call still waits for its
 * answer. Else it has one: the refusal, or what it was told before. */
bool svc_call_passed(struct svc_call *call, int result, const struct mdm_result *res);
/* A done function for commands with nothing to tell but the outcome. */
void svc_call_done(struct mdm_service *svc, void *arg, int result, const struct mdm_result *res);
void svc_call_reply(struct svc_call *call, Pb__Reply *reply);
/* For calls whose command a majority of the MDMs has to take. */
void svc_give_up(struct svc_call *call);
void svc_call_error(struct svc_call *call, const struct ash_error *err);
void svc_calls_poll(struct mdm_service *svc, uint64_t now);
/* A data server has said what it knows. Only those who wait for that look at once: in a large
 * system that happens thousands of times a second. */
void svc_calls_hear(struct mdm_service *svc);

void svc_reply(struct mdm_session *s, uint64_t id, Pb__Reply *reply);
void svc_reply_error(struct mdm_session *s, uint64_t id, const struct ash_error *err);
void svc_reply_ok(struct mdm_session *s, uint64_t id);

/* ---------------------------------------------------------------- requests */

void svc_hello(struct mdm_session *s, uint64_t id, const Pb__Hello *r);
void svc_sds_register(struct mdm_session *s, uint64_t id, const Pb__SdsRegister *r);
void svc_heartbeat(struct mdm_session *s, uint64_t id, const Pb__Heartbeat *r);
void svc_pg_report(struct mdm_session *s, uint64_t id, const Pb__PgReport *r);
void svc_confirm(struct mdm_session *s, uint64_t id, const Pb__Confirm *r);
void svc_device_check(struct mdm_session *s, uint64_t id, const Pb__FoundDevice *found);
void svc_device_opened(struct mdm_session *s, uint64_t id, const Pb__DeviceOpened *r);
void svc_device_failed(struct mdm_session *s, uint64_t id, const Pb__DeviceFailed *r);
void svc_sdc_register(struct mdm_session *s, uint64_t id, const Pb__SdcRegister *r);
void svc_open_volume(struct mdm_session *s, uint64_t id, const Pb__OpenVolume *r);
void svc_network_test(struct mdm_session *s, uint64_t id, const Pb__NetworkTest *r);
void svc_network_result(struct mdm_session *s, uint64_t id, const Pb__NetworkResult *r);
void svc_get_map(struct mdm_session *s, uint64_t id, const Pb__GetMap *r);
void svc_path_report(struct mdm_session *s, uint64_t id, const Pb__PathReport *r);
/* Add to @q: a page of path reports; the health reasons that follow from all of them. */
void svc_paths_list(struct mdm_service *svc, uint64_t after, Pb__QueryReply *q);
void svc_paths_health(struct mdm_service *svc, Pb__QueryReply *q);
void svc_admin(struct mdm_session *s, uint64_t id, const Pb__Admin *r);
void svc_query(struct mdm_session *s, uint64_t id, const Pb__Query *r);
void svc_mdm_change(struct mdm_session *s, uint64_t id, const Pb__MdmChange *r);
void svc_mdm_address(struct mdm_session *s, uint64_t id, const Pb__MdmMember *asked, bool remove);
/* Lends @hello the extra addresses of the leader that it names. */
void svc_hello_addresses(const struct mdm_service *svc, Pb__HelloReply *hello);
void svc_upgrade(struct mdm_session *s, uint64_t id, const Pb__Upgrade *r);
/* Refuses every request of a process that lacks an enabled feature which its role requires. */
struct ash_error svc_admit(const struct mdm_session *s, const Pb__Request *req);
/* Names to ids, in a command that is the caller's. */
struct ash_error svc_resolve(struct mdm_service *svc, const Pb__Admin *r, Pb__Command *cmd);

/* svc_recover.c, while svc->recovery is there: any request but HELLO; and each tick. */
void recovery_request(struct mdm_session *s, const Pb__Request *req);
void recovery_look(struct mdm_service *svc, uint64_t now);

/* ---------------------------------------------------------------- controllers */

void ctl_start(struct mdm_service *svc); /* a new leader starts afresh */
void ctl_detect(struct mdm_service *svc, uint64_t now);
void ctl_place(struct mdm_service *svc, uint64_t now);
/* The pool's groups are where they belong, and no device is on its way. */
bool ctl_place_settled(struct mdm_service *svc, uint64_t pool);
void ctl_repair(struct mdm_service *svc, uint64_t now);
/* Copies on the device were dropped by an accusation: it waits before it is built again. */
void ctl_accused(struct mdm_service *svc, uint64_t device);
void ctl_watch(struct mdm_service *svc, uint64_t now);

/* ctl_links.c: servers that do not hear each other, though the MDM hears both */
/* It registers: what was said before is void. */
void links_forget(struct svc_sds *known);
void links_take(struct mdm_service *svc, struct svc_sds *known, const Pb__Heartbeat *r);
void links_look(struct mdm_service *svc, uint64_t now);
void links_refresh(struct mdm_service *svc); /* the same, unless that was just now */
/* The first says that the second does not answer: is it the first that nobody reaches? As of the
 * last look. */
bool links_blame(struct mdm_service *svc, uint64_t accuser, uint64_t accused);
/* Since when the device's server is cut off from the others; 0 = it is not. */
uint64_t links_cut_ns(const struct mdm_service *svc, uint64_t device);
/* The servers of two devices do not hear each other, and more clients reach that of @other. */
bool links_yields(struct mdm_service *svc, uint64_t device, uint64_t other);
/* The device's server is up and has told whom it hears, since it registered with this leader. */
bool links_known(const struct mdm_service *svc, uint64_t device);
/* For how long the server of @to has not heard that of @device though both were there, in ms; 0 =
 * it does, as far as is known. What is built goes from the primary's server to the other one, so
 * its word alone says whether that is possible. */
uint32_t links_silent_ms(struct mdm_service *svc, uint64_t to, uint64_t device);
/* One of the two does not hear the other: they cannot keep copies equal, whichever leads. */
bool links_apart(struct mdm_service *svc, uint64_t device, uint64_t other);
/* Is the server to count its clients? Some peer that is alive does not hear it, or the other way
 * round. Else what it said before is void. */
bool links_ask_clients(struct mdm_service *svc, uint64_t sds);

/* An event about the pool, whose name begins the message. */
void ctl_pool_event(struct mdm_service *svc, const Pb__Pool *pool, Pb__Severity severity,
		    const char *code, const char *fmt, ...) __attribute__((format(printf, 5, 6)));
void ctl_hand_on(struct mdm_service *svc, uint64_t now); /* a tie-breaker that leads */

void worn_told(struct mdm_service *svc); /* ctl_worn.c: by a heartbeat */

/* health.c: sick disks */
void health_watch(struct mdm_service *svc, uint64_t now);
void health_forget(struct mdm_service *svc);
/* The copy of the group there has blocks that are known not to be good. */
bool health_is_damaged(const struct mdm_service *svc, uint64_t device, uint32_t pg);
/* What the copies of a device, a server or a fault set leave behind when they go at once: groups
 * whose other copies are on servers that may be dead, and groups whose other copies have damaged
 * blocks; @pool is the first with such. */
struct health_others {
	uint32_t silent, damaged;
	uint32_t named; /* of the damaged: by their servers, which name some only when there are
			   many */
	const Pb__Pool *pool; /* of the first that is damaged */
};
/* @since_ns: whoever was not heard after that may be dead, too. */
void health_look_at_others(struct mdm_service *svc, int kind, uint64_t id, uint64_t since_ns,
			   struct health_others *ret);
/* Adds a reason for each slow SDS. */
void health_tell_slow_servers(struct mdm_service *svc, Pb__QueryReply *q);
const Pb__Budget *health_budget(const Pb__Pool *pool);
/* What is wrong with the device, after its name; false: nothing. */
bool health_text(const struct mdm_service *svc, const Pb__Device *dev, char *text, size_t room);

/* ctl_members.c */
void ctl_members(struct mdm_service *svc, uint64_t now);
/* How many still have to join the cluster, or to go. */
uint32_t ctl_members_left(struct mdm_service *svc);
/* Why that one could not take its next step; "" = nothing is known against it. */
const char *ctl_members_why(const struct mdm_service *svc, uint64_t id);

/* ctl_room.c: room for copies, and for applications */
/* A copy could not be built for want of room; already applied. */
void room_refused(struct mdm_service *svc, const Pb__PgChange *c);
void room_watch(struct mdm_service *svc, const Pb__Pool *pool);
/* May the command promise a thick volume so much? OK also for other commands. */
struct ash_error room_check_volume(struct mdm_service *svc, const Pb__Command *cmd);
/* May the command raise a pool's spare so far? */
struct ash_error room_check_spare(struct mdm_service *svc, const Pb__Command *cmd);
/* All servers that are up have told this leader what they hold. */
bool room_known(const struct mdm_service *svc);
/* Adds what volumes have allocated to the numbers that @by_node has for their nodes (uint64_t,
 * bytes): their extents on the devices of the pool, two of which make one chunk. @pool 0 = all. */
void room_allocated(struct mdm_service *svc, uint64_t pool, const struct ash_htab *by_node);
/* What a pool holds and what thick volumes were promised of it, in bytes of one copy. @ret_known:
 * some device has told how much that is. */
uint64_t room_taken(struct mdm_service *svc, const Pb__Pool *pool, bool *ret_known);
/* Groups that take no new data, because a device with a copy of theirs has only left what is kept.
 */
uint32_t room_closed_groups(const struct mdm_service *svc, const Pb__Pool *pool);

/* ctl_groups.c. Counts what svc_dev has of the groups, if the map has changed since. */
void groups_count(struct mdm_service *svc);
/* Groups that name the device, whatever its copy is like; none of a pool that never had a volume.
 */
uint32_t groups_naming(struct mdm_service *svc, uint64_t device);
/*
 * How much each byte that a device last reported says of the use of its pool. One that is away: 0,
 * because its copies are made anew elsewhere; the others stand for those that are not yet: above 1.
 * Exactly 1 while no group lacks a copy.
 */
double groups_weight(struct mdm_service *svc, const Pb__Device *dev);
/* All devices that hold something of the pool have said how full they are, since this MDM leads. */
bool groups_told(struct mdm_service *svc, const Pb__Pool *pool);
/* As mdm_capacity_without, and without devices that are away and whose copies are all made anew
 * elsewhere: what was used there is used on the others now. */
void groups_capacity(struct mdm_service *svc, const Pb__Pool *pool, uint32_t spare_pct, int kind,
		     uint64_t id, struct mdm_capacity *ret_cap);

/* ctl_leave.c */
void ctl_leave(struct mdm_service *svc, uint64_t now);
/* It is being removed, and empty; but something else was lost since that began, and now thick
 * volumes were promised more than the rest can hold. */
bool leave_held_up(struct mdm_service *svc, const Pb__Device *dev);
void leave_tell(struct mdm_service *svc, Pb__QueryReply *q);
/* Does what the pools hold fit into the rest? */
struct ash_error leave_check_room(struct mdm_service *svc, int kind, uint64_t id);

struct ash_error maintain_check_room(struct mdm_service *svc, const Pb__CmdMaintain *c);

/* ctl_maintain.c */
void ctl_maintain(struct mdm_service *svc, uint64_t now);
/* The device is away, and its groups are to have two copies meanwhile. */
bool maintain_protects(const struct mdm_state *st, uint64_t device);
void maintain_tell(struct mdm_service *svc, Pb__QueryReply *q);
/* Copies that have not left yet, or are not up to date again. */
uint32_t maintain_left(struct mdm_service *svc, int kind, uint64_t id);

/* ctl_progress.c. @left: groups that still lack a copy, or have one that is to move. */
void progress_look(struct mdm_service *svc, struct svc_work *w, uint32_t left);
void progress_moved(struct mdm_service *svc, struct svc_work *w, uint64_t bytes);
uint64_t progress_rate(const struct svc_work *w); /* bytes per second, over the last ten */
/* By the bytes where there are any, else by the groups; 0 = not known yet. */
uint64_t progress_seconds(struct mdm_service *svc, const struct svc_work *w, uint64_t bytes_left);
void progress_tell(struct mdm_service *svc, const Pb__Pool *pool, Pb__QueryReply *q);

/* Net bytes in use in a pool by the devices' reports: half of what is allocated. */
uint64_t ctl_pool_used(struct mdm_service *svc, uint64_t pool, bool *ret_known);

#endif
