// SPDX-License-Identifier: MIT
#include <errno.h>
#include <stdlib.h>

#include "common/base/clean.h"
#include "proto/mgmt/ashlar.pb-c.h"
#include "sds/core/group_int.h"
#include "sds/core/layers_int.h"

#define GATHER_MS 1000U /* a request waits so long for those of the other reactors */

struct member {
	struct ash_ctl ctl;
	struct sds_group *group;
	unsigned reactor;
	struct group_map *map; /* the revision that its core uses */
};

/* A call on its way to the hub and back, or an event for a core. One thread owns it at a time. */
struct letter {
	struct ash_task task;
	struct member *member;
	Pb__Request *request;
	Pb__Reply *reply;
	Pb__Push *push;
	int result;   /* of a session event: whether it is up */
	bool reached; /* of a call: another SDS has connected to the caller */
	uint32_t timeout_ms;
	void (*done)(void *arg, int result, const Pb__Reply *reply);
	void *arg;
};

/* One request to the MDM, and the calls that its reply answers. */
struct batch {
	struct ash_list link;
	struct sds_group *group;
	struct ash_timer timer; /* set while it gathers */
	Pb__Request__RCase kind;
	uint64_t fence;
	unsigned calls;
	struct letter *call[SDS_REACTORS_MAX];
};

struct sds_group {
	/* Constant. */
	sds_group_send_fn *send;
	void *shell;
	unsigned reactors;
	struct member member[SDS_REACTORS_MAX];
	/* Reactor 0 only. */
	struct ash_port *port;
	struct ash_ctl *mdm;
	bool up;
	struct ash_list gathering, sent;
	struct group_map *newest;
	struct group_spread spread;
	bool spread_decided;
	struct group_tally tally;
	Pb__PathReport *paths[SDS_REACTORS_MAX];
};

static struct letter *letter_new(struct member *member)
{
	struct letter *letter = ash_xcalloc(1, sizeof(*letter));

	letter->member = member;
	return letter;
}

void sds_group_drop(struct ash_task *task)
{
	struct letter *letter = ash_container_of(task, struct letter, task);

	pb__request__free_unpacked(letter->request, NULL);
	pb__reply__free_unpacked(letter->reply, NULL);
	pb__push__free_unpacked(letter->push, NULL);
	free(letter);
}

/* ------------------------------------------------------------ in a core's thread */

static void deliver(struct ash_task *task)
{
	struct letter *letter = ash_container_of(task, struct letter, task);
	struct ash_ctl *ctl = &letter->member->ctl;

	if (letter->done)
		letter->done(letter->arg, letter->result, letter->reply);
	else if (letter->push)
		ctl->events->on_push(ctl->owner, letter->push);
	else
		ctl->events->on_session(ctl->owner, letter->result);
	sds_group_drop(task);
}

/* Another reactor has begun a heartbeat. From now on it sets the pace. */
static void join_heartbeat(struct ash_task *task)
{
	struct sds *s = ash_container_of(task, struct letter, task)->member->ctl.owner;

	s->report_due = true;
	s->control->beat_due =
		ash_real_add(sds_real_now(s), (s->cfg.heartbeat_ms + 2ULL * TICK_MS) * MS);
	sds_group_drop(task);
}

static void adopt_map(struct ash_task *task)
{
	struct member *member = ash_container_of(task, struct letter, task)->member;

	group_map_advance(&member->map, member->ctl.owner);
	sds_group_drop(task);
}

static void set_spread(struct ash_task *task)
{
	const struct letter *letter = ash_container_of(task, struct letter, task);

	dev_set_spread(letter->member->ctl.owner, (enum sds_spread)letter->result);
	sds_group_drop(task);
}

static void hub_receive(struct ash_task *task);

static void member_call(struct ash_ctl *ctl, const Pb__Request *req, uint32_t timeout_ms,
			void (*done)(void *arg, int result, const Pb__Reply *reply), void *arg)
{
	struct member *member = ash_container_of(ctl, struct member, ctl);
	struct letter *call = letter_new(member);

	call->task.fn = hub_receive;
	call->request = ash_pb_clone(req);
	call->reached = ((struct sds *)ctl->owner)->network->probe.reached;
	call->timeout_ms = timeout_ms;
	call->done = done;
	call->arg = arg;
	member->group->send(member->group->shell, 0, &call->task);
}

/* ------------------------------------------------------------ from the hub to the cores */

static void post(struct letter *letter, void (*fn)(struct ash_task *task))
{
	const struct sds_group *group = letter->member->group;

	letter->task.fn = fn;
	group->send(group->shell, letter->member->reactor, &letter->task);
}

static void post_all(struct sds_group *group, void (*fn)(struct ash_task *task), int result)
{
	for (unsigned i = 0; i < group->reactors; i++) {
		struct letter *letter = letter_new(&group->member[i]);

		letter->result = result;
		post(letter, fn);
	}
}

static void answer(struct letter *call, int result, const Pb__Reply *reply)
{
	call->result = result;
	call->reply = result ? NULL : ash_pb_clone(reply);
	post(call, deliver);
}

static void post_push(struct member *member, const Pb__Push *push)
{
	struct letter *letter = letter_new(member);

	letter->push = ash_pb_clone(push);
	post(letter, deliver);
}

static void batch_free(struct batch *batch)
{
	ash_timer_cancel(batch->group->port->timers, &batch->timer);
	ash_list_remove(&batch->link);
	free(batch);
}

/* A map goes to every core, whichever asked: device ownership follows from the sequence of maps. */
static void publish_map(struct sds_group *group, const Pb__Map *map)
{
	int result = group_map_publish(&group->newest, map);

	if (result < 0)
		mdm_map_refused(group->member[0].ctl.owner, map, result);
	else if (result)
		post_all(group, adopt_map, 0);
}

static void batch_done(void *arg, int result, const Pb__Reply *reply)
{
	struct batch *batch = arg;
	Pb__Reply without_map;

	/* A partial count must not carry over to the next partition. */
	if (!result && reply->r_case == PB__REPLY__R_HEARTBEAT && !reply->heartbeat->count_clients)
		batch->group->tally.counted = 0;
	if (!result && reply->r_case == PB__REPLY__R_MAP) {
		publish_map(batch->group, reply->map);
		without_map = *reply;
		without_map.r_case = PB__REPLY__R__NOT_SET;
		reply = &without_map;
	}
	for (unsigned i = 0; i < batch->group->reactors; i++)
		if (batch->call[i])
			answer(batch->call[i], result, reply);
	batch_free(batch);
}

static void hub_session(void *owner, bool up)
{
	struct sds_group *group = owner;

	group->up = up;
	ash_list_each_safe(l, &group->gathering)
		batch_done(ash_container_of(l, struct batch, link), -ECONNRESET, NULL);
	post_all(group, deliver, up);
}

static void hub_push(void *owner, const Pb__Push *push)
{
	struct sds_group *group = owner;
	unsigned count = push->p_case == PB__PUSH__P_NETWORK_TEST ? 1 : group->reactors;

	if (push->p_case == PB__PUSH__P_MAP) {
		publish_map(group, push->map);
		return;
	}
	for (unsigned i = 0; i < count; i++)
		post_push(&group->member[i], push);
}

/* ------------------------------------------------------------ from the hub to the MDM */

/* If only some cores want to register, all start over. */
static void gather_timed_out(struct ash_timer *timer)
{
	struct batch *batch = ash_container_of(timer, struct batch, timer);
	struct sds_group *group = batch->group;
	struct sds *first = group->member[0].ctl.owner;

	if (batch->kind == PB__REQUEST__R_SDS_REGISTER) {
		hub_session(group, group->up);
		return;
	}
	for (unsigned i = 0; batch->kind == PB__REQUEST__R_HEARTBEAT && i < group->reactors; i++)
		if (!batch->call[i] && !first->silenced)
			sds_trace(
				first, ASH_LOG_WARN,
				"event=reactor_stalled reactor=%u note=\"heartbeats are withheld\"",
				i);
	pb__io_report__free_unpacked(group->tally.io, NULL); /* or it would grow without bound */
	group->tally.io = NULL;
	batch_done(batch, -ETIMEDOUT, NULL);
}

static uint64_t fence_of(const Pb__Request *req)
{
	return req->r_case == PB__REQUEST__R_CONFIRM ? req->confirm->fence : 0;
}

static struct batch *batch_new(struct sds_group *group, const Pb__Request *req)
{
	struct batch *batch = ash_xcalloc(1, sizeof(*batch));

	batch->group = group;
	batch->kind = req->r_case;
	batch->fence = fence_of(req);
	batch->timer.fn = gather_timed_out;
	ash_list_push_back(&group->gathering, &batch->link);
	return batch;
}

static void batch_send(struct batch *batch, const struct letter *call)
{
	struct sds_group *group = batch->group;

	ash_timer_cancel(group->port->timers, &batch->timer);
	ash_list_remove(&batch->link);
	ash_list_push_back(&group->sent, &batch->link);
	group->mdm->ops->call(group->mdm, call->request, call->timeout_ms, batch_done, batch);
}

static struct batch *batch_for(struct sds_group *group, const struct letter *call)
{
	struct batch *batch;

	ash_list_each(l, &group->gathering) {
		batch = ash_container_of(l, struct batch, link);
		if (batch->kind == call->request->r_case && batch->fence == fence_of(call->request))
			return batch;
	}
	batch = batch_new(group, call->request);
	ash_timer_set(group->port->timers, &batch->timer, group->port->turn_ns + GATHER_MS * MS);
	for (unsigned i = 0; batch->kind == PB__REQUEST__R_HEARTBEAT && i < group->reactors; i++)
		if (i != call->member->reactor)
			post(letter_new(&group->member[i]), join_heartbeat);
	return batch;
}

static void gather(struct sds_group *group, struct letter *call)
{
	struct batch *batch = batch_for(group, call);
	struct letter **slot = &batch->call[call->member->reactor];
	Pb__Request *all;

	if (*slot && batch->kind == PB__REQUEST__R_HEARTBEAT)
		group_keep_lists(call->request->heartbeat, (*slot)->request->heartbeat);
	if (*slot)
		answer(*slot, -ECANCELED, NULL);
	else
		batch->calls++;
	*slot = call;
	if (batch->calls < group->reactors)
		return;
	all = batch->call[0]->request;
	for (unsigned i = 1; i < group->reactors; i++) {
		Pb__Request *one = batch->call[i]->request;

		if (batch->kind == PB__REQUEST__R_SDS_REGISTER)
			group_merge_register(all->sds_register, one->sds_register);
		else if (batch->kind == PB__REQUEST__R_HEARTBEAT)
			group_merge_heartbeat(all->heartbeat, one->heartbeat);
	}
	if (batch->kind == PB__REQUEST__R_HEARTBEAT)
		group_tally_emit(&group->tally, group->reactors, all->heartbeat);
	batch_send(batch, batch->call[0]);
}

/* The MDM keeps one report per SDS, so each includes the other reactors' latest. */
static void complete_paths(struct sds_group *group, unsigned reactor, Pb__PathReport *report)
{
	pb__path_report__free_unpacked(group->paths[reactor], NULL);
	group->paths[reactor] = ash_pb_clone(report);
	for (unsigned i = 0; i < group->reactors; i++) {
		Pb__PathReport *other;

		if (i == reactor || !group->paths[i])
			continue;
		other = ash_pb_clone(group->paths[i]);
		group_merge_paths(report, other);
		pb__path_report__free_unpacked(other, NULL);
	}
	ash_path_report_combine(report);
}

/* The decision reaches every core between the same two maps. */
static void decide_spread(struct sds_group *group, const struct letter *call)
{
	enum sds_spread spread;

	group->spread.reached |= (uint32_t)call->reached << call->member->reactor;
	spread = group_spread_decide(&group->spread, group->member[0].ctl.owner);
	group->spread_decided = spread != SDS_SPREAD_PENDING;
	if (group->spread_decided)
		post_all(group, set_spread, (int)spread);
}

static void hub_receive(struct ash_task *task)
{
	struct letter *call = ash_container_of(task, struct letter, task);
	struct sds_group *group = call->member->group;
	unsigned reactor = call->member->reactor;
	Pb__Request *req = call->request;
	struct batch *batch;

	if (!group->spread_decided)
		decide_spread(group, call);
	if (req->r_case == PB__REQUEST__R_HEARTBEAT)
		group_tally_add(&group->tally, reactor, req->heartbeat);
	if (req->r_case == PB__REQUEST__R_HEARTBEAT || req->r_case == PB__REQUEST__R_SDS_REGISTER ||
	    fence_of(req)) {
		gather(group, call);
		return;
	}
	if (req->r_case == PB__REQUEST__R_PATH_REPORT)
		complete_paths(group, reactor, req->path_report);
	batch = batch_new(group, req);
	batch->call[reactor] = call;
	batch_send(batch, call);
}

/* ------------------------------------------------------------ life */

struct sds_group *sds_group_new(struct ash_port *port, struct ash_ctl *mdm, unsigned reactors,
				sds_group_send_fn *send, void *shell)
{
	static const struct ash_ctl_events events = {.on_session = hub_session,
						     .on_push = hub_push};
	static const struct ash_ctl_ops ops = {.call = member_call};
	struct sds_group *group = ash_xcalloc(1, sizeof(*group));

	*group = (struct sds_group){
		.send = send, .shell = shell, .reactors = reactors, .port = port, .mdm = mdm};
	ash_list_init(&group->gathering);
	ash_list_init(&group->sent);
	group->newest = group_map_new();
	for (unsigned i = 0; i < reactors; i++)
		group->member[i] = (struct member){.ctl.ops = &ops,
						   .group = group,
						   .reactor = i,
						   .map = group_map_get(group->newest)};
	mdm->events = &events;
	mdm->owner = group;
	return group;
}

struct ash_ctl *sds_group_ctl(struct sds_group *group, unsigned reactor)
{
	return &group->member[reactor].ctl;
}

static void forget_batches(struct ash_list *list)
{
	ash_list_each_safe(l, list) {
		struct batch *batch = ash_container_of(l, struct batch, link);

		for (unsigned i = 0; i < SDS_REACTORS_MAX; i++)
			if (batch->call[i])
				sds_group_drop(&batch->call[i]->task);
		batch_free(batch);
	}
}

void sds_group_free(struct sds_group *group)
{
	if (!group)
		return;
	forget_batches(&group->gathering);
	forget_batches(&group->sent);
	for (unsigned i = 0; i < group->reactors; i++) {
		pb__path_report__free_unpacked(group->paths[i], NULL);
		group_map_put(group->member[i].map);
	}
	group_map_put(group->newest);
	pb__io_report__free_unpacked(group->tally.io, NULL);
	free(group);
}
