/* SPDX-License-Identifier: MIT */
/*
 * Predictions for requests that must not wait. One thread works through the questions, each in a
 * child process, and keeps the latest answers. Thread-safe.
 */
#ifndef ASHLAR_GATEWAY_SHARED_PREDICTOR_H
#define ASHLAR_GATEWAY_SHARED_PREDICTOR_H

#include "gateway/cluster/cache.h"
#include "simulate/predict.h"

struct gw_predictor;

/**
 * struct gw_question - as in struct predict_question.
 * @pool: without a @kind, asks for its running rebuild, or else the loss of its largest fault unit.
 * @policy: may be empty.
 */
struct gw_question {
	uint64_t target, pool;
	Pb__FailureKind kind;
	bool all_policies;
	char policy[PREDICT_POLICY_TEXT];
};

/* Pending if it has neither a prediction nor an error. Free @prediction with ash_pb_free(). */
struct gw_answer {
	Pb__Prediction *prediction;
	struct ash_error err;
	uint64_t age_ms;
};

/* NULL if the thread cannot start. @link must outlive the result. */
struct gw_predictor *gw_predictor_start(struct gw_link *link);
/* Accepts NULL. */
void gw_predictor_stop(struct gw_predictor *p);

/*
 * The latest answer, unless servers, devices or pools in @view have changed since. Has a missing or
 * old one computed. False if too many questions wait.
 */
bool gw_predictor_ask(struct gw_predictor *p, const struct gw_view *view,
		      const struct gw_question *q, struct gw_answer *ret);

#endif
