/* SPDX-License-Identifier: MIT */
/*
 * What becomes of the running cluster if a device, SDS, fault set or site fails. The CLI, the
 * gateway and the MDM share this code, so they agree. It asks nobody and keeps no state.
 */
#ifndef ASHLAR_SIMULATE_PREDICT_H
#define ASHLAR_SIMULATE_PREDICT_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "common/base/err.h"
#include "proto/mgmt/admin.pb-c.h"
#include "proto/mgmt/predict.pb-c.h"
#include "simulate/simulate.h"

#define PREDICT_POLICIES_MAX 16
#define PREDICT_VOLUMES_MAX 1000
#define PREDICT_POLICY_TEXT SIMULATE_POLICY_TEXT

/**
 * struct predict_cluster - the MDM leader's replies to three queries.
 * @map: with its rows and the tables of migrations.
 * @rates: "io-rates"; NULL means no load.
 */
struct predict_cluster {
	const Pb__Map *map;
	const Pb__QueryReply *status, *rates;
};

/**
 * struct predict_question
 * @kind: FAILURE_NONE asks about the rest of the running rebuild.
 * @target: the id of what fails; ash_site_id() for a site.
 * @pool: consider only this one; 0: all that are affected.
 * @policies: to compare with each pool's own, which comes first.
 * @all_policies: also compare one policy of each kind.
 * @settings: keys of a description and their values, in turn, up to a NULL. They replace what was
 *	measured: the hardware's speeds, the load and "grace". May be NULL.
 */
struct predict_question {
	Pb__FailureKind kind;
	uint64_t target, pool;
	const char *policies[PREDICT_POLICIES_MAX];
	size_t policy_count;
	bool all_policies;
	const char *const *settings;
};

/*
 * The outcome of each possible failure, without simulated rebuilds and without volumes: sites
 * first, then fault sets, SDSs and devices, then NULL. This and predict_run() fail with ASH_E_STATE
 * while a new MDM leader does not know how full the pools are.
 */
struct ash_error predict_survey(const struct predict_cluster *c, Pb__Prediction ***ret_list);
/* Accepts NULL. */
void predict_survey_free(Pb__Prediction **list);

/* Aims @q at the running rebuild of q->pool, or without one at its largest fault unit. */
void predict_aim_at_pool(const struct predict_cluster *c, struct predict_question *q);

/* Checks the policies and the settings. */
struct ash_error predict_check(const struct predict_question *q);

/* Simulates, which takes seconds in a large cluster. Free the result with ash_pb_free(). */
struct ash_error predict_run(const struct predict_cluster *c, const struct predict_question *q,
			     Pb__Prediction **ret);

/*
 * predict_run() for daemons: in a child process of the lowest priority, which is killed after
 * @timeout_s, or as soon as @cancel_fd is readable. Blocks the calling thread.
 */
struct ash_error predict_run_isolated(const struct predict_cluster *c,
				      const struct predict_question *q, unsigned timeout_s,
				      int cancel_fd, Pb__Prediction **ret);

/* Gives a description the measured speeds and the load of @pool. False: some speeds are assumed. */
bool simulate_take_measurements(struct simulate *s, const struct predict_cluster *c,
				const Pb__Pool *pool);

#endif
