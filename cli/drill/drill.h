/* SPDX-License-Identifier: MIT */
/*
 * `ashlar drill`: breaks something under verified load, mends it, and tells what that did.
 *
 * The MDM runs the drill. plan.c finds the targets, means.c has the commands that stop and start,
 * act.c runs them on the cues that cues.c obeys, and run.c has the verified load. watch.c samples
 * the status, facts.c has the figures of the load, and report.c and chart.c present them.
 * stand_in.c replaces an MDM that gives no cues.
 */
#ifndef ASHLAR_CLI_DRILL_DRILL_H
#define ASHLAR_CLI_DRILL_DRILL_H

#include "cli/bench/bench.h"
#include "cli/objects/policy.h"
#include "common/base/conf.h"
#include "common/base/plural.h"
#include "common/map/drills/course.h"

enum drill_kind {
	DRILL_SDS,
	DRILL_STUCK,
	DRILL_FAULT_SET,
	DRILL_DEVICE,
	DRILL_MDM,
	DRILL_NETWORK,
	DRILL_SITE,
	DRILL_KINDS
};
#define DRILL_KIND_NAMES "sds|sds-stuck|fault-set|device|mdm|network|site" /* in that order */

struct drill_kind_info {
	const char *name;
	const char *noun;  /* what --name names */
	const char *title; /* of a report, before the name and after it */
	const char *fate;
	const char *means; /* its commands are <means>-stop and <means>-start */
};
extern const struct drill_kind_info drill_kinds[DRILL_KINDS];

/* ---------------------------------------------------------------- plan.c */

/* One server, device or MDM that the commands are run for. */
struct drill_target {
	uint64_t id;
	char name[64], sds[64]; /* sds: of a device */
	char address[300];	/* host:port, as an administrator gave it */
	char path[256];		/* of a device */
	uint32_t besides;	/* other devices of its server */
	bool is_mdm;
};

struct drill_plan {
	enum drill_kind kind;
	char name[64], pool[64], domain[64]; /* domain: of the pool */
	struct drill_target *target;
	size_t targets;
	uint32_t pgs;	   /* that lose a copy */
	uint32_t lost_pgs; /* that lose all copies in sync: nobody could serve them */
	bool healable;	   /* every pool that is hit can be rebuilt without the target */
	bool narrows;	   /* it is not, only because sealed chunks would need a narrower code */
	uint32_t grace_s;  /* until lost copies are made anew elsewhere; 0: at once */
	bool leads;	   /* of an MDM: another one has to take over */
	bool shards;	   /* the target may hold shards of sealed data */
	bool loses_chunks; /* more of one chunk than that can lose */
	bool silenced;	   /* by a built-in fault */
	bool rehearsed;	   /* its loss is only rehearsed */
	bool other_pools;  /* the target has devices outside the pool */
	/* settings of the pool */
	uint64_t pool_id;
	uint32_t pool_grace_ms;
	Pb__Policy rebuild, rebalance;
};

/**
 * drill_plan_make() - @name: of the fault set, server, ...; "" with DRILL_MDM: the one that leads,
 * @leader (its address). "" with DRILL_SDS: the first one with a device in @pool.
 * @pool: where the load shall run; NULL: the pool that loses most copies.
 * @domain: that the fault set and the pool are in; "": they have no namesakes elsewhere.
 */
struct ash_error drill_plan_make(const Pb__Map *map, enum drill_kind kind, const char *name,
				 const char *pool, const char *domain, const char *leader,
				 struct drill_plan *ret_plan);
void drill_plan_done(struct drill_plan *plan);
/* Fails if the volume of the load would take the space that applications need. */
struct ash_error drill_plan_check_load(const struct drill_plan *plan, const Pb__QueryReply *status,
				       uint64_t load_bytes);
/* What speaks against it: a code and the first reason. @status and @mdms: answers to those queries.
 */
struct ash_error drill_plan_check(const struct drill_plan *plan, const Pb__Map *map,
				  const Pb__QueryReply *status, const Pb__QueryReply *mdms);
bool drill_plan_hits(const struct drill_plan *p, const Pb__Device *d);

/*
 * No drill had begun before the one whose client is called @own ("": before one that has none yet).
 * Of two that are started at one moment the second finds the first: clients stand in their order.
 */
struct ash_error drill_plan_alone(const Pb__Map *map, const char *own);

/* ---------------------------------------------------------------- means.c */

struct drill_means {
	struct ash_conf conf;
	char path[300]; /* of the file; "" = none */
};
/* --commands, else $ASHLAR_DRILL_COMMANDS, else /etc/ashlar/drill.conf if it is there; with
 * --stop-command and --start-command over it. */
struct ash_error drill_means_load(const struct cli_args *a, struct drill_means *ret_means);
void drill_means_done(struct drill_means *m);
/* Why nothing of the kind can be broken; "" = it can. */
void drill_means_lack(const struct drill_means *m, enum drill_kind kind, char *buf, size_t room);
/* The commands for devices reach those of the server: the file may say which (device-sds). */
bool drill_means_reach(const struct drill_means *m, const char *sds);
/* One command per target, of @what "stop" or "start"; free() each and the list. */
struct ash_error drill_means_commands(const struct drill_means *m, const struct drill_plan *plan,
				      const char *what, char ***ret_commands);
void drill_commands_free(char **commands, size_t count);

/* ---------------------------------------------------------------- act.c */

/* Runs all at once, each in a shell and a process group of its own, and waits for them, 120 s at
 * most. The error names the first that failed. */
struct ash_error drill_act(char *const *commands, size_t count);
/*
 * A shell that runs @commands when this process ends without having called drill_guard_over(): so
 * that what is broken is mended whatever happens here. Return: a file descriptor, or -1 after a
 * message.
 */
int drill_guard(char *const *commands, size_t count);
void drill_guard_over(int guard);
/* A shell command that runs this program with @arguments against the same MDMs; free() it. */
char *drill_self_command(const struct cli_args *a, const char *arguments);

/* ---------------------------------------------------------------- watch.c */

enum drill_mark {
	MARK_FAULT,   /* the stop commands begin */
	MARK_NOTICED, /* copies were taken out, or another MDM leads */
	MARK_REBUILD, /* copies are being made anew elsewhere */
	MARK_REBUILT, /* everything has two copies again, without what is lost */
	MARK_RETURN,  /* the start commands have ended */
	MARK_RESYNC,  /* what came back is brought up to date */
	MARK_IN_SYNC, /* everything is as before */
	MARKS
};
#define DRILL_PHASES (1 + MARKS) /* the baseline, then one from each mark */
/* For people, and in JSON. */
extern const char *const drill_mark_text[MARKS], *const drill_mark_key[MARKS];
/* drill_mark_text[@mark], or what it means in a rehearsal. */
const char *drill_mark_words(bool rehearsal, enum drill_mark mark);

/* What an MDM said at a moment. */
struct drill_look {
	uint64_t at_ns;
	uint32_t degraded, failed, resyncs; /* placement groups */
	uint32_t away;			    /* those whose other copy is in maintenance */
	uint32_t building;
	bool lacks_shards, shards_unknown; /* of sealed chunks */
	bool maintaining;		   /* entering or leaving maintenance */
	bool answered;
	uint64_t copied; /* bytes sent to other copies since the first look */
};

/* The load under each candidate of a rehearsed tuning, while the MDM measures that candidate. */
struct drill_slices {
	struct ash_hist latency[ASH_DRILL_CANDIDATES]; /* written by the thread of the load */
	uint64_t ns[ASH_DRILL_CANDIDATES], since_ns;
	atomic_int current; /* the candidate plus 1; 0: none */
};

struct drill_record {
	struct drill_slices slices;
	struct ash_hist latency[DRILL_PHASES]; /* written by the thread of the load */
	_Atomic(uint64_t) mark[MARKS];	       /* ns as load_now_ns(); 0: did not happen */
	struct drill_look *look;
	size_t looks, room;
	uint32_t pgs;
	json_t *events;
};

struct drill_counter {
	uint64_t device, last;
};
struct drill_watch {
	const struct cli_args *a;
	struct drill_record *rec;
	char leader[128], first_leader[128];
	struct drill_counter *counter;
	size_t counters;
	uint64_t event;
	uint64_t copied;
};
/* Asks once; returns what came of it. */
const struct drill_look *drill_watch_look(struct drill_watch *w);
struct ash_error drill_watch_begin(struct drill_watch *w, const struct cli_args *a,
				   struct drill_record *rec);
/* The events since the beginning, into the record. */
void drill_watch_events(struct drill_watch *w);
void drill_watch_end(struct drill_watch *w);
/* The answer to a query, at most @ms; NULL and *ret_err. */
Pb__Reply *drill_query(const struct cli_args *a, const char *what, uint64_t after, uint32_t ms,
		       struct ash_error *ret_err);

/* ---------------------------------------------------------------- facts.c */

/* All that a report is made of. */
struct drill_story {
	const struct drill_plan *plan;
	const struct drill_record *rec;
	const struct load_series *series;
	const char *workload, *system;
	uint64_t unix_s;     /* of the beginning */
	uint64_t ios;	     /* reads and writes that ended well */
	uint64_t errors;     /* I/Os that failed */
	uint64_t wrong;	     /* sectors that held something else than what was written */
	uint64_t read_back;  /* bytes that were read again at the end */
	bool read_back_done; /* all of them could be read */
	bool interrupted;
	bool builtin;		      /* the MDM also judges the stalls of the load */
	const Pb__Drill *stored;      /* the MDM's record, or NULL */
	const Pb__Map *map;	      /* from after the drill, or NULL */
	uint32_t max_stall_ms;	      /* more is a failure */
	char trouble[ASH_ERROR_TEXT]; /* what else went wrong; "" = nothing */
};

struct drill_phase {
	const char *name; /* NULL: it did not occur */
	double seconds, iops, p99_ms;
	uint64_t copied_bytes;
};

#define DRILL_WHYS 8
struct drill_facts {
	struct drill_phase phase[DRILL_PHASES];
	double normal_iops, noise_percent; /* before the fault */
	double longest_ms, longest_at_s;   /* one I/O; after the fault */
	double silent_ms;		   /* no I/O ended at all */
	double dip_percent;		   /* of the worst second */
	double low_s;			   /* IOPS below LOW_PERCENT of normal, all in all */
	double exposed_s, unserved_s;	   /* some group had one copy, none */
	uint32_t exposed_pgs;		   /* at most */
	uint64_t copied_bytes;
	bool passed;
	char why[DRILL_WHYS][160]; /* not */
	size_t whys;
};
#define DRILL_LOW_PERCENT 80
void drill_facts_find(const struct drill_story *s, struct drill_facts *ret_facts);
/* Seconds between the fault and @ns. */
double drill_after_fault(const struct drill_story *s, uint64_t ns);

/* ---------------------------------------------------------------- phases.c */

/* For load.observe: counts an I/O in the phase of the drill_record in which it was submitted. */
void drill_phase_observe(void *record, uint64_t begun_ns, uint64_t latency_ns);
/* From @now_ns on, I/Os also count for @candidate, or for none if that is -1. */
void drill_slices_switch(struct drill_slices *s, int candidate, uint64_t now_ns);
void drill_phases_find(const struct drill_story *s, struct drill_phase ret[DRILL_PHASES]);
json_t *drill_phase_json(const struct drill_phase *p);

/* ---------------------------------------------------------------- report.c, chart.c */

void drill_title(const struct drill_plan *plan, char *buf, size_t room);
const char *drill_verdict(const struct drill_story *s, const struct drill_facts *f);
void drill_report_text(FILE *out, const struct drill_story *s, const struct drill_facts *f);
json_t *drill_report_json(const struct drill_story *s, const struct drill_facts *f);
void drill_chart(FILE *out, const struct drill_story *s, const struct drill_facts *f);
/* Makes @dir if need be. An error when no report could be put there: to be known beforehand. */
struct ash_error drill_report_folder(const char *dir);
/* report.txt, report.json and chart.svg in @dir. */
struct ash_error drill_report_save(const char *dir, const struct drill_story *s,
				   const struct drill_facts *f);

#endif
