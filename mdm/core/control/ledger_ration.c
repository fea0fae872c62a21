// SPDX-License-Identifier: MIT
/*
 * Rationing bounds what a pool's reports can have missed, however late they are. In each round the
 * devices get allowances for thin writes (sds/core/device/allowance.c), and the next round begins
 * only when all have reported. A command is admitted if it fits even with the allowances spent.
 *
 * Devices enter a round at different times, so its reports can miss the allowances of that round
 * and of the one before. See docs/internals/capacity.md.
 */
#include <assert.h>
#include <stdlib.h>
#include <sys/param.h>

#include "common/base/clean.h"
#include "mdm/core/control/ledger.h"
#include "mdm/core/control/sealing.h"
#include "mdm/core/state/gate.h"
#include "mdm/core/state/reasons.h"
#include "mdm/core/state/tables.h"

#define ROUND_MS 250	   /* at least, unless a command or a write waits */
#define SCARCE_MS 1000	   /* of quick rounds; longer than a client's backoff */
#define SDS_COST_US 500	   /* quick rounds are this far apart for each SDS, */
#define VOLUME_COST_US 2   /* and for each volume */
#define LINGER_MS 10000	   /* after a command, for those that follow it */
#define POLL_MS 200	   /* in which a command that waits asks again */
#define OFFER_POLL_MS 6000 /* and a replication offer, which its source repeats */
#define ASK_MS 1000	   /* after which an SDS that has not answered a first round is asked, */
#define DOUBT_MS 3000	   /* and after which its earlier report is not relied on */
#define COUNTED 2	   /* rounds until the reports show all that preceded the rationing */
#define SETTLED 3	   /* rounds until every device withholds what a command has reserved */
#define HALVINGS 5	   /* in the search for the thin writes that a command tolerates */
#define UNBOUNDED (UINT64_MAX / 8)

static struct ledger_ration *ration_of(struct mdm_service *svc, uint64_t pool)
{
	return &svc_pool(svc, pool)->ledger.ration;
}

/* SDSs before 0.5.0 neither follow allowances nor answer rounds. */
static bool takes_part(struct mdm_service *svc, const Pb__Device *dev)
{
	return mdm_device_usable(svc->st, dev) && svc_dev(svc, dev->id)->stats.listed_round;
}

/* Whether a migration's growth is charged to @pool: it can still end there. */
static bool is_charged(const Pb__Pool *source, const Pb__Migration *m, uint64_t pool)
{
	return source->id == pool || (m->target == pool && !m->cancelled);
}

/* ---------------------------------------------------------------- rounds */

static bool has_migration(const struct mdm_state *st, uint64_t pool)
{
	MDM_EACH_MIGRATION(st, source, m)
		if (is_charged(source, m, pool))
			return true;
	return false;
}

static bool is_wanted(struct mdm_service *svc, const Pb__Pool *pool, uint64_t now)
{
	const struct ledger_ration *r = ration_of(svc, pool->id);

	return !pool->table &&
	       (now < r->until_ns || r->rounds < r->until_rounds || r->converting ||
		svc_pool(svc, pool->id)->ledger.overdrawn || has_migration(svc->st, pool->id));
}

/* Whether the devices of @other can allocate at the expense of @pool. */
static bool is_linked(const struct mdm_state *st, uint64_t pool, uint64_t other)
{
	const Pb__Pool *user = mdm_pool(st, other);

	if (user->sealing && user->sealing->cold_pool == pool)
		return true;
	MDM_EACH_MIGRATION(st, source, m)
		if (is_charged(source, m, pool) && (source->id == other || m->target == other))
			return true;
	return pool == other;
}

static uint64_t count_spenders(const struct mdm_state *st, uint64_t pool)
{
	uint64_t count = 0;

	MDM_EACH(st, PB__KIND__KIND_POOL, Pb__Pool, other) {
		if (other->table || !is_linked(st, pool, other->id))
			continue;
		MDM_EACH(st, PB__KIND__KIND_DEVICE, Pb__Device, dev)
			count += dev->pool == other->id;
	}
	return MAX(count, 1);
}

/* Half of what is certainly free. Return: extents for each of the @spenders. */
static uint64_t share_of(const struct ledger_ration *r, uint64_t room, uint64_t spenders)
{
	uint64_t missed = r->granted[0] + r->granted[1] + r->granted[2];
	uint64_t left = room - MIN(room, missed), extent_each = spenders * ASH_CHUNK_BYTES;
	uint64_t bytes = MAX(left / 2, MIN(left, extent_each));

	return (r->capped ? MIN(bytes, r->most) : bytes) / extent_each;
}

/*
 * Whether writes probably wait for the next round. The SDSs do not report that, but a primary that
 * has run out has grown by its allowance, between at most two reports.
 */
static bool is_spent(struct mdm_service *svc, uint64_t pool, uint64_t extents)
{
	MDM_EACH(svc->st, PB__KIND__KIND_DEVICE, Pb__Device, dev) {
		const struct svc_dev *d = svc_dev(svc, dev->id);

		if (d->stats.used > d->ledger.counted_used + extents / 2 * ASH_CHUNK_BYTES &&
		    is_linked(svc->st, pool, dev->pool))
			return true;
	}
	return false;
}

/* Small overlays share extents, so every device can take one for far less than its size. */
static uint64_t rounding_of(const struct mdm_state *st, const Pb__Pool *pool)
{
	uint64_t devices = 0;

	if (!mdm_gate_enabled(st, ASH_GATE_SMALL_OVERLAYS))
		return 0;
	MDM_EACH(st, PB__KIND__KIND_DEVICE, Pb__Device, dev)
		devices += dev->pool == pool->id;
	return devices * ASH_CHUNK_BYTES / ash_pool_replicas(pool);
}

static bool owes_answer(struct mdm_service *svc, const Pb__Device *dev)
{
	return takes_part(svc, dev) && svc_dev(svc, dev->id)->ledger.round != svc->ledger.round;
}

/*
 * Until rounds are counted, a device may have filled up since its report. It deducts that from its
 * own allowance, but those of the others then rely on limits, which an overdrawn pool lacks.
 */
static uint64_t doubted_room(struct mdm_service *svc, const Pb__Pool *pool)
{
	const struct ledger_pool *p = &svc_pool(svc, pool->id)->ledger;
	uint64_t open = 0;

	if (!p->ration.on || p->ration.rounds >= COUNTED || !p->overdrawn)
		return 0;
	MDM_EACH(svc->st, PB__KIND__KIND_DEVICE, Pb__Device, dev) {
		const Pb__DeviceStats *stats = &svc_dev(svc, dev->id)->stats;

		if (dev->pool == pool->id && owes_answer(svc, dev))
			open += stats->free - MIN(stats->free, stats->kept);
	}
	return open / ash_pool_replicas(pool);
}

static bool must_revoke(struct mdm_service *svc, const Pb__Pool *pool, uint64_t now)
{
	const struct ledger_pool *p = &svc_pool(svc, pool->id)->ledger;
	uint64_t doubted;

	if (!p->ration.extents || now < svc->ledger.round + DOUBT_MS * SVC_MS)
		return false;
	doubted = doubted_room(svc, pool);
	return doubted && doubted + p->ration.granted[0] + p->ration.granted[1] > p->room;
}

static void grant(struct mdm_service *svc, const Pb__Pool *pool, bool answered, uint64_t now)
{
	const struct ledger_pool *p = &svc_pool(svc, pool->id)->ledger;
	struct ledger_ration *r = ration_of(svc, pool->id);
	uint64_t spenders = count_spenders(svc->st, pool->id), room;
	uint64_t available = p->room - MIN(p->room, rounding_of(svc->st, pool));
	uint64_t withheld = r->converting + doubted_room(svc, pool);
	bool exhausted;

	if (r->on && !r->full && is_spent(svc, pool->id, r->extents))
		svc->ledger.scarce_ns = now + SCARCE_MS * SVC_MS;
	if (answered) {
		r->granted[2] = r->granted[1];
		r->granted[1] = r->granted[0];
		r->granted[0] = 0;
	}
	/* A pool with too few fault units has no capacity, but takes writes. */
	room = p->capacity ? available - MIN(available, withheld) : UNBOUNDED / 8;
	/* A returning replica can take its device beyond its limit, which only later reports show.
	 */
	if (p->overdrawn)
		r->until_rounds = MAX(r->until_rounds, r->rounds + COUNTED);
	r->on = true;
	r->capped = now < r->awaited_ns;
	/* What is withheld and the strays may delay writes, but must not fail them. */
	exhausted = p->capacity && available < spenders * ASH_CHUNK_BYTES;
	r->full = exhausted && !p->freeing;
	r->freeing = exhausted && p->freeing;
	r->extents = share_of(r, room, spenders);
	/* The allowances of the previous leader are not known. */
	if (r->rounds < COUNTED && has_migration(svc->st, pool->id))
		r->extents = 0;
	assert(!r->full || !r->extents);
	assert(r->extents * spenders * ASH_CHUNK_BYTES <= room);
	r->granted[0] += r->extents * spenders * ASH_CHUNK_BYTES;
	/* It all fits, even if the reports show none of the allowances of three rounds. */
	assert(!r->extents || r->granted[0] + r->granted[1] + r->granted[2] <= room);
	assert(!r->capped || r->extents * spenders * ASH_CHUNK_BYTES <= r->most);
	svc_trace(svc, ASH_LOG_DEBUG, "event=allowance pool=%s extents=%llu room=%llu full=%d",
		  pool->name, (unsigned long long)r->extents, (unsigned long long)room, r->full);
}

static bool is_answered(struct mdm_service *svc)
{
	MDM_EACH(svc->st, PB__KIND__KIND_DEVICE, Pb__Device, dev)
		if (ration_of(svc, dev->pool)->on && owes_answer(svc, dev))
			return false;
	return true;
}

/* A round costs two heartbeats of each SDS, and a pass over the volumes. */
static uint64_t round_ns(const struct mdm_service *svc, uint64_t now)
{
	uint64_t cost_us = svc->st->table[PB__KIND__KIND_SDS].count * SDS_COST_US +
			   svc->st->table[PB__KIND__KIND_VOLUME].count * VOLUME_COST_US;

	return now < svc->ledger.scarce_ns ? MIN(cost_us * 1000, ROUND_MS * SVC_MS)
					   : ROUND_MS * SVC_MS;
}

static bool is_quick(const struct mdm_service *svc, uint64_t now)
{
	return round_ns(svc, now) < ROUND_MS * SVC_MS;
}

static bool is_rationed(struct mdm_service *svc, uint64_t domain)
{
	MDM_EACH(svc->st, PB__KIND__KIND_POOL, Pb__Pool, pool)
		if (pool->domain == domain && ration_of(svc, pool->id)->on)
			return true;
	return false;
}

/* The SDSs learn of a round from the replies to their heartbeats. */
static void announce_round(struct mdm_service *svc)
{
	MDM_EACH(svc->st, PB__KIND__KIND_DOMAIN, Pb__Domain, domain)
		if (is_rationed(svc, domain->id))
			svc_request_heartbeats(svc, domain->id);
}

bool ledger_round_is_due(struct mdm_service *svc, uint64_t now)
{
	const struct svc_ledger *l = &svc->ledger;
	bool early = !l->hurry && now < l->round + round_ns(svc, now), due = false;

	/* A command that is being proposed has been admitted, but is not charged yet. */
	if (!l->known || svc->taking_room)
		return false;
	if (!early && l->round && is_answered(svc))
		return true;
	/* A late report delays neither a pool's first round nor the end of a command's cap. */
	MDM_EACH(svc->st, PB__KIND__KIND_POOL, Pb__Pool, pool) {
		const struct ledger_ration *r = ration_of(svc, pool->id);

		due |= r->on ? !early && r->capped && now >= r->awaited_ns
			     : is_wanted(svc, pool, now);
		due |= must_revoke(svc, pool, now);
	}
	return due;
}

void ledger_begin_round(struct mdm_service *svc, uint64_t now)
{
	struct svc_ledger *l = &svc->ledger;
	bool answered = is_answered(svc), any = false, first = false;

	assert(l->known && !svc->taking_room);
	MDM_EACH(svc->st, PB__KIND__KIND_POOL, Pb__Pool, pool) {
		struct ledger_ration *r = ration_of(svc, pool->id);
		bool was_on = r->on;

		r->rounds += r->on && answered;
		if (is_wanted(svc, pool, now) || (r->on && !answered))
			grant(svc, pool, answered, now);
		else
			*r = (struct ledger_ration){0};
		any |= r->on;
		first |= r->on && !was_on;
		/* Only now: this round's reservations are the first to show the conversion. */
		if (r->converting && ledger_seals_are_current(svc, pool->id)) {
			r->converting = 0;
			r->until_rounds = r->rounds + SETTLED;
		}
	}
	MDM_EACH(svc->st, PB__KIND__KIND_DEVICE, Pb__Device, dev)
		svc_dev(svc, dev->id)->ledger.counted_used = svc_dev(svc, dev->id)->stats.used;
	if (answered)
		l->answered_round = l->round;
	l->round = any ? MAX(now, l->round + 2) : 0;
	l->round_version = svc->st->version;
	l->hurry = false;
	if (first || is_quick(svc, now))
		announce_round(svc);
}

void ledger_skip_round(struct mdm_service *svc, uint64_t now)
{
	if (svc->ledger.round || !svc->ledger.known)
		return;
	MDM_EACH(svc->st, PB__KIND__KIND_POOL, Pb__Pool, pool)
		if (is_wanted(svc, pool, now))
			return;
	svc->ledger.round_version = svc->st->version;
}

/* The source's allowance does not provide for a migration that has begun during the round. */
static bool is_listed(const struct mdm_service *svc, const Pb__Pool *source, const Pb__Migration *m,
		      uint64_t pool)
{
	const Pb__Pool *table = source->id == pool ? mdm_pool(svc->st, m->table) : NULL;

	return is_charged(source, m, pool) &&
	       (!table || table->version <= svc->ledger.round_version);
}

static Pb__Allowance *new_allowance(struct mdm_service *svc, uint64_t pool)
{
	const struct ledger_ration *r = ration_of(svc, pool);
	Pb__Allowance *a;
	size_t count = 0;

	MDM_EACH_MIGRATION(svc->st, source, m)
		count += is_charged(source, m, pool);
	a = ash_xcalloc(1, sizeof(*a) + count * sizeof(*a->vtrees));
	pb__allowance__init(a);
	a->pool = pool;
	a->extents = r->extents;
	a->full = r->full;
	a->freeing = r->freeing;
	a->vtrees = (uint64_t *)(a + 1);
	MDM_EACH_MIGRATION(svc->st, source, m)
		if (is_listed(svc, source, m, pool))
			a->vtrees[a->n_vtrees++] = m->vtree;
	return a;
}

/* Until rounds bound it, only the devices know how much the pool has grown since their reports. */
static void tell_counted(struct mdm_service *svc, const Pb__Heartbeat *beat, Pb__Allowance *a)
{
	Pb__CountedUse *next;

	a->counted =
		(Pb__CountedUse **)ash_xcalloc(beat->n_devices, sizeof(void *) + sizeof(*next));
	next = (Pb__CountedUse *)(a->counted + beat->n_devices);
	for (size_t i = 0; i < beat->n_devices; i++) {
		const Pb__Device *dev = mdm_device(svc->st, beat->devices[i]->device);

		if (!dev || dev->pool != a->pool)
			continue;
		pb__counted_use__init(next);
		next->device = dev->id;
		next->used = svc_dev(svc, dev->id)->ledger.counted_used;
		a->counted[a->n_counted++] = next++;
	}
}

void ledger_tell_round(struct mdm_service *svc, uint64_t domain, const Pb__Heartbeat *beat,
		       Pb__HeartbeatReply *reply)
{
	const struct svc_ledger *l = &svc->ledger;
	const Pb__Device *first;

	if (!beat->n_devices || !beat->devices[0]->listed_round)
		return;
	first = mdm_device(svc->st, beat->devices[0]->device);
	reply->round_version = l->round_version;
	if (!l->round)
		return;
	MDM_EACH(svc->st, PB__KIND__KIND_POOL, Pb__Pool, pool) {
		const struct ledger_ration *r = ration_of(svc, pool->id);

		if (pool->domain != domain || !r->on)
			continue;
		reply->list_nodes |= !r->extents && !r->full; /* writes wait for the next round */
		reply->allowances = (Pb__Allowance **)mdm_list_grow((void *)reply->allowances,
								    reply->n_allowances);
		reply->allowances[reply->n_allowances++] = new_allowance(svc, pool->id);
		if (r->rounds >= COUNTED)
			continue;
		tell_counted(svc, beat, reply->allowances[reply->n_allowances - 1]);
		reply->list_nodes |= first && owes_answer(svc, first) &&
				     svc_now(svc) >= l->round + ASK_MS * SVC_MS;
	}
	if (!reply->n_allowances)
		return;
	assert(l->known);
	reply->round = l->round;
	reply->list_nodes |= l->hurry || is_quick(svc, svc_now(svc));
}

void ledger_free_round(Pb__HeartbeatReply *reply)
{
	for (size_t i = 0; i < reply->n_allowances; i++) {
		free((void *)reply->allowances[i]->counted);
		free(reply->allowances[i]);
	}
	free((void *)reply->allowances);
}

/* ---------------------------------------------------------------- confirmation */

/* Whether @cmd depends on the usage of @pool, and its devices can be rationed. */
static bool needs_confirmation(struct mdm_service *svc, const Pb__Command *cmd,
			       const Pb__Pool *pool)
{
	MDM_EACH(svc->st, PB__KIND__KIND_DEVICE, Pb__Device, dev)
		if (dev->pool == pool->id && takes_part(svc, dev))
			return !ledger_fits(svc, cmd, pool, UNBOUNDED);
	return false;
}

static bool is_counted(struct mdm_service *svc, const Pb__Pool *pool)
{
	return ration_of(svc, pool->id)->rounds >= COUNTED;
}

/* The most that thin writes can add to the reported charges of @pool before they are restrained. */
static uint64_t thin_growth(struct mdm_service *svc, const Pb__Pool *pool)
{
	const struct ledger_ration *r = ration_of(svc, pool->id);
	uint64_t sizes = 0;

	if (is_counted(svc, pool))
		return r->granted[0] + r->granted[1] + r->granted[2] + r->converting;
	if (mdm_sealing_in_use(pool) || mdm_pool_holds_shards(svc->st, pool->id))
		return UNBOUNDED;
	MDM_EACH(svc->st, PB__KIND__KIND_VOLUME, Pb__Volume, vol)
		if (vol->thin && mdm_volume_counts_in(svc->st, vol, pool->id))
			sizes = MIN(sizes + vol->size, UNBOUNDED);
	return sizes;
}

/* The pool that @cmd migrates a volume from, if that is not @pool; else NULL. */
static const Pb__Pool *other_source(const struct mdm_state *st, const Pb__Command *cmd,
				    const Pb__Pool *pool)
{
	const Pb__Volume *vol =
		cmd->c_case == PB__COMMAND__C_MIGRATE ? mdm_volume(st, cmd->migrate->volume) : NULL;

	return vol && vol->pool != pool->id ? mdm_pool(st, vol->pool) : NULL;
}

/*
 * The seal reports lack a primary's chunks after its failure or a handover, and a vtree's at the
 * end of its migration. The charges for their conversion are missing with them.
 */
static uint64_t unreported_conversions(struct mdm_service *svc, const Pb__Pool *pool)
{
	bool current = ledger_seals_are_current(svc, pool->id);

	/* A queued vtree's mirrors are released before the seal reports show its new stubs. */
	MDM_EACH_MIGRATION(svc->st, source, m)
		if (is_charged(source, m, pool->id) &&
		    mdm_sealing_in_use(m->table ? mdm_pool(svc->st, m->table) : source))
			current &= m->table && seal_is_current(seal_table(svc, m->table));
	return current ? 0 : ledger_unreported_stubs(svc, pool) * ASH_CHUNK_BYTES;
}

/* By how much @cmd's claim can exceed the reported one, for other reasons than thin writes. */
static uint64_t claim_error(struct mdm_service *svc, const Pb__Command *cmd, const Pb__Pool *pool,
			    uint64_t asked_ns)
{
	const Pb__Pool *converted = ledger_converted_table(svc->st, cmd);
	bool fresh = is_counted(svc, pool) && svc->ledger.answered_round >= asked_ns;

	if (converted)
		return fresh ? ledger_unreported_stubs(svc, converted) * ASH_CHUNK_BYTES
			     : UNBOUNDED;
	if (cmd->c_case == PB__COMMAND__C_MIGRATE)
		return is_counted(svc, pool) ? 0 : UNBOUNDED;
	/* These reserve again what a thick volume has written, which needs no allowance. */
	if (!fresh &&
	    (cmd->c_case == PB__COMMAND__C_SNAPSHOT || cmd->c_case == PB__COMMAND__C_REVERT))
		return svc_pool(svc, pool->id)->ledger.unwritten;
	return 0;
}

/* Rations @pool, with allowances of @most at most. */
static void demand(struct mdm_service *svc, const Pb__Command *cmd, const Pb__Pool *pool,
		   uint64_t most)
{
	struct ledger_ration *r = ration_of(svc, pool->id);

	r->most = most;
	r->most_round = svc->ledger.round;
	r->awaited_ns = svc_now(svc) +
			(cmd->c_case == PB__COMMAND__C_SDR ? OFFER_POLL_MS : POLL_MS) * SVC_MS;
	svc->ledger.hurry = true;
	r->until_ns = svc_now(svc) + LINGER_MS * SVC_MS;
}

/* An allowance with which @cmd would fit: three rounds of two pools can be outstanding. */
static uint64_t tolerated(struct mdm_service *svc, const Pb__Command *cmd, const Pb__Pool *pool)
{
	const struct ledger_pool *p = &svc_pool(svc, pool->id)->ledger;

	if (svc_now(svc) < p->ration.awaited_ns && p->ration.most_round == svc->ledger.round)
		return p->ration.most; /* one search per round */
	for (unsigned i = 1; i <= HALVINGS; i++)
		if (ledger_fits(svc, cmd, pool, p->room >> i))
			return (p->room >> i) / 8;
	return 0;
}

static bool is_confirmed_in(struct mdm_service *svc, const Pb__Command *cmd, const Pb__Pool *pool,
			    uint64_t asked_ns)
{
	const Pb__Pool *source = other_source(svc->st, cmd, pool);
	uint64_t unseen = thin_growth(svc, pool) + claim_error(svc, cmd, pool, asked_ns);

	unseen += ledger_unknown_shards(svc, pool) / ash_pool_replicas(pool);
	unseen += ledger_underscaled(svc, pool);
	if (!ledger_converted_table(svc->st, cmd))
		unseen += unreported_conversions(svc, pool);
	if (source)
		unseen += is_counted(svc, source) ? thin_growth(svc, source) : UNBOUNDED;
	return ledger_fits(svc, cmd, pool, unseen);
}

/*
 * The command must fit in all of its pools in the same round, and a migration's source bears on the
 * others. They therefore share the smallest cap, and keep it while any of them is unconfirmed.
 */
static void demand_in_all(struct mdm_service *svc, const Pb__Command *cmd)
{
	uint64_t most = UINT64_MAX;

	MDM_EACH(svc->st, PB__KIND__KIND_POOL, Pb__Pool, pool) {
		uint64_t own =
			needs_confirmation(svc, cmd, pool) ? tolerated(svc, cmd, pool) : most;

		most = MIN(most, own);
	}
	MDM_EACH(svc->st, PB__KIND__KIND_POOL, Pb__Pool, pool) {
		if (!needs_confirmation(svc, cmd, pool))
			continue;
		demand(svc, cmd, pool, most);
		if (other_source(svc->st, cmd, pool))
			demand(svc, cmd, other_source(svc->st, cmd, pool), most);
	}
}

/* The rationing lasts until the devices withhold what the command takes. */
static void hold(struct mdm_service *svc, const Pb__Command *cmd, const Pb__Pool *pool)
{
	const Pb__Pool *converted = ledger_converted_table(svc->st, cmd);
	const Pb__Pool *source = other_source(svc->st, cmd, pool);
	struct ledger_ration *r = ration_of(svc, pool->id);

	r->until_ns = svc_now(svc) + LINGER_MS * SVC_MS;
	r->until_rounds = r->rounds + SETTLED;
	r->awaited_ns = 0;
	if (source && cmd->migrate->pool == pool->id)
		for (unsigned i = 0; i < 2; i++)
			r->granted[i] += ration_of(svc, source->id)->granted[i];
	/* The map shows a migration and the end of sealing; only reports show other conversions. */
	if (cmd->c_case == PB__COMMAND__C_POOL_SET && ledger_unseals_into(svc->st, cmd, pool)) {
		r->converting += ledger_unreported_stubs(svc, converted) * ASH_CHUNK_BYTES;
		/* Old reports would credit the pool with the shards in its cold pool. */
		if (ash_pool_sealing(pool).cold && mdm_pool_has_holder(pool, pool->id))
			r->converting += ledger_conversion_claim(svc, cmd, pool);
	} else if (cmd->c_case == PB__COMMAND__C_POOL_SET ||
		   (converted && cmd->c_case != PB__COMMAND__C_MIGRATE)) {
		r->converting += ledger_conversion_claim(svc, cmd, pool);
	}
}

struct ash_error ledger_confirm(struct mdm_service *svc, const Pb__Command *cmd, uint64_t asked_ns)
{
	const Pb__Pool *waits = NULL;

	MDM_EACH(svc->st, PB__KIND__KIND_POOL, Pb__Pool, pool)
		if (needs_confirmation(svc, cmd, pool) &&
		    !is_confirmed_in(svc, cmd, pool, asked_ns))
			waits = pool;
	if (waits) {
		demand_in_all(svc, cmd);
		return ash_error_make(ASH_E_STATE,
				      "the free space of storage pool \"%s\" is not confirmed: not "
				      "all SDSs have reported their current usage; try again",
				      waits->name);
	}
	MDM_EACH(svc->st, PB__KIND__KIND_POOL, Pb__Pool, pool)
		if (ration_of(svc, pool->id)->on && needs_confirmation(svc, cmd, pool))
			hold(svc, cmd, pool);
	return ash_error_ok();
}

/* ---------------------------------------------------------------- status */

/* As of the last tick. A pool with too few fault units has no capacity, but takes writes. */
static uint64_t free_bytes(struct mdm_service *svc, const Pb__Pool *pool)
{
	const struct ledger_pool *p = &svc_pool(svc, pool->id)->ledger;

	return p->capacity ? p->room : UINT64_MAX;
}

void ledger_warn_growth(struct mdm_service *svc, Pb__QueryReply *q, const Pb__Pool *source,
			const Pb__Migration *m, const char *volume)
{
	const Pb__Pool *pool = mdm_pool(svc->st, m->target);
	uint64_t extent_per_pg = (uint64_t)source->pg_count * ASH_CHUNK_BYTES, bytes;

	if (m->cancelled || (m->table && free_bytes(svc, source) < free_bytes(svc, pool)))
		pool = source;
	bytes = free_bytes(svc, pool);
	/* A small pool with many PGs has less than an extent for each even when it is empty. */
	if (!svc->ledger.known || ledger_thin_size(svc, m->vtree) <= bytes ||
	    (!ration_of(svc, pool->id)->full &&
	     bytes >= MIN(extent_per_pg, svc_pool(svc, pool->id)->ledger.capacity / 4)))
		return;
	mdm_reason_add(q, MDM_WARNING, "POOL_NEAR_FULL", "pool", pool->name,
		       "storage pool \"%s\": volume \"%s\" needs space here until its migration "
		       "ends, so its writes that need new space may be refused; %s",
		       pool->name, volume, room_advice(svc->st, pool->id));
	mdm_reasons_qualify_pool(svc->st, q, q->n_reasons - 1, pool);
}
