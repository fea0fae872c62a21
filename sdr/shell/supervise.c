// SPDX-License-Identifier: MIT
/* The main thread's part: follows the activation, and keeps the tasks in line with the plan. */
#include <string.h>

#include "common/base/clean.h"
#include "common/base/log.h"
#include "common/base/uuid.h"
#include "sdr/core/slice.h"
#include "sdr/shell/daemon.h"

#define COMMANDS_MAX 16
#define GREETINGS_MAX 32
#define SLICE_GRACE_MS 5000			   /* for opening and closing it */
#define INITIAL_COPIES_MAX (SDR_TRANSFERS_MAX / 2) /* they must not delay the other groups */

/* ---------------------------------------------------------------- activation */

bool sdr_deactivate(struct sdr_daemon *d)
{
	bool idle;

	pthread_mutex_lock(&d->lock);
	sdr_tasks_reap(d);
	SDR_EACH_TASK(d, task)
	sdr_task_cancel(task);
	idle = ash_list_empty(&d->tasks);
	pthread_mutex_unlock(&d->lock);
	if (!idle || !d->sdc)
		return idle;
	ash_log(ASH_LOG_NOTICE, "event=sdr_standby");
	sdr_backup_forget(&d->backup_attempts);
	ash_disconnect(d->cluster);
	ash_credentials_free(d->identity);
	d->cluster = NULL;
	d->identity = NULL;
	d->sdc = 0;
	return true;
}

static struct ash_credentials *load_identity(const Pb__ReplicationIdentity *id)
{
	struct ash_credentials *c = ash_xcalloc(1, sizeof(*c));

	/* A key that is unusable fails each handshake with a message. */
	ash_der_set(&c->own.private_key, id->private_key.data, id->private_key.len);
	ash_der_set(&c->own.certificate, id->certificate.data, id->certificate.len);
	return c;
}

/* No task runs, so nothing but this thread changes the state. */
static void activate(struct sdr_daemon *d)
{
	char guid[ASH_UUID_TEXT], message[ASH_MESSAGE_BYTES];
	const struct ash_connect_opts opts = {
		.mdms = d->mdms, .guid = ash_uuid_format(d->guid, guid), .state_dir = d->state_dir};

	if (ash_connect(&opts, &d->cluster, message)) {
		ash_log(ASH_LOG_ERROR, "event=client_failed why=\"%s\"", message);
		exit(ash_code_exit(ASH_E_INTERNAL)); /* so that a standby takes over */
	}
	d->identity = load_identity(d->state->identity);
	d->sdc = d->state->active_sdc;
	ash_log(ASH_LOG_NOTICE, "event=sdr_active");
}

/* ---------------------------------------------------------------- tasks */

static struct sdr_step plan(struct sdr_daemon *d, const Pb__ReplicationGroup *g)
{
	const struct sdr_peer *peer = sdr_peer_record(d, g->peer);

	return sdr_plan(g, peer ? peer->view : NULL, sdr_daemon_unix_ms(d));
}

static bool is_full(const struct sdr_daemon *d, const Pb__ReplicationGroup *g)
{
	for (size_t i = 0; i < d->info->n_full_groups; i++)
		if (d->info->full_groups[i] == g->id)
			return true;
	return false;
}

/* A slice that hangs gives way to the group's next point. */
static bool slice_is_obsolete(struct sdr_daemon *d, const struct sdr_task *task,
			      const Pb__ReplicationGroup *g)
{
	if (!sdr_daemon_may_compare(d, task->uid))
		return true;
	return plan(d, g).action != SDR_IDLE &&
	       ash_clock_ns() > task->started_ns + (sdr_slice_ms(g) + SLICE_GRACE_MS) * SDR_MS;
}

static bool is_obsolete(struct sdr_daemon *d, const struct sdr_task *task)
{
	const Pb__ReplicationGroup *g = ASH_PB_FIND(d->state, groups, uid, task->uid);
	const Pb__Peer *peer = ASH_PB_FIND(d->state, peers, id, task->peer);
	struct sdr_step step;

	if (task->peer && (!peer || !sdr_peer_has_key(peer, task->key)))
		return true;
	if (task->kind != SDR_TASK_SEND && task->kind != SDR_TASK_RECEIVE &&
	    task->kind != SDR_TASK_COMPARE && task->kind != SDR_TASK_DIGEST)
		return false;
	if (ash_clock_ns() > task->progress_ns + SDR_STALL_MS * SDR_MS)
		return true;
	if (task->kind == SDR_TASK_COMPARE || task->kind == SDR_TASK_DIGEST)
		return task->kind == SDR_TASK_COMPARE && slice_is_obsolete(d, task, g);
	if (task->kind == SDR_TASK_RECEIVE)
		return task->begun && (!g || g->paused || ash_group_is_source(g) || is_full(d, g));
	if (!g)
		return true;
	step = plan(d, g);
	return step.action != SDR_SEND || step.command.point != task->step.point;
}

static struct sdr_task task_for(const Pb__Peer *peer, enum sdr_task_kind kind,
				void (*run)(struct sdr_task *task))
{
	struct sdr_task model = {.kind = kind, .run = run, .peer = peer->id};

	if (peer->key.len == sizeof(model.key))
		memcpy(model.key, peer->key.data, sizeof(model.key));
	return model;
}

static void watch_peer(struct sdr_daemon *d, const Pb__Peer *peer)
{
	struct sdr_task model = task_for(peer, SDR_TASK_WATCH, sdr_peer_watch);

	SDR_EACH_TASK(d, task)
	if (task->kind == SDR_TASK_WATCH && task->peer == peer->id)
		return;
	sdr_task_start(d, &model);
}

static void run_command(struct sdr_task *task)
{
	Pb__CmdSdr command = task->step;
	struct ash_error err = sdr_daemon_command(task->daemon, &command);

	if (ash_failed(&err) && command.op == PB__SDR_OP__SDR_TAKE)
		ash_error_wrap(&err, "the source cannot take a snapshot: ");
	sdr_group_note(task->daemon, task->uid, &err);
}

/* A slow peer may hold all shared slots, so each peer can always run one transfer of each kind. */
static bool may_send(struct sdr_daemon *d, uint64_t peer, bool initial)
{
	size_t initial_copies = 0, alike = 0;

	SDR_EACH_TASK(d, task)
	{
		initial_copies += task->initial;
		alike += task->kind == SDR_TASK_SEND && task->peer == peer &&
			 task->initial == initial;
	}
	return !alike || (sdr_tasks_count(d, SDR_TASK_SEND) < SDR_TRANSFERS_MAX &&
			  (!initial || initial_copies < INITIAL_COPIES_MAX));
}

static bool is_busy(struct sdr_daemon *d, const Pb__ReplicationGroup *g)
{
	SDR_EACH_TASK(d, task)
	if (task->uid == g->uid)
		return true;
	return false;
}

/* Return: it has started one. */
static bool start_slice(struct sdr_daemon *d, const Pb__ReplicationGroup *g)
{
	const Pb__Peer *peer = ASH_PB_FIND(d->state, peers, id, g->peer);
	const struct sdr_group *record = sdr_group_record(d, g->uid);
	struct sdr_step step;
	struct sdr_task model;

	if (!g->verification || !peer || !record || ash_clock_ns() < record->slice.next_ns ||
	    is_busy(d, g) || sdr_tasks_count(d, SDR_TASK_COMPARE) >= SDR_SLICES_MAX)
		return false;
	step = plan(d, g);
	/* A source that cannot take its next point, as in a full pool, compares between attempts.
	 */
	if (step.command.op == PB__SDR_OP__SDR_TAKE && ash_clock_ns() < record->retry_ns)
		step.action = SDR_IDLE;
	if (!sdr_slice_is_next(g, sdr_peer_record(d, g->peer)->view, &step))
		return false;
	model = task_for(peer, SDR_TASK_COMPARE, sdr_compare);
	model.uid = g->uid;
	return sdr_task_start(d, &model);
}

/* Return: it has started a transfer. */
static bool advance_group(struct sdr_daemon *d, const Pb__ReplicationGroup *g)
{
	const Pb__Peer *peer = ASH_PB_FIND(d->state, peers, id, g->peer);
	struct sdr_group *record = sdr_group_record(d, g->uid);
	struct sdr_step step = plan(d, g);
	bool sends = step.action == SDR_SEND;
	struct sdr_task model;

	if (record)
		record->queued = sends && !is_busy(d, g) && !may_send(d, g->peer, !g->common);
	if (step.action == SDR_IDLE || !peer || !record || ash_clock_ns() < record->retry_ns ||
	    is_busy(d, g))
		return false;
	if (sends ? record->queued : sdr_tasks_count(d, SDR_TASK_COMMAND) >= COMMANDS_MAX)
		return false;
	model = sends ? task_for(peer, SDR_TASK_SEND, sdr_send)
		      : task_for(peer, SDR_TASK_COMMAND,
				 step.action == SDR_ANNOUNCE ? sdr_announce : run_command);
	model.uid = g->uid;
	model.step = step.command;
	model.initial = sends && !g->common;
	return sdr_task_start(d, &model) && sends;
}

/* Takes @order. */
static void start_order(struct sdr_daemon *d, Pb__PeerOrder *order)
{
	const Pb__ReplicationGroup *g = ASH_PB_FIND(d->state, groups, uid, order->uid);
	const Pb__Peer *peer = g ? ASH_PB_FIND(d->state, peers, id, g->peer) : NULL;
	struct ash_error err = ash_error_make(
		ASH_E_STATE, "the replication daemon is busy, or the group has changed; try again");

	if (peer && sdr_tasks_count(d, SDR_TASK_ORDER) < COMMANDS_MAX) {
		struct sdr_task model = task_for(peer, SDR_TASK_ORDER, sdr_send_order);

		model.order = order;
		if (sdr_task_start(d, &model))
			return;
	}
	sdr_order_answer(d, order->id, &err, 0);
	ash_pb_free(order);
}

static void manage_tasks(struct sdr_daemon *d)
{
	size_t first = d->turn, first_slice = d->slice_turn;

	sdr_tasks_reap(d);
	SDR_EACH_TASK(d, task)
	if (is_obsolete(d, task))
		sdr_task_cancel(task);
	for (size_t i = 0; i < d->state->n_peers; i++)
		watch_peer(d, d->state->peers[i]);
	sdr_backups_supervise(d);
	while (d->orders_count)
		start_order(d, d->orders[--d->orders_count]);
	for (size_t i = first_slice; i < first_slice + d->state->n_groups; i++)
		if (start_slice(d, d->state->groups[i % d->state->n_groups]))
			d->slice_turn = i % d->state->n_groups + 1;
	for (size_t i = first; i < first + d->state->n_groups; i++)
		if (advance_group(d, d->state->groups[i % d->state->n_groups]))
			d->turn = i % d->state->n_groups + 1;
}

void sdr_supervise(struct sdr_daemon *d)
{
	bool active;

	pthread_mutex_lock(&d->lock);
	active = sdr_daemon_is_current(d) && d->state->active_sdc == d->sdc;
	if (active)
		manage_tasks(d);
	pthread_mutex_unlock(&d->lock);
	if (!active && sdr_deactivate(d) && sdr_daemon_is_current(d))
		activate(d);
}

/* Strangers cannot keep a peer out: the oldest unauthenticated connection makes room. */
void sdr_accept(struct sdr_daemon *d, int fd)
{
	const struct sdr_task model = {.kind = SDR_TASK_GREET, .run = sdr_peer_serve, .fd = fd};
	struct sdr_task *oldest = NULL;
	size_t waiting = 0;

	pthread_mutex_lock(&d->lock);
	sdr_tasks_reap(d);
	SDR_EACH_TASK(d, task)
	if (task->kind == SDR_TASK_GREET && !task->cancelled && !waiting++)
		oldest = task;
	if (waiting >= GREETINGS_MAX)
		sdr_task_cancel(oldest);
	if (!d->sdc || sdr_tasks_count(d, SDR_TASK_GREET) >= 2UL * GREETINGS_MAX ||
	    !sdr_task_start(d, &model))
		close(fd);
	pthread_mutex_unlock(&d->lock);
}
