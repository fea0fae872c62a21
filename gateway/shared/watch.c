// SPDX-License-Identifier: MIT
#include "gateway/shared/watch.h"

#include <semaphore.h>
#include <string.h>

#include "common/base/clean.h"
#include "common/base/clock.h"
#include "gateway/deadline.h"
#include "gateway/request.h"

#define SECOND_NS 1000000000ull
#define TICK_S 1
#define SAMPLE_NS (5 * SECOND_NS)
#define MAP_NS (60 * SECOND_NS)
#define LEADER_WAIT_MS 2500 /* longer than an election */
#define RECHECK_MS 500

struct gw_watch {
	struct gw_cache *cache;
	struct gw_recorder *recorder;
	pthread_t thread;
	sem_t stop;
	uint64_t sample_due_ns, map_due_ns;
	pthread_mutex_t fetching; /* one request loads a new map; the others wait for it */
	pthread_mutex_t lock;	  /* protects the rest; only the thread changes those after @map */
	unsigned map_session;
	struct gw_map_text *map;
	Pb__Reply *status;
	bool status_from_leader;
	uint64_t leader_ns; /* when @status was a leader's */
	json_t *members;    /* not NULL while no MDM leads */
	char follower[GW_ADDRESS_BYTES];
};

static void keep_map(struct gw_watch *w, struct gw_map_text *map, unsigned session)
{
	pthread_mutex_lock(&w->lock);
	gw_map_text_unref(w->map);
	w->map = gw_map_text_ref(map);
	w->map_session = session;
	pthread_mutex_unlock(&w->lock);
}

/* Takes over @status. */
static void keep_status(struct gw_watch *w, Pb__Reply *status, bool from_leader)
{
	pthread_mutex_lock(&w->lock);
	ash_pb_free(w->status);
	w->status = status;
	w->status_from_leader = from_leader;
	w->leader_ns = ash_clock_ns();
	pthread_mutex_unlock(&w->lock);
}

struct gw_map_text *gw_watch_map(struct gw_watch *w, const struct gw_view *view,
				 struct ash_error *ret_err)
{
	unsigned session = gw_link_session(w->cache->link);
	struct timespec deadline = gw_deadline(10);
	struct gw_map_text *map = NULL;
	Pb__Reply *reply = NULL;

	*ret_err = ash_error_make(ASH_E_UNREACHABLE, "No map from the MDM leader");
	if (pthread_mutex_clocklock(&w->fetching, CLOCK_MONOTONIC, &deadline))
		return NULL;
	pthread_mutex_lock(&w->lock);
	if (w->map && w->map_session == session && gw_map_text_version(w->map) >= view->version)
		map = gw_map_text_ref(w->map);
	pthread_mutex_unlock(&w->lock);
	if (!map)
		reply = gw_cache_full_map(w->cache->link, ret_err);
	if (reply) {
		map = gw_map_text_new(reply);
		keep_map(w, map, session);
	}
	pthread_mutex_unlock(&w->fetching);
	return map;
}

static void follow_leader(struct gw_watch *w)
{
	uint64_t now = ash_clock_ns();
	struct gw_sample *sample;
	struct gw_view *view;
	struct ash_error err;

	if (now < w->sample_due_ns)
		return;
	w->sample_due_ns = (now / SAMPLE_NS + 1) * SAMPLE_NS;
	view = gw_cache_view(w->cache, &err);
	sample = view ? gw_cache_sample(w->cache, view, &err) : NULL;
	if (sample) {
		keep_status(w, ash_pb_clone(sample->reply), true);
		gw_recorder_take(w->recorder, w->cache->link, view, sample);
	}
	if (sample && now >= w->map_due_ns) {
		w->map_due_ns = now + MAP_NS;
		gw_map_text_unref(gw_watch_map(w, view, &err));
	}
	gw_sample_unref(sample);
	gw_view_unref(view);
}

/* ---------------------------------------------------------------- without a leader */

static Pb__Reply *ask(struct gw_watch *w, const char *address, const char *what,
		      struct ash_error *ret_err)
{
	Pb__Request req = PB__REQUEST__INIT;
	Pb__Query query = PB__QUERY__INIT;
	Pb__Reply *reply;

	query.what = (char *)what;
	query.tables = true;
	req.r_case = PB__REQUEST__R_QUERY;
	req.query = &query;
	reply = gw_link_call_member(w->cache->link, address, &req, ret_err);
	if (!reply || reply->r_case == PB__REPLY__R_QUERY)
		return reply;
	ash_pb_free(reply);
	*ret_err = ash_error_make(ASH_E_INTERNAL, "Incomplete reply from the MDM");
	return NULL;
}

/* Sets *@ret_applied, which stays 0 unless it answers. */
static json_t *probe(struct gw_watch *w, const Pb__MdmStatus *member, uint64_t *ret_applied)
{
	struct ash_error err;
	Pb__Reply *reply = ask(w, member->client_address, "mdm", &err);
	json_t *json = json_object();

	gw_set_number(json, "id", member->id);
	gw_set_text(json, "state", "down");
	gw_set_text(json, "why", reply ? "" : err.message);
	for (size_t i = 0; reply && i < reply->query->n_mdms; i++) {
		if (reply->query->mdms[i]->id != member->id)
			continue;
		gw_set_text(json, "state", reply->query->mdms[i]->state);
		*ret_applied = reply->query->mdms[i]->applied + 1;
	}
	ash_pb_free(reply);
	return json;
}

/* @ret_follower is the member that has applied most of the log. */
static json_t *probe_members(struct gw_watch *w, char ret_follower[GW_ADDRESS_BYTES])
{
	json_t *members = json_array();
	struct ash_error err;
	uint64_t most = 0;

	if (!w->status_from_leader) {
		Pb__Reply *status = ask(w, NULL, "status", &err);

		if (status)
			keep_status(w, status, false);
	}
	for (size_t i = 0; w->status && i < w->status->query->n_mdms; i++) {
		const Pb__MdmStatus *member = w->status->query->mdms[i];
		uint64_t applied = 0;

		json_array_append_new(members, probe(w, member, &applied));
		if (applied <= most)
			continue;
		most = applied;
		snprintf(ret_follower, GW_ADDRESS_BYTES, "%s", member->client_address);
	}
	return members;
}

static void take_followers_map(struct gw_watch *w, const char *follower)
{
	struct ash_error err;
	Pb__Reply *reply = ask(w, follower, "map", &err);
	const Pb__Map *map = reply ? reply->query->map : NULL;
	bool newer;

	pthread_mutex_lock(&w->lock);
	newer = map && map->system && (!w->map || gw_map_text_version(w->map) < map->version);
	pthread_mutex_unlock(&w->lock);
	if (newer) {
		struct gw_map_text *text = gw_map_text_new(reply);

		keep_map(w, text, 0);
		gw_map_text_unref(text);
	} else {
		ash_pb_free(reply);
	}
}

/* Takes over @members. */
static void set_outage(struct gw_watch *w, json_t *members, const char *follower)
{
	pthread_mutex_lock(&w->lock);
	json_decref(w->members);
	w->members = members;
	snprintf(w->follower, sizeof(w->follower), "%s", follower);
	pthread_mutex_unlock(&w->lock);
}

static void look(struct gw_watch *w)
{
	char follower[GW_ADDRESS_BYTES] = "";
	json_t *members;

	if (gw_link_has_leader(w->cache->link, LEADER_WAIT_MS)) {
		set_outage(w, NULL, "");
		follow_leader(w);
		return;
	}
	members = probe_members(w, follower);
	if (*follower && strcmp(follower, w->follower) != 0)
		take_followers_map(w, follower);
	if (gw_link_has_leader(w->cache->link, RECHECK_MS)) {
		json_decref(members);
		members = NULL;
	}
	set_outage(w, members, members ? follower : "");
}

static void *run(void *arg)
{
	struct gw_watch *w = arg;
	struct timespec deadline;

	do {
		look(w);
		deadline = gw_deadline(TICK_S);
	} while (sem_clockwait(&w->stop, CLOCK_MONOTONIC, &deadline));
	return NULL;
}

/* ---------------------------------------------------------------- for other threads */

static void watch_free(struct gw_watch *w)
{
	gw_recorder_free(w->recorder);
	gw_map_text_unref(w->map);
	ash_pb_free(w->status);
	json_decref(w->members);
	free(w);
}

struct gw_watch *gw_watch_start(struct gw_cache *cache, const char *state_dir)
{
	struct gw_watch *w = ash_xcalloc(1, sizeof(*w));

	w->cache = cache;
	w->recorder = gw_recorder_new(state_dir);
	sem_init(&w->stop, 0, 0);
	pthread_mutex_init(&w->fetching, NULL);
	pthread_mutex_init(&w->lock, NULL);
	if (!pthread_create(&w->thread, NULL, run, w))
		return w;
	watch_free(w);
	return NULL;
}

void gw_watch_stop(struct gw_watch *w)
{
	sem_post(&w->stop);
	pthread_join(w->thread, NULL);
	watch_free(w);
}

struct gw_recorder *gw_watch_recorder(struct gw_watch *w)
{
	return w->recorder;
}

bool gw_watch_is_leaderless(struct gw_watch *w, char ret_follower[GW_ADDRESS_BYTES])
{
	bool leaderless;

	pthread_mutex_lock(&w->lock);
	leaderless = w->members;
	memcpy(ret_follower, w->follower, GW_ADDRESS_BYTES);
	pthread_mutex_unlock(&w->lock);
	return leaderless;
}

bool gw_watch_last_state(struct gw_watch *w, struct gw_last_state *ret_state)
{
	bool known;

	pthread_mutex_lock(&w->lock);
	known = w->map && w->status && w->members;
	if (known) {
		json_int_t seconds = (json_int_t)((ash_clock_ns() - w->leader_ns) / SECOND_NS);

		ret_state->map = gw_map_text_ref(w->map);
		ret_state->status = ash_pb_clone(w->status);
		ret_state->outage =
			json_pack("{s:o, s:o}", "seconds",
				  w->status_from_leader ? json_integer(seconds) : json_null(),
				  "mdms", json_deep_copy(w->members));
	}
	pthread_mutex_unlock(&w->lock);
	return known;
}
