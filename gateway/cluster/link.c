// SPDX-License-Identifier: MIT
#include "gateway/cluster/link.h"

#include <errno.h>
#include <ev.h>
#include <pthread.h>
#include <semaphore.h>
#include <stdatomic.h>

#include "common/base/clean.h"
#include "common/base/list.h"
#include "common/mgmt/enrol.h"

#define READ_TIMEOUT_MS 8000
#define CHANGE_TIMEOUT_MS 25000 /* the MDM gives up first and says why */
#define MEMBER_TIMEOUT_MS 2000
#define READ_ATTEMPTS 3
#define TRUST_POLL_S 5.0

struct gw_link {
	struct ev_loop *loop;
	struct ash_mgmt_opts opts;
	struct ash_mgmt *mgmt;
	ev_async wake, stop;
	ev_timer trust_poll;
	pthread_t thread;
	pthread_mutex_t lock;
	struct ash_list queue;
	atomic_uint session;
};

struct call {
	struct ash_list node;
	struct gw_link *link;
	const Pb__Request *req;
	uint32_t timeout_ms;
	Pb__Reply *reply;
	struct ash_error refusal;
	int result; /* -EBUSY: not sent, because the session is draining */
	sem_t done;
};

static void on_reply(void *arg, int result, const Pb__Reply *reply)
{
	struct call *call = arg;

	call->result = result;
	call->reply = result ? NULL : ash_pb_clone(reply);
	call->refusal = ash_mgmt_refusal(call->link->mgmt);
	sem_post(&call->done);
}

static void on_wake(struct ev_loop *loop, ev_async *watcher, int events)
{
	struct gw_link *link = ash_container_of(watcher, struct gw_link, wake);
	struct ash_ctl *ctl = ash_mgmt_ctl(link->mgmt);
	struct ash_list *node;

	pthread_mutex_lock(&link->lock);
	while ((node = ash_list_pop(&link->queue))) {
		struct call *call = ash_container_of(node, struct call, node);

		if (ash_mgmt_is_draining(link->mgmt))
			on_reply(call, -EBUSY, NULL);
		else
			ctl->ops->call(ctl, call->req, call->timeout_ms, on_reply, call);
	}
	pthread_mutex_unlock(&link->lock);
}

static void ignore_reply(void *arg, int result, const Pb__Reply *reply)
{
}

/* The gateway receives no map updates, so only a reply tells it to renew for a CA rotation. */
static void on_trust_poll(struct ev_loop *loop, ev_timer *timer, int events)
{
	struct gw_link *link = ash_container_of(timer, struct gw_link, trust_poll);
	struct ash_ctl *ctl = ash_mgmt_ctl(link->mgmt);
	Pb__Request req = PB__REQUEST__INIT;
	Pb__Query query = PB__QUERY__INIT;

	if (!ash_mgmt_has_credentials(link->mgmt))
		return;
	query.what = (char *)"status";
	req.r_case = PB__REQUEST__R_QUERY;
	req.query = &query;
	ctl->ops->call(ctl, &req, READ_TIMEOUT_MS, ignore_reply, NULL);
}

static void on_stop(struct ev_loop *loop, ev_async *watcher, int events)
{
	ev_break(loop, EVBREAK_ALL);
}

static void on_session(void *owner, bool up)
{
	((struct gw_link *)owner)->session++;
}

static void *run(void *loop)
{
	ev_run(loop, 0);
	return NULL;
}

struct gw_link *gw_link_start(const char *mdms, const char *state_dir, struct ash_error *ret_err)
{
	static const struct ash_ctl_events events = {.on_session = on_session};
	struct ash_mgmt_opts opts = {.mdms = mdms,
				     .role = "cli",
				     .name = "ashlar-gateway",
				     .state_dir = state_dir,
				     .kind = ASH_ID_GATEWAY};
	struct gw_link *link = ash_xcalloc(1, sizeof(*link));

	*ret_err = ash_error_make(ASH_E_INTERNAL, "cannot start the MDM connection thread");
	link->opts = opts;
	link->loop = ev_loop_new(EVFLAG_NOSIGMASK);
	if (!link->loop)
		goto free_link;
	link->mgmt = ash_mgmt_new(link->loop, &opts, ret_err);
	if (!link->mgmt)
		goto free_loop;
	ash_mgmt_ctl(link->mgmt)->events = &events;
	ash_mgmt_ctl(link->mgmt)->owner = link;
	pthread_mutex_init(&link->lock, NULL);
	ash_list_init(&link->queue);
	ev_async_init(&link->wake, on_wake);
	ev_async_init(&link->stop, on_stop);
	ev_async_start(link->loop, &link->wake);
	ev_async_start(link->loop, &link->stop);
	ev_timer_init(&link->trust_poll, on_trust_poll, TRUST_POLL_S, TRUST_POLL_S);
	ev_timer_start(link->loop, &link->trust_poll);
	if (!pthread_create(&link->thread, NULL, run, link->loop))
		return link;
	ash_mgmt_free(link->mgmt);
free_loop:
	ev_loop_destroy(link->loop);
free_link:
	free(link);
	return NULL;
}

void gw_link_stop(struct gw_link *link)
{
	ev_async_send(link->loop, &link->stop);
	pthread_join(link->thread, NULL);
	ash_mgmt_free(link->mgmt);
	ev_loop_destroy(link->loop);
	free(link);
}

static void submit_and_wait(struct gw_link *link, struct call *call)
{
	sem_init(&call->done, 0, 0);
	pthread_mutex_lock(&link->lock);
	ash_list_push_back(&link->queue, &call->node);
	pthread_mutex_unlock(&link->lock);
	ev_async_send(link->loop, &link->wake);
	while (sem_wait(&call->done))
		;
	sem_destroy(&call->done);
}

static Pb__Reply *call_on_new_connection(const struct ash_mgmt_opts *opts, const Pb__Request *req,
					 bool any, uint32_t timeout_ms, struct ash_error *ret_err)
{
	Pb__Request copy = *req;

	*ret_err = ash_error_ok();
	return ash_mgmt_call_sync(opts, &copy, any, timeout_ms, ret_err);
}

Pb__Reply *gw_link_call(struct gw_link *link, const Pb__Request *req, struct ash_error *ret_err)
{
	bool is_change = !ash_mgmt_is_repeatable(req);
	unsigned attempts = is_change ? 1 : READ_ATTEMPTS;
	struct call call = {.link = link,
			    .req = req,
			    .timeout_ms = is_change ? CHANGE_TIMEOUT_MS : READ_TIMEOUT_MS};

	do {
		submit_and_wait(link, &call);
	} while (call.result == -ECONNRESET && --attempts);
	if (call.result == -EBUSY) {
		call.reply =
			call_on_new_connection(&link->opts, req, false, call.timeout_ms, ret_err);
		/* That error lists the MDMs, and logins and reads can be anonymous. */
		if (ret_err->code != ASH_E_UNREACHABLE ||
		    (is_change && req->r_case != PB__REQUEST__R_LOGIN))
			return call.reply;
	}
	if (!call.reply && ash_failed(&call.refusal)) {
		*ret_err = ash_error_make(
			ASH_E_UNREACHABLE,
			"This gateway's credentials are not accepted; put the output of `ashlar token "
			"create --kind gateway --name NAME` in the file join-token of its --state-dir "
			"(%.300s)",
			call.refusal.message);
		return NULL;
	}
	if (!call.reply) {
		*ret_err = ash_error_make(
			ASH_E_UNREACHABLE, "No answer from the MDM leader%s",
			is_change ? "; the outcome is unknown, check the state before retrying"
				  : "");
		return NULL;
	}
	if (!call.reply->error || !call.reply->error->code)
		return call.reply;
	*ret_err = ash_error_make(call.reply->error->code, "%s", call.reply->error->message);
	ash_pb_free(call.reply);
	return NULL;
}

Pb__Reply *gw_link_query(struct gw_link *link, const char *what, uint32_t limit,
			 struct ash_error *ret_err)
{
	Pb__Request req = PB__REQUEST__INIT;
	Pb__Query query = PB__QUERY__INIT;
	Pb__Reply *reply;

	query.what = (char *)what;
	query.limit = limit;
	req.r_case = PB__REQUEST__R_QUERY;
	req.query = &query;
	reply = gw_link_call(link, &req, ret_err);
	if (!reply || reply->r_case == PB__REPLY__R_QUERY)
		return reply;
	ash_pb_free(reply);
	*ret_err = ash_error_make(ASH_E_INTERNAL, "Incomplete reply to the MDM query %s", what);
	return NULL;
}

/* A follower redirects an empty command; only the leader rejects it as invalid. */
bool gw_link_confirm_leader(struct gw_link *link, struct ash_error *ret_err)
{
	Pb__Request req = PB__REQUEST__INIT;
	Pb__Admin empty = PB__ADMIN__INIT;

	req.r_case = PB__REQUEST__R_ADMIN;
	req.admin = &empty;
	*ret_err = ash_error_make(ASH_E_INTERNAL, "The MDM accepted an empty command");
	ash_pb_free(gw_link_call(link, &req, ret_err));
	return ret_err->code == ASH_E_INVALID;
}

bool gw_link_has_leader(struct gw_link *link, uint32_t timeout_ms)
{
	Pb__Request req = PB__REQUEST__INIT;
	Pb__Admin empty = PB__ADMIN__INIT;
	struct call call = {.link = link, .req = &req, .timeout_ms = timeout_ms};
	struct ash_error err;

	req.r_case = PB__REQUEST__R_ADMIN;
	req.admin = &empty;
	submit_and_wait(link, &call);
	ash_pb_free(call.reply);
	if (call.result != -EBUSY)
		return !call.result;
	ash_pb_free(call_on_new_connection(&link->opts, &req, false, timeout_ms, &err));
	return err.code != ASH_E_UNREACHABLE;
}

Pb__Reply *gw_link_call_member(struct gw_link *link, const char *address, const Pb__Request *req,
			       struct ash_error *ret_err)
{
	struct ash_mgmt_opts opts = link->opts;
	struct ash_holder holder;

	/* With the state directory, the call would also try the other members that it lists. */
	if (address) {
		ash_holder_init(&holder, &link->opts);
		opts.mdms = address;
		opts.credentials = *holder.path ? holder.path : "none";
		opts.state_dir = NULL;
	}
	return call_on_new_connection(
		&opts, req, true,
		req->r_case == PB__REQUEST__R_LOGIN ? READ_TIMEOUT_MS : MEMBER_TIMEOUT_MS, ret_err);
}

unsigned gw_link_session(struct gw_link *link)
{
	return link->session;
}
