// SPDX-License-Identifier: MIT
/*
 * The volumes that this node owns. The MDM answers an open only when every earlier open is fenced,
 * so a node may serve whatever it has open; once fenced itself, its I/O fails.
 */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "common/base/clean.h"
#include "common/base/log.h"
#include "sdt/core/lu/lu.h"
#include "sdt/shell/daemon.h"

#define OPEN_MS 5000
#define RETRY_MS 500
#define ISOLATED_MS 3000 /* without progress of its I/O, and without a heartbeat reply */
#define STALLED_MS 7000	 /* then the MDM is told */

enum state { CLOSED, OPENING, STARTING, SERVING, RELEASING, STOPPING, CLOSING };

struct volume;

struct part {
	struct volume *volume;
	struct sdc_export exp;
	struct sdc_vol *vol;
};

struct volume {
	struct sdt_daemon *daemon;
	struct sdt_unit *unit;
	char name[64];
	enum state state;
	uint64_t generation; /* of the ownership that it was opened under */
	struct part data, reservations;
	struct sdt_lu lu;
	unsigned pending; /* callbacks that this state waits for */
	bool failed;
	uint64_t retry_ms;
	uint64_t opened_after; /* daemon->answers when it was opened */
	bool stalled;
	struct sdt_drain release;
	uint64_t leave_ms; /* when hosts that were asked to log out are disconnected */
	char why[ASH_ERROR_TEXT];
};

static uint64_t now_ms(struct volume *v)
{
	return sdt_now_ms(&v->daemon->node);
}

static void settle(struct volume *v)
{
	v->pending--;
	v->daemon->step_wanted = true;
}

static void fail(struct volume *v, const char *why)
{
	char text[ASH_ERROR_TEXT];

	v->failed = true;
	v->daemon->step_wanted = true;
	snprintf(text, sizeof(text), "%s", why);
	for (char *c = text; (c = strchr(c, '"')); c++)
		*c = '\'';
	if (strcmp(v->why, text) != 0)
		ash_log(ASH_LOG_WARN, "event=sdt_not_served volume=%s why=\"%s\"", v->name, text);
	memcpy(v->why, text, sizeof(text));
}

/* ---------------------------------------------------------------- the data client */

static void submit(void *backend, struct sdc_io *io)
{
	sdc_submit(((struct part *)backend)->vol, io);
}

static void cancel(void *backend, struct sdc_io *io)
{
	sdc_cancel(((struct part *)backend)->vol, io);
}

static void expedite(void *backend, struct sdc_io *io)
{
	sdc_expedite(((struct part *)backend)->vol, io);
}

static void block_status(void *backend, uint64_t offset, uint64_t bytes,
			 void (*done)(void *arg, int status, const struct sdc_extent *ext,
				      unsigned n),
			 void *arg)
{
	sdc_block_marks(((struct part *)backend)->vol, offset, bytes, done, arg);
}

static void on_changed(void *arg)
{
	struct part *part = arg;
	struct sdc_vol_info info;

	sdc_vol_info(part->vol, &info);
	if (!info.dead) {
		sdc_export_update(&part->exp, info.size_bytes, info.read_only);
		return;
	}
	if (part->volume->state < STOPPING)
		fail(part->volume, "this node was fenced");
	sdc_export_withdraw(&part->exp, "fenced");
}

static void on_open(void *arg, int result, struct sdc_vol *vol, const char *message)
{
	struct part *part = arg;

	settle(part->volume);
	part->vol = vol;
	if (result) {
		if (!part->volume->failed)
			fail(part->volume, message ? message : strerror(-result));
		return;
	}
	sdc_vol_watch(vol, on_changed, part);
	on_changed(part);
}

static void open_part(struct volume *v, struct part *part, uint64_t id, bool read_only)
{
	static const struct sdc_export_ops ops = {submit, block_status, cancel, expedite};

	part->volume = v;
	sdc_export_init(&part->exp, v->name, &ops, part);
	v->pending++;
	sdc_open_id(v->daemon->client.sdc, id, v->name, read_only, OPEN_MS, on_open, part);
}

static void on_closed(void *arg)
{
	struct part *part = arg;

	part->vol = NULL;
	settle(part->volume);
}

static void close_part(struct part *part)
{
	if (!part->vol)
		return;
	part->volume->pending++;
	sdc_close(part->vol, on_closed, part);
}

/* ---------------------------------------------------------------- the logical unit */

static void on_started(struct sdt_lu *lu, int status)
{
	struct volume *v = ash_container_of(lu, struct volume, lu);
	char why[128];

	v->daemon->step_wanted = true;
	if (!status)
		return;
	snprintf(why, sizeof(why), "cannot load its reservations: %s", strerror(-status));
	fail(v, why);
}

static void on_lost(struct sdt_lu *lu)
{
	fail(ash_container_of(lu, struct volume, lu), "this node was fenced");
}

static void on_stopped(struct sdt_lu *lu)
{
	settle(ash_container_of(lu, struct volume, lu));
}

static void on_released(struct sdt_drain *drain)
{
	settle(ash_container_of(drain, struct volume, release));
}

/* Time without progress. The age of an I/O would also grow with its size and with the load. */
static uint64_t stalled_ms(const struct volume *v)
{
	if (v->state < STARTING || v->state > RELEASING)
		return 0;
	return MAX(sdc_vol_stalled_ms(v->data.vol), sdc_vol_stalled_ms(v->reservations.vol));
}

/*
 * A partitioned node cannot learn that it was fenced, and its initiators would wait for their
 * command timeouts. So it sends them away until its I/O completes again. Without an MDM quorum
 * no other node can have taken over, so they might as well wait here.
 */
static void check_progress(struct volume *v)
{
	if (stalled_ms(v) <= ISOLATED_MS || ash_mgmt_lacks_quorum(v->daemon->client.mgmt)) {
		if (!v->unit->lu)
			sdt_unit_serve(v->unit, &v->lu);
	} else if (v->unit->lu && now_ms(v) - v->daemon->answered_ms > ISOLATED_MS) {
		ash_log(ASH_LOG_WARN, "event=sdt_isolated volume=%s", v->name);
		ash_list_each(l, &v->unit->conns)
			sdt_conn_close(ash_container_of(l, struct sdt_conn, unit_link));
		sdt_unit_serve(v->unit, NULL);
	}
}

/* ---------------------------------------------------------------- states */

static bool is_ours(const struct sdt_unit *unit)
{
	return unit->pub && unit->node->self && unit->pub->owner == unit->node->self->sdc;
}

static bool must_release(const struct volume *v)
{
	return v->daemon->closing || v->unit->pub->next_owner;
}

static bool is_lost(const struct volume *v)
{
	return v->failed || !is_ours(v->unit) || v->unit->pub->generation != v->generation;
}

static void begin_open(struct volume *v)
{
	const Pb__Publication *pub = v->unit->pub;

	snprintf(v->name, sizeof(v->name), "%s", pub->volume_name);
	v->state = OPENING;
	v->failed = false;
	v->generation = pub->generation;
	open_part(v, &v->data, pub->volume, pub->read_only);
	open_part(v, &v->reservations, pub->reservations, false);
}

static void begin_close(struct volume *v)
{
	v->state = CLOSING;
	close_part(&v->data);
	close_part(&v->reservations);
}

static void begin_stop(struct volume *v)
{
	if (v->state >= SERVING)
		ash_log(ASH_LOG_NOTICE, "event=sdt_released volume=%s planned=%d", v->name,
			v->state == RELEASING);
	v->state = STOPPING;
	v->pending++;
	sdt_lu_stop(&v->lu);
	sdc_abort(v->data.vol);
	sdc_abort(v->reservations.vol);
	sdt_unit_hold(v->unit, false);
	sdt_unit_serve(v->unit, NULL);
}

static void serve(struct volume *v)
{
	v->state = SERVING;
	v->why[0] = '\0';
	sdt_unit_serve(v->unit, &v->lu);
	v->daemon->heartbeat_wanted = true;
	ash_log(ASH_LOG_NOTICE, "event=sdt_serving volume=%s generation=%llu", v->name,
		(unsigned long long)v->generation);
}

/* Hosts are asked to log out only now, so that every executed command has its status. */
static void step_drained(struct volume *v)
{
	bool has_sessions = v->unit->pub->protocol == PB__TARGET_PROTOCOL__TARGET_ISCSI &&
			    !ash_list_empty(&v->lu.nexuses);

	if (v->unit->leaving) {
		if (!has_sessions || now_ms(v) >= v->leave_ms)
			begin_stop(v);
	} else if (!must_release(v)) {
		v->state = SERVING;
		sdt_unit_hold(v->unit, false);
	} else if (has_sessions) {
		v->leave_ms = now_ms(v) + SDT_LOGOUT_MS;
		sdt_unit_leave(v->unit);
	} else {
		begin_stop(v);
	}
}

static void step_open(struct volume *v)
{
	if (is_lost(v) || (v->state == STARTING && must_release(v))) {
		begin_stop(v);
	} else if (v->state == STARTING) {
		/* An older view might admit an initiator that this node was fenced for. */
		if (sdt_lu_serving(&v->lu) && v->daemon->answers > v->opened_after)
			serve(v);
	} else if (v->state == RELEASING) {
		if (!v->pending)
			step_drained(v);
	} else if (must_release(v)) {
		v->state = RELEASING;
		v->pending++;
		sdt_unit_hold(v->unit, true);
		sdt_lu_drain(&v->lu, NULL, &v->release);
	} else {
		check_progress(v);
	}
}

static void step(struct volume *v)
{
	bool stalled = stalled_ms(v) > STALLED_MS;

	if (stalled && !v->stalled)
		ash_log(ASH_LOG_WARN, "event=sdt_stalled volume=%s", v->name);
	v->stalled = stalled;
	if (v->state == STARTING || v->state == SERVING || v->state == RELEASING)
		step_open(v);
	if (v->state == OPENING && !v->pending) {
		if (is_lost(v) || must_release(v)) {
			begin_close(v);
		} else {
			v->state = STARTING;
			v->opened_after = v->daemon->answers;
			v->daemon->heartbeat_wanted = true;
			sdt_lu_start(&v->lu, &v->data.exp, &v->reservations.exp);
		}
	}
	if (v->state == STOPPING && !v->pending)
		begin_close(v);
	if (v->state == CLOSING && !v->pending) {
		v->state = CLOSED;
		v->retry_ms = v->failed ? now_ms(v) + RETRY_MS : 0;
		v->daemon->heartbeat_wanted = true;
	}
	if (v->state == CLOSED && is_ours(v->unit) && !must_release(v) &&
	    (now_ms(v) >= v->retry_ms || v->generation != v->unit->pub->generation))
		begin_open(v);
}

static struct volume *volume_new(struct sdt_daemon *d, struct sdt_unit *unit)
{
	static const struct sdt_lu_events events = {on_started, on_lost, on_stopped};
	struct volume *v = ash_xcalloc(1, sizeof(*v));

	v->daemon = d;
	v->unit = unit;
	v->release.done = on_released;
	sdt_lu_init(&v->lu, ash_reactor_port(d->client.reactor), &events);
	d->volume_count++;
	return v;
}

void sdt_volumes_step(struct sdt_daemon *d)
{
	d->step_wanted = false;
	ash_list_each(l, &d->node.units) {
		struct sdt_unit *unit = ash_container_of(l, struct sdt_unit, link);
		bool wanted = is_ours(unit) && !d->closing;
		struct volume *v;

		if (!unit->shell && wanted)
			unit->shell = volume_new(d, unit);
		v = unit->shell;
		if (!v)
			continue;
		step(v);
		if (v->state != CLOSED || wanted)
			continue;
		free(v);
		unit->shell = NULL;
		d->volume_count--;
	}
}

bool sdt_volume_report(const struct sdt_unit *unit, Pb__UnitReport *ret_report)
{
	const struct volume *v = unit->shell;

	if (!is_ours(unit))
		return false;
	pb__unit_report__init(ret_report);
	ret_report->volume = unit->volume;
	ret_report->generation = unit->pub->generation;
	ret_report->served = v && v->state == SERVING && !is_lost(v);
	ret_report->released =
		unit->pub->next_owner && (!v || v->state < STARTING || v->state > RELEASING);
	ret_report->stalled = v && v->stalled && !is_lost(v);
	ret_report->quiet =
		ret_report->served && sdt_now_ms(unit->node) - unit->heard_ms >= SDT_QUIET_MS;
	ret_report->revoked = unit->pub->revoked;
	ash_list_each(l, &unit->conns) {
		const struct sdt_conn *conn = ash_container_of(l, struct sdt_conn, unit_link);

		ret_report->sessions += conn->logged_in;
		if (conn->state >= SDT_CONN_CLOSING) /* it may still have I/O in flight */
			ret_report->revoked = 0;
	}
	return true;
}
