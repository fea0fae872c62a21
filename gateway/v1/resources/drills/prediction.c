// SPDX-License-Identifier: MIT
/* What a failure would mean, and how long a rebuild takes under each policy. */
#include "gateway/v1/resources/drills/prediction.h"

#include "common/attr/tables/prediction.h"
#include "common/map/loss.h"
#include "gateway/shared/predictor.h"

/* clang-format off */
const struct ash_attr v1_prediction_params[] = {
	{"policy", ASH_ATTR_TEXT, "A rebuild policy to compare with the current one, such as favor-app,concurrent=2",
	 .min = 1, .max = PREDICT_POLICY_TEXT - 1},
	{"all_policies", ASH_ATTR_BOOL, "Also compare one policy of each other kind", ASH_DEFAULT(false)},
	{0},
};

const struct ash_attr v1_prediction_result[] = {
	{"state", ASH_ATTR_CHOICE, "While it is pending, repeat the request. Later requests keep the answer current",
	 .choices = "pending|ready|failed"},
	{"error", ASH_ATTR_TEXT, "Why it failed", .flags = ASH_ATTR_NULLABLE},
	{"age_ms", ASH_ATTR_NUMBER, "Time since the cluster was read for it", ASH_UNIT_MS},
	{"prediction", ASH_ATTR_OBJECT, "Null unless it is ready", .flags = ASH_ATTR_NULLABLE,
	 .members = ash_prediction_attrs},
	{0},
};
/* clang-format on */

static void insert_target(struct gw_table *table, Pb__FailureKind kind, uint64_t id)
{
	Pb__Prediction scenario = PB__PREDICTION__INIT;

	scenario.kind = kind;
	scenario.target = id;
	if (id && !gw_table_find(table, id))
		v1_insert(table, id, &scenario);
}

/* Only their kinds and ids. */
static void load_targets(const struct gw_view *view, struct gw_table *table)
{
	const Pb__System *system = gw_view_system(view)->pb;

	GW_EACH(view, GW_KIND(FAULT_SET), o)
		insert_target(table, PB__FAILURE_KIND__FAILURE_FAULT_SET, o->id);
	GW_EACH(view, GW_KIND(SDS), o)
		insert_target(table, PB__FAILURE_KIND__FAILURE_SDS, o->id);
	GW_EACH(view, GW_KIND(DEVICE), o)
		insert_target(table, PB__FAILURE_KIND__FAILURE_DEVICE, o->id);
	GW_EACH(view, GW_KIND(FAULT_SET), o)
		insert_target(table, PB__FAILURE_KIND__FAILURE_SITE,
			      ash_site_id(((const Pb__FaultSet *)o->pb)->site));
	for (size_t i = 0; i < system->n_mdm_sites; i++)
		insert_target(table, PB__FAILURE_KIND__FAILURE_SITE,
			      ash_site_id(system->mdm_sites[i]->site));
}

static bool load_survey(struct v1_call *c, struct gw_table *table)
{
	struct ash_error err = ash_error_ok();
	Pb__Reply *map = gw_cache_full_map(c->r->gw->cache.link, &err);
	Pb__Prediction **list = NULL;

	if (!map)
		return gw_fail_mdm(c->r, &err);
	err = predict_survey(&(struct predict_cluster){map->query->map, c->r->sample->status},
			     &list);
	for (Pb__Prediction **p = list; p && *p; p++)
		v1_insert(table, (*p)->target, *p);
	predict_survey_free(list);
	ash_pb_free(map);
	return !ash_failed(&err) || v1_fail(c, V1_UNAVAILABLE, NULL, "%s", err.message);
}

/* Polling for a prediction must not fetch the rows each time. */
static bool load(struct v1_call *c, struct gw_table *table)
{
	if (!c->action)
		return load_survey(c, table);
	load_targets(c->r->view, table);
	return true;
}

static bool answer(struct v1_call *c, Pb__FailureKind kind, uint64_t target, uint64_t pool)
{
	struct gw_question q = {target, pool, kind, v1_flag(c, "all_policies")};
	struct gw_answer a;

	snprintf(q.policy, sizeof(q.policy), "%s", v1_text(c, "policy"));
	a.err = predict_check(&(struct predict_question){.policies = {q.policy},
							 .policy_count = *q.policy != '\0'});
	if (ash_failed(&a.err))
		return v1_fail(c, V1_INVALID, "policy", "%s", a.err.message);
	if (!gw_predictor_ask(c->r->gw->predictor, c->r->view, &q, &a))
		return v1_fail(c, V1_TOO_MANY_REQUESTS, NULL,
			       "Too many predictions are pending; retry later");
	gw_set_text(c->result, "state",
		    a.prediction	 ? "ready"
		    : ash_failed(&a.err) ? "failed"
					 : "pending");
	gw_set(c->result, "error", ash_failed(&a.err) ? ash_json_text(a.err.message) : json_null());
	gw_set_number(c->result, "age_ms", a.age_ms);
	gw_set(c->result, "prediction",
	       a.prediction ? ash_attrs_read(ash_prediction_attrs, a.prediction, NULL)
			    : json_null());
	ash_pb_free(a.prediction);
	return true;
}

static bool predict_failure(struct v1_call *c)
{
	const Pb__Prediction *scenario = c->object->pb;

	return answer(c, scenario->kind, scenario->target, 0);
}

bool v1_predict_rebuild(struct v1_call *c)
{
	return answer(c, PB__FAILURE_KIND__FAILURE_NONE, 0, c->object->id);
}

static const struct v1_action actions[] = {
	{"prediction", "Get the exposed volumes, the rebuild time and the cost to applications",
	 v1_prediction_params, .reads = true, .run = predict_failure,
	 .result = v1_prediction_result, .id = "getFailurePrediction"},
	{0},
};

const struct v1_resource v1_failure_scenario = {
	.table = &ash_failure_scenario_table, .load = load, .actions = actions};
