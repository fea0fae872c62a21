// SPDX-License-Identifier: MIT
/* The talk with the MDM: registration, heartbeats, the map. */
#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/clean.h"
#include "common/base/err.h"
#include "common/base/pb.h"
#include "proto/mgmt/ashlar.pb-c.h"
#include "sds/core/base/volume_class.h"
#include "sds/core/control/control.h"
#include "sds/core/control/network_test.h"
#include "sds/core/control/outvoted_query.h"
#include "sds/core/device/dev_cache.h"
#include "sds/core/seal/survey.h"
#include "sds/core/shard/shard.h"
#include "sds/core/store/sealing/store_seal.h"
#include "sds/core/store/store_usage.h"

/* A registration waits for the Raft log's disk: one that is given up while it is under way is
 * repeated and commits twice. */
#define REGISTER_MS 5000
#define CLIENTS_MS 100 /* within which those that can be reached have confirmed something */
/* The list of what each volume has on each device is sent so often up to 20 000 entries. With more
 * the pause grows, so that the MDM has no more to do. */
#define LIST_NS (2 * SEC)
#define LIST_MOST_NS (60 * SEC)
#define LIST_EACH_NS (LIST_NS / 20000)
#define LIST_SHORT 200 /* entries */

/* ------------------------------------------------------------ the map */

/* Removed and added again it is another one to its clients and peers. These would take what comes
 * over the connections that are there as from a server that does not lead, and answer none of it.
 */
static void become(struct sds *s, uint64_t id)
{
	if (s->self && s->self != id) {
		peer_close_all(s);
		session_close_all(s);
	}
	if (s->self != id)
		s->control->pending_seen = false;
	s->self = id;
}

static void map_moved(struct sds *s, const Pb__Map *update)
{
	const struct ash_map_sds *self = ash_map_sds_by_uuid(s->map, s->cfg.uuid);

	ash_net_mark(s->port->net, ash_map_marking(s->map));
	if (self)
		become(s, self->id);
	if (s->owners_changed) {
		s->owners_changed = false;
		dev_assign_owners(s);
		pg_locate_all(s);
	}
	snapshots_map_changed(s);
	space_follow_map(s, s->port->turn_ns);
	peer_refresh(s);
	lease_version_moved(s);
	pending_follow_map(s, update);
	s->devs_due = true;
	ash_list_each(l, &s->devs) {
		struct sds_dev *dev = ash_container_of(l, struct sds_dev, link);

		if (dev->state != DEV_OPEN)
			continue;
		sds_store_note_map(dev->store, ash_map_version(s->map), ash_map_mark(s->map),
				   ash_map_lease_ms(s->map), false);
		sds_store_note_incompat(dev->store, dev_gated_incompat(s));
	}
	if (update->n_sdss) {
		port_probe_start(s);
		pg_recheck_leases(s);
	}
	if (s->shell.map_applied)
		s->shell.map_applied(s->shell.shell, update, s->self);
}

void mdm_map_refused(struct sds *s, const Pb__Map *map, int err)
{
	sds_trace(s, ASH_LOG_WARN, "event=map_not_taken version=%llu base=%llu error=%d",
		  (unsigned long long)map->version, (unsigned long long)map->base_version, err);
	mdm_want_map(s);
}

static void take_map(struct sds *s, const Pb__Map *map)
{
	struct ash_map_watch watch = pg_map_watch(s);
	uint64_t before = ash_map_version(s->map);
	int err = ash_map_apply(s->map, map, &watch);

	/* Half a map could show a switch without its hold, or a layer without its parent. */
	if (err == -ENOMEM && (s->cuts || map->n_layers || s->layers_changed)) {
		sds_trace(s, ASH_LOG_ERROR, "event=map_not_taken why=\"out of memory\"");
		abort();
	}
	if (err)
		mdm_map_refused(s, map, err);
	if (ash_map_version(s->map) != before)
		map_moved(s, map);
}

void mdm_adopt_map(struct sds *s, const struct ash_map_revision *next, const Pb__Map *update)
{
	struct ash_map_watch watch = pg_map_watch(s);

	ash_map_adopt(s->map, next, update, &watch);
	map_moved(s, update);
}

static void got_map(void *arg, int result, const Pb__Reply *reply)
{
	struct sds *s = arg;

	s->control->getting_map = false;
	s->control->map_ns = sds_now(s) + (result ? 100 : 20) * MS;
	if (!result && reply->r_case == PB__REPLY__R_MAP)
		take_map(s, reply->map);
}

static void get_map(struct sds *s)
{
	Pb__Request req = PB__REQUEST__INIT;
	Pb__GetMap get = PB__GET_MAP__INIT;

	get.have_version = ash_map_version(s->map);
	req.r_case = PB__REQUEST__R_GET_MAP;
	req.get_map = &get;
	s->control->getting_map = true;
	s->map_wanted = false;
	s->ctl->ops->call(s->ctl, &req, 1000, got_map, s);
}

/* ------------------------------------------------------------ registration */

static void registered(void *arg, int result, const Pb__Reply *reply)
{
	struct sds *s = arg;
	uint64_t now = sds_now(s);

	s->control->registering = false;
	s->control->upload_wanted = !result && reply->r_case == PB__REPLY__R_SAVED_MAP;
	if (s->control->upload_wanted)
		s->control->upload_offset = reply->saved_map->offset;
	if (result || (reply->error && reply->error->code)) {
		bool waits = !result && reply->error->code == ASH_E_NOT_FOUND;

		s->control->register_ns = now + (waits ? 500 : 200) * MS;
		if (!result && (!s->control->told_ns || now > s->control->told_ns + 10 * SEC)) {
			s->control->told_ns = now;
			sds_trace(s, ASH_LOG_WARN, "event=not_registered code=%d why=\"%s\"",
				  reply->error->code, reply->error->message);
		}
		return;
	}
	s->control->told_ns = 0;
	if (reply->r_case == PB__REPLY__R_MAP)
		take_map(s, reply->map);
	if (!s->registered)
		sds_trace(s, ASH_LOG_NOTICE, "event=registered sds=%llu map=%llu",
			  (unsigned long long)s->self, (unsigned long long)ash_map_version(s->map));
	s->registered = s->control->ctl_up && !s->silenced;
	s->devs_due = s->control->pending_due = true;
	/* A new leader knows nothing of what is told seldom. */
	s->control->beat_due = ash_real_at(0);
	s->control->slow_beat_ns = s->control->clients_next_ns = s->control->clients_since_ns = 0;
}

static void register_now(struct sds *s)
{
	Pb__Request req = PB__REQUEST__INIT;
	Pb__SdsRegister reg = PB__SDS_REGISTER__INIT;
	Pb__SavedMapPart part = PB__SAVED_MAP_PART__INIT;
	Pb__Endpoint *endpoints[64], endpoint = PB__ENDPOINT__INIT;
	Pb__FoundDevice *found;
	Pb__FoundDevice **list;
	unsigned n = 0, count = 0;

	ash_list_each(l, &s->devs)
		count++;
	found = ash_xcalloc(count + 1, sizeof(*found));
	list = ash_xcalloc(count + 1, sizeof(*list));
	ash_list_each(l, &s->devs) {
		struct sds_dev *dev = ash_container_of(l, struct sds_dev, link);

		if ((dev->state != DEV_OPEN && dev->state != DEV_FOUND) ||
		    dev_cache_is_repairing(dev))
			continue;
		pb__found_device__init(&found[n]);
		dev_fill_found(dev, &found[n]);
		list[n] = &found[n];
		n++;
	}
	reg.uuid.data = s->cfg.uuid;
	reg.session.data = s->cfg.session;
	reg.uuid.len = reg.session.len = 16;
	endpoint.ip.data = s->cfg.endpoint.ip;
	endpoint.ip.len = 16;
	endpoint.port = (uint32_t)s->cfg.endpoint.port + s->cfg.reactor;
	endpoint.transport = s->cfg.endpoint.transport;
	endpoints[0] = &endpoint;
	reg.n_endpoints = 1;
	reg.endpoints = endpoints;
	reg.n_devices = n;
	reg.devices = list;
	/* One that was removed has got maps since that leave out all that is not its own: added
	 * again, it needs the whole. */
	reg.map_version = ash_map_sds_by_uuid(s->map, s->cfg.uuid) ? ash_map_version(s->map) : 0;
	reg.map_mark = ash_map_mark(s->map);
	reg.row_gen = s->row_gen;
	reg.system.data = (uint8_t *)ash_map_system_uuid(s->map);
	reg.system.len = 16;
	part.offset = s->control->upload_offset;
	reg.saved_map = s->control->upload_wanted ? &part : NULL;
	if (s->shell.report_saved_map)
		s->shell.report_saved_map(s->shell.shell, &reg);
	req.r_case = PB__REQUEST__R_SDS_REGISTER;
	req.sds_register = &reg;
	s->control->registering = true;
	s->ctl->ops->call(s->ctl, &req, REGISTER_MS, registered, s);
	free(found);
	free(list);
}

void mdm_session(void *owner, bool up)
{
	struct sds *s = owner;

	s->control->ctl_up = up;
	s->registered = false;
	s->control->register_ns = s->mdm_since_ns = 0;
}

void mdm_push(void *owner, const Pb__Push *push)
{
	struct sds *s = owner;

	if (push->p_case == PB__PUSH__P_MAP)
		take_map(s, push->map);
	else if (push->p_case == PB__PUSH__P_DATA_KEYS)
		auth_update(s, push->data_keys);
	else if (push->p_case == PB__PUSH__P_NETWORK_TEST)
		network_test_start(s, push->network_test);
	else if (push->p_case == PB__PUSH__P_OUTVOTED)
		outvoted_query_start(s, push->outvoted);
	else if (push->p_case == PB__PUSH__P_WITNESSED && s->shell.witness_labels)
		s->shell.witness_labels(s->shell.shell, push->witnessed);
	else if (push->p_case == PB__PUSH__P_FAULT_POLL_NOW)
		sds_fault_poll_soon(s);
	else if (push->p_case == PB__PUSH__P_HEARTBEAT_NOW && !s->cfg.reactor)
		s->report_due = true; /* the other reactors join it */
}

/* ------------------------------------------------------------ heartbeats */

/* While others do not hear us, the MDM wants to know who does. It decides by that in the first
 * seconds, and it may last for days: then thousands are not asked with each heartbeat. */
static void ask_clients(struct sds *s, bool wanted)
{
	uint64_t now = sds_now(s), pause, most;

	if (!wanted) {
		s->control->clients_asked_ns = s->control->clients_next_ns =
			s->control->clients_since_ns = 0;
		return;
	}
	if (!s->control->clients_since_ns)
		s->control->clients_since_ns = now;
	if (s->control->clients_asked_ns || now < s->control->clients_next_ns)
		return;
	pause = session_ask_clients(s) * MS;
	most = (now - s->control->clients_since_ns) / 4;
	s->control->clients_next_ns = now + (pause < most ? pause : most);
	s->control->clients_asked_ns = s->busy_ns = sds_now(s); /* turns at rest are not measured */
}

/* The questions go out at the end of a turn. That may have taken long, and who is slow is not cut
 * off. */
static void put_clients(struct sds *s, Pb__Heartbeat *hb, uint64_t now)
{
	uint64_t turn = now - s->control->last_turn_ns, worst = s->control->worst_turn_ms * MS;

	if (!s->control->clients_asked_ns ||
	    now < s->control->clients_asked_ns + CLIENTS_MS * MS + (turn > worst ? turn : worst))
		return;
	s->control->clients_asked_ns = 0;
	hb->clients_counted = true;
	hb->reached_sdcs = session_count_clients(s, &hb->clients, &hb->clients_lost);
	hb->n_reached_sdcs = hb->clients;
}

/* The MDM lacks the list, or would count with numbers that are far from true. */
static void list_soon(struct sds *s)
{
	if (s->control->slow_beat_ns > s->control->listed_ns + LIST_NS)
		s->control->slow_beat_ns = s->control->listed_ns + LIST_NS;
}

static void listed(struct sds *s, uint64_t now, uint64_t entries)
{
	uint64_t pause = entries * LIST_EACH_NS;

	s->control->list_cost_ns = pause;
	pause = pause > LIST_NS ? pause : LIST_NS;
	s->control->listed_ns = now;
	s->barrier_due = false;
	s->control->slow_beat_ns = now + (pause < LIST_MOST_NS ? pause : LIST_MOST_NS);
}

static bool use_has_changed(const struct sds *s)
{
	ash_list_each(l, &s->devs) {
		const struct sds_dev *dev = ash_container_of(l, struct sds_dev, link);
		struct sds_store_stats st;

		if (dev->state != DEV_OPEN)
			continue;
		sds_store_stats(dev->store, &st);
		if (st.used != dev->listed)
			return true;
	}
	return false;
}

/* A command or a merge waits for a confirmation, which comes with the list of nodes. */
static bool barrier_is_due(const struct sds *s, uint64_t now)
{
	return s->barrier_due && now >= s->control->listed_ns + s->control->list_cost_ns;
}

/* A short list follows every change, so that the MDM's sums by node agree with the totals. */
static bool list_is_due(const struct sds *s, uint64_t now)
{
	const struct sds_control *c = s->control;

	return now >= c->slow_beat_ns || barrier_is_due(s, now) ||
	       (c->list_cost_ns <= LIST_SHORT * LIST_EACH_NS && use_has_changed(s));
}

/* A thousandth of the device is less than what is left free for errors like this. */
static bool used_moved(const struct sds_dev *dev, const struct sds_store_stats *st)
{
	uint64_t by = st->used > dev->listed ? st->used - dev->listed : dev->listed - st->used;

	return by > st->extents / 1000;
}

static void note_contact(struct sds *s, bool answered)
{
	if (!answered) {
		s->mdm_since_ns = 0;
		return;
	}
	s->mdm_answered_ns = sds_now(s);
	if (!s->mdm_since_ns)
		s->mdm_since_ns = s->mdm_answered_ns;
}

static void beaten(void *arg, int result, const Pb__Reply *reply)
{
	struct sds *s = arg;

	s->control->beating = false;
	if (result != -ECANCELED) /* the next heartbeat has replaced it */
		note_contact(s, !result && reply->r_case == PB__REPLY__R_HEARTBEAT &&
					reply->heartbeat->registered);
	if (result && s->cfg.reactors > 1)
		list_soon(s); /* the hub may have dropped it */
	if (result && result != -ECANCELED) {
		ash_htab_done(&s->control->listed_empty);
		roll_call_note_loss(s);
	}
	/* Any other lost list went with its session: the next one begins with another. */
	if (result || reply->r_case != PB__REPLY__R_HEARTBEAT)
		return;
	s->control->challenge = reply->heartbeat->challenge;
	roll_call_take(s, reply->heartbeat);
	share_update(s, reply->heartbeat);
	volume_class_heartbeat_reply(s, reply->heartbeat);
	shard_heartbeat_reply(s, reply->heartbeat);
	sample_heartbeat_reply(s, reply->heartbeat);
	snapshots_heartbeat_reply(s, reply->heartbeat);
	ask_clients(s, reply->heartbeat->count_clients);
	if (reply->heartbeat->count_clients)
		idle_survey(s);
	if (reply->heartbeat->list_nodes)
		list_soon(s);
	/* The other reactors join in. */
	s->report_due |= !s->cfg.reactor && barrier_is_due(s, sds_now(s));
	if (!reply->heartbeat->registered && s->registered) {
		s->registered = false;
		s->control->register_ns = 0;
	}
	/* A push may be on its way; if it is not here at the next beat, ask. */
	if (reply->heartbeat->map_version > ash_map_version(s->map)) {
		if (s->control->map_due)
			mdm_want_map(s);
		s->control->map_due = !s->control->map_due;
	} else {
		s->control->map_due = false;
	}
}

static void beaten_completely(void *arg, int result, const Pb__Reply *reply)
{
	roll_call_end_report(arg, !result && reply->r_case == PB__REPLY__R_HEARTBEAT &&
					  reply->heartbeat->registered);
	beaten(arg, result, reply);
}

/* What one heartbeat points into. */
#define RTT_SAMPLES 20u /* heartbeats per latency report; the MDM needs one every 5 s */

struct beat_lost {
	Pb__LostBlock block[SDS_LOST_MAX], *list[SDS_LOST_MAX];
};

struct beat {
	Pb__PeerLatency *latency, **latencies;
	size_t n_latencies;
	Pb__DeviceStats *dev;
	struct sds_damaged *damaged;
	struct sds_worn *worn;
	struct beat_lost *lost;
	struct sds_differing_report *differing;
	Pb__DeviceStats **devs;
	Pb__NodeUse *node;
	size_t n_devs, n_nodes, room_nodes;
	size_t *first_node;
	Pb__PeerSilent *silent;
	Pb__PeerSilent **silents;
	size_t n_silent;
	Pb__PgProgress *sync;
	Pb__PgProgress **syncs;
	size_t n_syncs;
};

static void put_node(void *arg, uint64_t node, uint64_t extents)
{
	struct beat *b = arg;

	if (b->n_nodes == b->room_nodes) {
		b->room_nodes = b->room_nodes ? 2 * b->room_nodes : 64;
		b->node = ash_xrealloc(b->node, b->room_nodes * sizeof(*b->node));
	}
	pb__node_use__init(&b->node[b->n_nodes]);
	b->node[b->n_nodes].node = node;
	b->node[b->n_nodes++].extents = extents;
}

static void put_lost(struct sds_dev *dev, struct beat_lost *room, Pb__DeviceStats *d)
{
	const struct sds_lost *lost = sds_store_review_lost(dev->store);

	d->lost = room->list;
	d->n_lost = lost->count;
	for (size_t i = 0; i < d->n_lost; i++) {
		d->lost[i] = &room->block[i];
		pb__lost_block__init(d->lost[i]);
		d->lost[i]->node = sds_twin_layer(lost->entry[i].node);
		d->lost[i]->offset = lost->entry[i].block * ASH_BLOCK_BYTES;
	}
}

static void put_speeds(const struct sds_dev *dev, Pb__DeviceStats *d)
{
	struct sds_speeds speeds = sds_store_speeds(dev->store);

	d->alone_ns = speeds.alone_ns;
	d->queued_ns = speeds.queued_ns;
	d->queued_depth_x10 = speeds.queued_depth_x10;
	d->read_ns_per_mib = speeds.read_ns_per_mib;
	d->write_ns_per_mib = speeds.write_ns_per_mib;
	d->flush_ns = speeds.flush_ns;
	d->link_mbit = dev->s->cfg.link_mbit;
}

static void put_nodes(struct sds_dev *dev, struct beat *b, const struct sds_store_stats *st,
		      bool slow)
{
	if (slow) {
		size_t before = b->n_nodes;

		sds_store_node_use(dev->store, put_node, b);
		for (size_t i = before; st->small_chunks && i < b->n_nodes; i++)
			b->node[i].overlay_entries =
				sds_store_overlay_entries_of(dev->store, b->node[i].node);
		/* Tables take space without a node. The MDM would read that as "not listed". */
		if (b->n_nodes == before && st->used)
			put_node(b, 0, 0);
		dev->listed = st->used;
	} else if (used_moved(dev, st)) {
		list_soon(dev->s);
	}
}

static void put_devices(struct sds *s, struct beat *b, bool slow)
{
	size_t count = 0;

	ash_list_each(l, &s->devs)
		count++;
	b->dev = ash_xcalloc(count + 1, sizeof(*b->dev));
	b->devs = ash_xcalloc(count + 1, sizeof(*b->devs));
	b->damaged = ash_xcalloc(count + 1, sizeof(*b->damaged));
	b->worn = ash_xcalloc(count + 1, sizeof(*b->worn));
	b->lost = ash_xcalloc(count + 1, sizeof(*b->lost));
	b->differing = ash_xcalloc(count + 1, sizeof(*b->differing));
	b->first_node = ash_xcalloc(count + 2, sizeof(*b->first_node));
	ash_list_each(l, &s->devs) {
		struct sds_dev *dev = ash_container_of(l, struct sds_dev, link);
		struct sds_store_stats st;
		Pb__DeviceStats *d = &b->dev[b->n_devs];

		if (dev->state != DEV_OPEN)
			continue;
		sds_store_stats(dev->store, &st);
		pb__device_stats__init(d);
		d->device = dev->id;
		d->used = st.used * ASH_CHUNK_BYTES;
		d->free = (st.extents - st.used - st.retired - st.mark_tables) * ASH_CHUNK_BYTES;
		d->shared_extents = st.shared_extents;
		d->used_cells = st.cells;
		d->small_chunks = st.small_chunks;
		d->gathering_backlog = st.gathering_backlog;
		space_report(dev, d, slow);
		d->refused = dev->refused;
		d->awaited_room = dev->awaited_room;
		d->incarnation = dev->label.incarnation;
		d->label_seq = sds_store_label(dev->store)->durable_seq;
		d->changed_seq = st.changed_seq;
		d->reads = st.reads;
		d->writes = st.writes;
		d->read_bytes = st.read_bytes;
		d->write_bytes = st.write_bytes;
		d->resync_bytes = dev->resync_blocks * ASH_BLOCK_BYTES;
		d->copied_rebuild_bytes = dev->copied_blocks[SDS_PACE_REBUILD] * ASH_BLOCK_BYTES;
		d->copied_rebalance_bytes =
			dev->copied_blocks[SDS_PACE_REBALANCE] * ASH_BLOCK_BYTES;
		d->copied_migration_bytes = dev->migrated_blocks * ASH_BLOCK_BYTES;
		d->checksum_errors = st.tally.ill[SDS_ILL_CHECKSUM];
		d->medium_errors = st.tally.ill[SDS_ILL_READ];
		d->write_errors = st.tally.ill[SDS_ILL_WRITE];
		d->timeouts = st.tally.ill[SDS_ILL_TIMEOUT];
		d->repaired = st.tally.healed;
		d->recent_errors = st.recent_errors;
		d->work = st.work;
		d->wait_ns = st.wait_ns;
		put_speeds(dev, d);
		dev_cache_report(dev, d);
		d->bad_blocks = dev->damage.blocks;
		damage_groups(dev, &b->damaged[b->n_devs]);
		d->damaged = b->damaged[b->n_devs].pg;
		d->n_damaged = b->damaged[b->n_devs].count;
		d->more_damaged = b->damaged[b->n_devs].more;
		damage_worn(dev, &b->worn[b->n_devs]);
		d->worn = b->worn[b->n_devs].pg;
		d->worn_pools = b->worn[b->n_devs].pool;
		d->n_worn = d->n_worn_pools = b->worn[b->n_devs].count;
		put_lost(dev, &b->lost[b->n_devs], d);
		differing_report(dev, &b->differing[b->n_devs], d);
		scrub_fill(dev, d);
		seal_report_begin(dev, d, slow);
		d->rebuild_over_bound = dev->pace.why[SDS_PACE_REBUILD].target.exceeded;
		d->rebalance_over_bound = dev->pace.why[SDS_PACE_REBALANCE].target.exceeded;
		d->rebuild_bytes = dev->moved_blocks[SDS_PACE_REBUILD] * ASH_BLOCK_BYTES;
		d->rebalance_bytes = dev->moved_blocks[SDS_PACE_REBALANCE] * ASH_BLOCK_BYTES;
		b->devs[b->n_devs] = d;
		b->first_node[b->n_devs++] = b->n_nodes;
		put_nodes(dev, b, &st, slow);
	}
	b->first_node[b->n_devs] = b->n_nodes;
	if (b->n_devs)
		b->dev[0].degraded_reads_total = shard_degraded_reads(s);
}

static bool lists_silent(const struct beat *b, uint64_t sds)
{
	for (size_t i = 0; i < b->n_silent; i++)
		if (b->silent[i].sds == sds)
			return true;
	return false;
}

static void put_silent(struct sds *s, struct beat *b, uint64_t now)
{
	size_t count = 0;

	for (struct sds_peer *p = s->peers; p; p = p->next)
		count++;
	b->silent = ash_xcalloc(count + 1, sizeof(*b->silent));
	b->silents = ash_xcalloc(count + 1, sizeof(*b->silents));
	for (struct sds_peer *p = s->peers; p; p = p->next) {
		if (!p->shared || !peer_silent(p, now) || lists_silent(b, p->sds))
			continue;
		pb__peer_silent__init(&b->silent[b->n_silent]);
		b->silent[b->n_silent].sds = p->sds;
		b->silent[b->n_silent].silent_ms =
			(uint32_t)((now - (p->mtu_blocked_ns ? p->mtu_blocked_ns : p->heard_ns)) /
				   MS);
		b->silents[b->n_silent] = &b->silent[b->n_silent];
		b->n_silent++;
	}
}

static void put_latencies(struct sds *s, struct beat *b, uint64_t now)
{
	size_t count = 0;

	for (struct sds_peer *p = s->peers; p; p = p->next)
		count++;
	b->latency = ash_xcalloc(count + 1, sizeof(*b->latency));
	b->latencies = ash_xcalloc(count + 1, sizeof(*b->latencies));
	for (struct sds_peer *p = s->peers; p; p = p->next) {
		uint64_t pending_ns =
			preq_out(&p->ask) && now > p->asked_ns ? now - p->asked_ns : 0;
		Pb__PeerLatency *l = &b->latency[b->n_latencies];

		if (!p->shared || !p->way_ns || peer_silent(p, now))
			continue;
		p->rtt_sum_ns += pending_ns > p->way_ns ? pending_ns : p->way_ns;
		if (++p->rtt_samples < RTT_SAMPLES)
			continue;
		pb__peer_latency__init(l);
		l->sds = p->sds;
		l->mean_us = (uint32_t)(p->rtt_sum_ns / RTT_SAMPLES / 1000);
		b->latencies[b->n_latencies++] = l;
		p->rtt_sum_ns = p->rtt_samples = 0;
	}
}

static void put_syncs(struct sds *s, struct beat *b)
{
	b->sync = ash_xcalloc(SYNCS_MAX, sizeof(*b->sync));
	b->syncs = ash_xcalloc(SYNCS_MAX, sizeof(*b->syncs));
	for (unsigned i = 0; i < SYNCS_MAX; i++) {
		const struct sds_sync *y = &s->repair->sync[i];
		Pb__PgProgress *p = &b->sync[b->n_syncs];

		if (!y->pg)
			continue;
		pb__pg_progress__init(p);
		p->pool = y->pg->pool->id;
		p->pg = y->pg->pg;
		p->done = y->done_blocks * ASH_BLOCK_BYTES;
		p->left = (uint64_t)(y->set.count - y->at) * ASH_CHUNK_BYTES;
		b->syncs[b->n_syncs++] = p;
	}
}

static void beat_free(struct sds *s, struct beat *b)
{
	for (size_t i = 0; i < b->n_devs; i++) {
		seal_report_end(s, &b->dev[i]);
		ash_pb_free(b->dev[i].usage);
	}
	free(b->dev);
	free(b->devs);
	free(b->damaged);
	free(b->worn);
	free(b->lost);
	free(b->differing);
	free(b->node);
	free(b->first_node);
	free(b->latency);
	free(b->latencies);
	free(b->silent);
	free(b->silents);
	free(b->sync);
	free(b->syncs);
}

static void beat(struct sds *s, uint64_t now)
{
	Pb__Request req = PB__REQUEST__INIT;
	Pb__Heartbeat hb = PB__HEARTBEAT__INIT;
	struct beat b = {0};
	bool due = list_is_due(s, now);
	bool complete = roll_call_begin_report(s, due, now), slow = complete || due;
	Pb__NodeUse **nodes;

	put_devices(s, &b, slow);
	put_silent(s, &b, now);
	put_latencies(s, &b, now);
	put_syncs(s, &b);
	nodes = ash_xcalloc(b.n_nodes + 1, sizeof(*nodes));
	for (size_t i = 0; i < b.n_nodes; i++)
		nodes[i] = &b.node[i];
	for (size_t i = 0; i < b.n_devs; i++) {
		b.dev[i].nodes = nodes + b.first_node[i];
		b.dev[i].n_nodes = b.first_node[i + 1] - b.first_node[i];
		b.dev[i].sampled_ns = ash_port_real_turn(s->port).ns;
	}
	if (slow)
		listed(s, now, b.n_nodes);
	hb.map_version = ash_map_version(s->map);
	hb.n_devices = b.n_devs;
	hb.devices = b.devs;
	hb.n_silent = b.n_silent;
	hb.silent = b.silents;
	hb.n_latencies = b.n_latencies;
	hb.latencies = b.latencies;
	hb.n_resync = b.n_syncs;
	hb.resync = b.syncs;
	put_clients(s, &hb, now);
	hb.worst_turn_ms = s->control->worst_turn_ms;
	hb.challenge = s->control->challenge;
	if (s->shell.check_saved_map)
		hb.map_save_error = (char *)s->shell.check_saved_map(s->shell.shell);
	hb.knows_roll_calls = true;
	hb.roll_call = roll_call_answer(s, complete);
	hb.session.data = s->cfg.session;
	hb.session.len = 16;
	hb.sds = s->self;
	hb.data_auth = auth_report(s);
	hb.io = sds_iostat_report_begin(s, now);
	snapshots_report_begin(s, &hb, slow);
	s->control->worst_turn_ms = 0;
	req.r_case = PB__REQUEST__R_HEARTBEAT;
	req.heartbeat = &hb;
	s->control->beating = true;
	s->ctl->ops->call(s->ctl, &req, 1000, complete ? beaten_completely : beaten, s);
	sds_iostat_report_end(s);
	snapshots_report_end(&hb);
	free(hb.reached_sdcs);
	free(nodes);
	beat_free(s, &b);
}

/* ------------------------------------------------------------ turn and tick */

void mdm_turn(struct sds *s)
{
	uint64_t now;

	if (!s->control->ctl_up || s->stopping || s->silenced)
		return;
	now = s->port->turn_ns;
	if (!s->registered && !s->control->registering && now >= s->control->register_ns)
		register_now(s);
	if (s->map_wanted && s->registered && !s->control->getting_map && now >= s->control->map_ns)
		get_map(s);
	mdm_report(s);
	if (s->control->roll_call.number)
		roll_call_turn(s, sds_now(s));
	if (s->report_due && s->registered)
		beat(s, sds_now(s));
}

void mdm_tick(struct sds *s, uint64_t now)
{
	struct ash_real_time real = ash_running_to_real(&s->port->clock, now);

	snapshots_label(s);
	/* mdm_turn() follows in this turn for the rest. */
	if (s->control->ctl_up && s->registered && !s->stopping &&
	    !ash_real_before(real, s->control->beat_due) &&
	    (!s->control->beating ||
	     ash_real_elapsed_ns(s->control->beat_due, real) >= s->cfg.heartbeat_ms * MS)) {
		s->control->beat_due = ash_real_add(real, s->cfg.heartbeat_ms * MS);
		beat(s, now);
	}
}
