// SPDX-License-Identifier: MIT
#include "gateway/snmp/watch.h"

#include <semaphore.h>
#include <stdio.h>
#include <string.h>

#include "common/base/clean.h"
#include "common/base/log.h"
#include "common/base/name.h"
#include "gateway/deadline.h"
#include "proto/mgmt/ashlar.pb-c.h"

#define TRAPS_MAX 1000
#define EVENTS_MAX 1000 /* per poll */
#define NO_LEADER "MDM_NO_LEADER"

struct alerts {
	struct mib_alert *list;
	size_t count;
};

struct snmp_watch {
	pthread_t thread;
	sem_t stop;
	unsigned interval_s;
	/* The thread's own. */
	struct gw_cache cache;
	char system[ASH_NAME_MAX + 1];
	unsigned health; /* 0 before the first poll */
	struct alerts alerts;
	uint32_t last_index;
	uint64_t last_event;
	bool follows_events;
	/* Shared. */
	pthread_mutex_t lock;
	struct snmp_values values; /* empty once taken */
	struct ash_list traps;
	size_t trap_count;
};

void snmp_trap_free(struct snmp_trap *trap)
{
	snmp_values_done(&trap->values);
	free(trap);
}

struct snmp_trap *snmp_watch_take_trap(struct snmp_watch *w)
{
	struct ash_list *node;

	pthread_mutex_lock(&w->lock);
	node = ash_list_pop(&w->traps);
	w->trap_count -= node != NULL;
	pthread_mutex_unlock(&w->lock);
	return node ? ash_container_of(node, struct snmp_trap, node) : NULL;
}

void snmp_watch_take_values(struct snmp_watch *w, struct snmp_values *values)
{
	pthread_mutex_lock(&w->lock);
	if (w->values.count) {
		snmp_values_done(values);
		*values = w->values;
		w->values = (struct snmp_values){0};
	}
	pthread_mutex_unlock(&w->lock);
}

/* Every trap starts with the system's name and health. Fill it, then queue it. */
static struct snmp_trap *trap_new(const struct snmp_watch *w, enum mib_notification type)
{
	struct snmp_trap *trap = ash_xcalloc(1, sizeof(*trap));

	trap->type = type;
	mib_put_health(&trap->values, w->system, w->health);
	return trap;
}

static void queue(struct snmp_watch *w, struct snmp_trap *trap)
{
	pthread_mutex_lock(&w->lock);
	ash_list_push_back(&w->traps, &trap->node);
	if (w->trap_count == TRAPS_MAX)
		snmp_trap_free(ash_container_of(ash_list_pop(&w->traps), struct snmp_trap, node));
	else
		w->trap_count++;
	pthread_mutex_unlock(&w->lock);
}

static void set_health(struct snmp_watch *w, unsigned health)
{
	bool changed = health != (w->health ? w->health : PB__HEALTH__HEALTH_OK + 1);

	w->health = health;
	if (changed)
		queue(w, trap_new(w, MIB_HEALTH_CHANGED));
}

/* ---------------------------------------------------------------- alerts */

static void queue_alert(struct snmp_watch *w, enum mib_notification type, const struct mib_alert *a)
{
	struct snmp_trap *trap = trap_new(w, type);

	mib_put_alert(&trap->values, a);
	queue(w, trap);
}

static void alerts_add(struct alerts *alerts, const char *code, const char *object,
		       Pb__Health severity, const char *message)
{
	alerts->list = ash_xrealloc(alerts->list, (alerts->count + 1) * sizeof(*alerts->list));
	alerts->list[alerts->count++] = (struct mib_alert){.severity = severity,
							   .code = ash_xstrdup(code),
							   .object = ash_xstrdup(object),
							   .message = ash_xstrdup(message)};
}

static void alerts_done(struct alerts *alerts)
{
	for (size_t i = 0; i < alerts->count; i++) {
		free(alerts->list[i].code);
		free(alerts->list[i].object);
		free(alerts->list[i].message);
	}
	free(alerts->list);
}

/* Messages contain changing numbers, so an alert is identified by its code and object. */
static struct mib_alert *find_unmatched(const struct alerts *alerts, const struct mib_alert *a)
{
	for (size_t i = 0; i < alerts->count; i++) {
		struct mib_alert *old = &alerts->list[i];

		if (old->index && !strcmp(old->code, a->code) && !strcmp(old->object, a->object))
			return old;
	}
	return NULL;
}

/* Takes over @now. An alert keeps its index for as long as it lasts. */
static void set_alerts(struct snmp_watch *w, struct alerts now)
{
	for (size_t i = 0; i < now.count; i++) {
		struct mib_alert *a = &now.list[i], *old = find_unmatched(&w->alerts, a);

		a->index = old ? old->index : ++w->last_index;
		if (!old || old->severity != a->severity)
			queue_alert(w, MIB_ALERT_RAISED, a);
		if (old)
			old->index = 0;
	}
	for (size_t i = 0; i < w->alerts.count; i++)
		if (w->alerts.list[i].index)
			queue_alert(w, MIB_ALERT_CLEARED, &w->alerts.list[i]);
	alerts_done(&w->alerts);
	w->alerts = now;
}

static void note_status(struct snmp_watch *w, const Pb__QueryReply *q)
{
	struct alerts now = {0};

	set_health(w, q->health + 1);
	for (size_t i = 0; i < q->n_reasons && i < q->n_reason_details; i++)
		alerts_add(&now, q->reason_details[i]->code, q->reason_details[i]->object,
			   q->reason_details[i]->severity, q->reasons[i]);
	set_alerts(w, now);
}

/* Nothing is known to have cleared, so the other alerts stay. */
static void note_outage(struct snmp_watch *w, const struct ash_error *err)
{
	struct alerts now = {0};

	if (w->health != MIB_HEALTH_UNKNOWN)
		ash_log(ASH_LOG_WARN, "event=poll_failed why=\"%s\"", err->message);
	set_health(w, MIB_HEALTH_UNKNOWN);
	for (size_t i = 0; i < w->alerts.count; i++) {
		const struct mib_alert *a = &w->alerts.list[i];

		if (strcmp(a->code, NO_LEADER))
			alerts_add(&now, a->code, a->object, a->severity, a->message);
	}
	alerts_add(&now, NO_LEADER, "", PB__HEALTH__HEALTH_FAILED, err->message);
	set_alerts(w, now);
}

/* ---------------------------------------------------------------- polling */

static Pb__Reply *ask_events(struct snmp_watch *w, uint64_t after, uint32_t limit)
{
	Pb__Request req = PB__REQUEST__INIT;
	Pb__Query query = PB__QUERY__INIT;
	struct ash_error err;
	Pb__Reply *reply;

	query.what = (char *)"events";
	query.after = after;
	query.limit = limit;
	req.r_case = PB__REQUEST__R_QUERY;
	req.query = &query;
	reply = gw_link_call(w->cache.link, &req, &err);
	if (reply && reply->r_case == PB__REPLY__R_QUERY)
		return reply;
	ash_pb_free(reply);
	return NULL;
}

/* Events also tell of trouble that began and ended between two polls. */
static void forward_events(struct snmp_watch *w)
{
	Pb__Reply *reply = ask_events(w, 0, 1);
	uint64_t newest = reply && reply->query->n_events ? reply->query->events[0]->seq : 0;

	/* The numbers start lower again after a restore from a backup. */
	if (reply && (!w->follows_events || newest < w->last_event)) {
		w->follows_events = true;
		w->last_event = newest;
	}
	ash_pb_free(reply);
	reply = newest > w->last_event ? ask_events(w, w->last_event, EVENTS_MAX) : NULL;
	for (size_t i = 0; reply && i < reply->query->n_events; i++) {
		const Pb__Event *event = reply->query->events[i];
		struct snmp_trap *trap;

		w->last_event = event->seq;
		if (event->severity == PB__SEVERITY__SEV_INFO)
			continue;
		trap = trap_new(w, MIB_EVENT);
		mib_put_event(&trap->values, event);
		queue(w, trap);
	}
	ash_pb_free(reply);
}

static bool read_cluster(struct snmp_watch *w, struct snmp_values *values,
			 struct ash_error *ret_err)
{
	struct gw_view *view = NULL;
	struct gw_sample *sample;
	struct ash_iostat totals = {0};
	Pb__Reply *io;

	if (gw_link_confirm_leader(w->cache.link, ret_err))
		view = gw_cache_view(&w->cache, ret_err);
	gw_cache_expire_sample(&w->cache);
	sample = view ? gw_cache_sample(&w->cache, view, ret_err) : NULL;
	io = sample ? gw_link_query(w->cache.link, "io-totals", 0, ret_err) : NULL;
	if (io) {
		ash_iostat_load(&totals, io->query->io, io->query->n_io);
		snprintf(w->system, sizeof(w->system), "%s", gw_view_system(view)->name);
		note_status(w, sample->status);
		mib_put_cluster(values, &(struct mib_cluster){view, sample, &totals});
		forward_events(w);
	}
	ash_iostat_done(&totals);
	ash_pb_free(io);
	gw_sample_unref(sample);
	gw_view_unref(view);
	return values->count;
}

static void poll_cluster(struct snmp_watch *w)
{
	struct snmp_values values = {0};
	struct ash_error err;

	if (!read_cluster(w, &values, &err))
		note_outage(w, &err);
	mib_put_health(&values, w->system, w->health);
	for (size_t i = 0; i < w->alerts.count; i++)
		mib_put_alert(&values, &w->alerts.list[i]);
	snmp_values_sort(&values);
	pthread_mutex_lock(&w->lock);
	snmp_values_done(&w->values);
	w->values = values;
	pthread_mutex_unlock(&w->lock);
}

static void *run(void *arg)
{
	struct snmp_watch *w = arg;
	struct timespec next;

	do {
		poll_cluster(w);
		next = gw_deadline(w->interval_s);
	} while (sem_clockwait(&w->stop, CLOCK_MONOTONIC, &next));
	return NULL;
}

struct snmp_watch *snmp_watch_start(struct gw_link *link, unsigned interval_s)
{
	struct snmp_watch *w = ash_xcalloc(1, sizeof(*w));

	w->interval_s = interval_s;
	w->cache.link = link;
	pthread_mutex_init(&w->cache.lock, NULL);
	pthread_mutex_init(&w->lock, NULL);
	sem_init(&w->stop, 0, 0);
	ash_list_init(&w->traps);
	mib_put_health(&w->values, "", MIB_HEALTH_UNKNOWN);
	if (!pthread_create(&w->thread, NULL, run, w))
		return w;
	snmp_values_done(&w->values);
	free(w);
	return NULL;
}

void snmp_watch_stop(struct snmp_watch *w)
{
	struct snmp_trap *trap;

	sem_post(&w->stop);
	pthread_join(w->thread, NULL);
	while ((trap = snmp_watch_take_trap(w)))
		snmp_trap_free(trap);
	snmp_values_done(&w->values);
	alerts_done(&w->alerts);
	gw_cache_done(&w->cache);
	free(w);
}
