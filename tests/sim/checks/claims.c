// SPDX-License-Identifier: MIT
#include "tests/sim/checks/claims.h"

#include <string.h>

#include "common/base/pb.h"
#include "common/map/loss.h"
#include "common/map/wait.h"
#include "mdm/core/request/request.h"
#include "simulate/predict.h"
#include "tests/sim/checks/exposure.h"
#include "tests/sim/cluster/layout.h"
#include "tests/sim/cluster/mdm_int.h"

static void keep_status(struct mdm_port *port, struct mdm_session *s, const Pb__Reply *reply)
{
	*(Pb__QueryReply **)mdm_session_shell(s) = ash_pb_clone(reply->query);
}

/* NULL unless one serves with the map that the cluster has followed. */
static struct member *leader_of(struct sim_cluster *c)
{
	struct member *m = c->mdm->leader < 0 ? NULL : &c->mdm->member[c->mdm->leader];

	return m && m->svc && svc_serves(m->svc) &&
			       mdm_state_version(m->st) == ash_map_version(c->map)
		       ? m
		       : NULL;
}

static Pb__QueryReply *status_of(struct member *leader)
{
	const struct mdm_port port = leader->port;
	Pb__Query query = PB__QUERY__INIT;
	Pb__QueryReply *status = NULL;
	struct mdm_session *session = mdm_session_new(leader->svc, (void *)&status);

	leader->port.reply = keep_status;
	svc_query(session, 1, &query);
	leader->port.reply = port.reply;
	mdm_session_free(session);
	return status;
}

Pb__QueryReply *claims_status(struct sim_cluster *c)
{
	return leader_of(c) ? status_of(leader_of(c)) : NULL;
}

/* A migrating volume has the protection of one of its two pools. */
static struct tolerance promised(struct sim_cluster *c, unsigned pool)
{
	struct tolerance t = tolerance_of_code(ash_map_pool(c->map, c->pool[pool]), &c->shape);
	const struct ash_map_pool *table = NULL;

	while ((table = ash_map_next_pool(c->map, table ? table->id : 0)))
		if (table->vtree && table->source == c->pool[pool])
			t = tolerance_min(t, tolerance_of_code(table, &c->shape));
	return t;
}

static void check_wait(struct sim_cluster *c, const struct exposure *e,
		       const Pb__QueryReply *status)
{
	struct ash_wait wait = {0};

	ash_wait_healthy(&wait, status);
	ash_wait_reports(&wait, status);
	for (unsigned i = 0; i < c->shape.pools && !*wait.pending; i++) {
		struct tolerance actual = tolerance_min(e->replicas[i], e->shards[i]);

		if (tolerance_below(actual, promised(c, i)))
			sim_fail(c->w, "claims",
				 "`wait healthy` returns, but pool %u survives %s and not %s", i,
				 tolerance_text(actual).text, tolerance_text(promised(c, i)).text);
	}
}

/* As an operator reads it. */
static struct tolerance parse_survives(const char *text)
{
	struct tolerance t = {0};

	t.of[SCOPE_SERVER] = strstr(text, "two servers") ? 2 : strstr(text, "one server") != NULL;
	if (strstr(text, "two servers or fault sets"))
		t.of[SCOPE_FAULT_SET] = 2;
	else if (strstr(text, "or fault set") || strstr(text, "or one fault set"))
		t.of[SCOPE_FAULT_SET] = 1;
	t.of[SCOPE_SITE] = strstr(text, "one site") != NULL;
	return t;
}

static void check_survives(struct sim_cluster *c, const struct exposure *e, const Pb__PoolStatus *s)
{
	unsigned i = s->pool != c->pool[0];
	struct tolerance actual = e->replicas[i];

	if (!s->sealing)
		return;
	if (s->sealing->current)
		actual = tolerance_min(actual, e->shards[i]);
	if (tolerance_below(actual, parse_survives(s->sealing->survives)))
		sim_fail(c->w, "claims", "pool %u claims to survive %s, but survives %s", i,
			 s->sealing->survives, tolerance_text(actual).text);
}

static bool is_fatal(struct sim_cluster *c, const struct fatal_losses *fatal,
		     const Pb__Prediction *p)
{
	bool is = false;

	for (unsigned i = 0; i < c->shape.sdss; i++) {
		unsigned set = c->shape.fault_set_of[i];

		for (unsigned d = 0; d < c->shape.disks; d++)
			is |= p->target == c->sds[i].device[d] && fatal->disks[i] >> d & 1;
		is |= p->target == c->sds[i].id && fatal->of[SCOPE_SERVER] >> i & 1;
		is |= p->target == c->fault_set[set] && fatal->of[SCOPE_FAULT_SET] >> set & 1;
		is |= p->target == ash_site_id(layout_site_name(&c->shape, set)) &&
		      fatal->of[SCOPE_SITE] >> layout_site(&c->shape, set) & 1;
	}
	return is;
}

static bool predicts_outage(const Pb__Prediction *p)
{
	for (size_t i = 0; i < p->n_pools; i++)
		if (p->pools[i]->outcome == PB__FAILURE_OUTCOME__OUTCOME_UNAVAILABLE)
			return true;
	return false;
}

static void check_what_if(struct sim_cluster *c, const struct exposure *e,
			  const Pb__QueryReply *status)
{
	Pb__Map *map = mdm_map_for(sim_mdm_state(c->mdm), MDM_FOR_ADMIN, 0, 0);
	bool current = !status->sealing || status->sealing->current;
	Pb__Prediction **list = NULL;

	/* It gives no list while the leader lacks usage reports. */
	predict_survey(&(struct predict_cluster){.map = map, .status = status}, &list);
	for (Pb__Prediction **p = list; p && *p; p++)
		if (!predicts_outage(*p) && (is_fatal(c, &e->to_replicas, *p) ||
					     (current && is_fatal(c, &e->to_shards, *p))))
			sim_fail(c->w, "claims",
				 "`rebuild what-if` misses that data needs \"%s\" (outcome %d)",
				 (*p)->name, (int)(*p)->outcome);
	predict_survey_free(list);
	ash_pb_free(map);
}

static bool has_fatal_loss(const struct sim_shape *shape, const struct fatal_losses *fatal)
{
	return fatal->of[SCOPE_FAULT_SET] || (shape->sites && fatal->of[SCOPE_SITE]);
}

/* No claim exceeds the settings, so the costly status is needed only if the data is below them. */
static bool is_below_settings(struct sim_cluster *c, const struct exposure *e)
{
	for (unsigned i = 0; i < c->shape.pools; i++)
		if (tolerance_below(tolerance_min(e->replicas[i], e->shards[i]),
				    tolerance_of_code(ash_map_pool(c->map, c->pool[i]), &c->shape)))
			return true;
	return false;
}

void claims_check(struct sim_cluster *c, struct exposure_survey *survey)
{
	struct member *leader = leader_of(c);
	Pb__QueryReply *status;
	struct exposure e;

	if (!leader)
		return;
	e = exposure_update(survey, c);
	if (!is_below_settings(c, &e))
		return;
	status = status_of(leader);
	check_wait(c, &e, status);
	for (size_t i = 0; i < status->n_pools; i++)
		check_survives(c, &e, status->pools[i]);
	if (has_fatal_loss(&c->shape, &e.to_replicas) || has_fatal_loss(&c->shape, &e.to_shards))
		check_what_if(c, &e, status);
	ash_pb_free(status);
}
