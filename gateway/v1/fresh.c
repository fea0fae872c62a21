// SPDX-License-Identifier: MIT
/* The parameter "fresh" of lists and objects: a roll call precedes the sample. */
#include <string.h>

#include "common/base/clock.h"
#include "common/map/roll_call.h"
#include "gateway/v1/v1.h"

#define DEADLINE_NS 15000000000ull

const struct ash_attr v1_fresh_params[] = {
	{"fresh", ASH_ATTR_BOOL,
	 "First collect a new report from every live daemon; fails if that takes 15 seconds"},
	{0},
};

struct caller {
	struct gw_request *r;
	uint64_t deadline_ns;
};

static Pb__Reply *ask(void *arg, Pb__Request *req, struct ash_error *ret_err)
{
	return gw_call(((struct caller *)arg)->r, req, ret_err);
}

static uint32_t left_ms(void *arg)
{
	uint64_t now = ash_clock_ns(), end = ((struct caller *)arg)->deadline_ns;

	return end > now ? (uint32_t)((end - now) / 1000000) : 0;
}

static bool call_roll(struct caller *caller, uint64_t *number)
{
	struct ash_error err = ash_roll_call(ask, left_ms, caller, number);

	return !ash_failed(&err) || gw_fail_mdm(caller->r, &err);
}

static bool load(struct gw_request *r)
{
	struct caller caller = {r, ash_clock_ns() + DEADLINE_NS};
	uint64_t number = 0, before;

	if (!call_roll(&caller, &number))
		return false;
	do {
		before = number;
		gw_view_unref(r->view);
		gw_sample_unref(r->sample);
		r->view = NULL;
		gw_cache_expire_sample(&r->gw->cache);
		if (!gw_load_cluster(r) || !call_roll(&caller, &number))
			return false;
	} while (number != before);
	return true;
}

bool v1_load_fresh(struct v1_call *c)
{
	json_auto_t *args = v1_typed_query(c, v1_fresh_params);
	const json_t *fresh = json_object_get(args, "fresh");

	if (fresh && !json_is_boolean(fresh))
		return v1_fail(c, V1_INVALID, "fresh", "fresh is true or false");
	json_object_del(c->r->query, "fresh");
	if (json_is_true(fresh))
		return load(c->r);
	return v1_load_last_state(c->r) || gw_load_cluster(c->r);
}
