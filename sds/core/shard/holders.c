// SPDX-License-Identifier: MIT
/* Other devices as holders: their health and free space, the choice among them, and hints. */
#include <sys/param.h>

#include "common/base/clean.h"
#include "sds/core/shard/shard_int.h"

#define PROBE_NS SEC	   /* between two reads of a suspect */
#define AVOID_NS (3 * SEC) /* a suspect gets no new shard for so long */
#define HINTS_MAX 4096u	   /* in flight */
#define HINT_AGAIN_NS SEC
#define PRESSED_PCT 3 /* of a holder, free beyond what it withholds */

struct shard_holder *holder_of(struct sds_shards *sh, uint64_t device)
{
	struct shard_holder *holder = ash_htab_get(&sh->holders, device);

	if (holder)
		return holder;
	holder = ash_xcalloc(1, sizeof(*holder));
	holder->device = device;
	if (ash_htab_put(&sh->holders, device, holder))
		abort(); /* one per device, not per I/O */
	return holder;
}

void holders_free(struct sds_shards *sh)
{
	struct shard_holder *holder;
	uint64_t device;

	for (size_t at = 0; (holder = ash_htab_next(&sh->holders, &at, &device));)
		free(holder);
	ash_htab_done(&sh->holders);
	free(sh->places);
}

/* ------------------------------------------------------------ health and space */

bool holder_is_up(const struct sds *s, const struct ash_map_device *device)
{
	const struct ash_map_sds *sds = device ? ash_map_sds(s->map, device->sds) : NULL;

	return sds && sds->up && device->state == PB__DEVICE_STATE__DEVICE_UP;
}

void holder_suspect(struct sds_shards *sh, uint64_t device)
{
	struct shard_holder *holder = holder_of(sh, device);
	uint64_t now = sds_now(sh->s);

	holder->suspect = true;
	holder->failed_ns = now;
	holder->probe_ns = now + PROBE_NS;
	holder->avoid_ns = now + AVOID_NS;
}

bool holder_is_slow(const struct sds_shards *sh, uint64_t device)
{
	const struct ash_map_device *d = ash_map_device(sh->s->map, device);

	return d && d->sidelined;
}

bool holder_is_shunned(struct sds_shards *sh, uint64_t device)
{
	struct shard_holder *holder = holder_of(sh, device);
	uint64_t now = sh->s->port->turn_ns;

	if (holder_is_slow(sh, device))
		return true;
	if (!holder->suspect)
		return false;
	if (now < holder->probe_ns)
		return true;
	holder->probe_ns = now + PROBE_NS;
	return false;
}

static struct shard_holder *holder_by_number(struct sds *s, uint32_t number)
{
	const struct ash_map_device *device =
		number <= ASH_DEVICE_NUMBER_MAX ? ash_map_device_by_number(s->map, (uint16_t)number)
						: NULL;

	return device ? holder_of(shards_of(s), device->id) : NULL;
}

void shard_heartbeat_reply(struct sds *s, const Pb__HeartbeatReply *reply)
{
	struct shard_holder *holder;

	for (size_t i = 0; i < MIN(reply->n_holder_numbers, reply->n_holder_free_bytes); i++) {
		holder = holder_by_number(s, reply->holder_numbers[i]);
		if (!holder)
			continue;
		holder->free_bytes = reply->holder_free_bytes[i];
		holder->free_known = true;
		holder->closed = false;
	}
	for (size_t i = 0; i < reply->n_closed_holders; i++) {
		holder = holder_by_number(s, reply->closed_holders[i]);
		if (holder)
			holder->closed = true;
	}
}

bool shard_holder_is_pressed(struct sds *s, const struct ash_map_device *device)
{
	const struct shard_holder *holder = device ? holder_of(shards_of(s), device->id) : NULL;

	return holder && holder->free_known &&
	       holder->free_bytes < device->capacity / 100 * PRESSED_PCT;
}

/* ------------------------------------------------------------ choosing */

static struct ash_shard_place place_of(const struct sds *s, const struct ash_map_device *device)
{
	const struct ash_map_sds *sds = ash_map_sds(s->map, device->sds);

	return (struct ash_shard_place){.sds = device->sds,
					.fault_set = sds ? sds->fault_set : 0,
					.site = sds ? ash_map_site(s->map, sds) : 0,
					.number = device->number};
}

/* Whatever the limits say. Devices that are not in the map have no place. */
static void add_holders(const struct sds *s, struct ash_shard_layout *layout,
			const struct sds_stub *stub, unsigned positions)
{
	each_position(i, positions) {
		const struct ash_map_device *d = ash_map_device_by_number(s->map, stub->device[i]);
		struct ash_shard_place place;

		if (!d)
			continue;
		place = place_of(s, d);
		ash_layout_add(layout, &place);
	}
}

/* A stub of an earlier code keeps the protection that its own parity can give. */
static struct ash_shard_layout layout_for(const struct ash_sealing *sealing, unsigned parity)
{
	unsigned most = MAX(parity, 1);

	return (struct ash_shard_layout){.per_fault_set =
						 MIN(MAX(sealing->shards_per_fault_set, 1U), most),
					 .per_site = MIN(sealing->shards_per_site, most)};
}

/*
 * Full and slow devices remain the last resort: repairs may use their spare. A device that sheds
 * keeps its weight. Reseals would otherwise empty it into its sibling before the MDM can react.
 */
static uint64_t weight_of(const struct shard_holder *holder, const struct ash_map_device *device)
{
	uint64_t bytes = holder->free_known ? holder->free_bytes : device->capacity;

	if (device->sidelined)
		return 1;
	return 1 + MIN(bytes, device->capacity) / ASH_BLOCK_BYTES;
}

/* Lists the devices that take shards now in sh->places. @relief: not those that are too full. */
static size_t list_places(struct sds_shards *sh, const struct ash_sealing *sealing, bool relief)
{
	const struct sds *s = sh->s;
	const struct ash_map_device *d = NULL;
	uint64_t now = sds_now(s);
	size_t count = 0;

	while ((d = ash_map_next_device(s->map, d ? d->id : 0))) {
		const struct shard_holder *holder;

		if (d->pool != sealing->shard_pool || !d->number || (relief && d->shed_shards) ||
		    ash_map_shard_state(s->map, d) != ASH_SHARDS_OK)
			continue;
		holder = holder_of(sh, d->id);
		if (now < holder->avoid_ns || holder->closed)
			continue;
		if (count == sh->places_room) {
			sh->places_room = 2 * count + 64;
			sh->places =
				ash_xrealloc(sh->places, sh->places_room * sizeof(*sh->places));
		}
		sh->places[count] = place_of(s, d);
		sh->places[count++].weight = weight_of(holder, d);
	}
	return count;
}

unsigned shard_widest(struct sds *s, const struct ash_sealing *sealing)
{
	struct sds_shards *sh = shards_of(s);
	struct ash_shard_layout layout = layout_for(sealing, sealing->parity_shards);
	size_t count = list_places(sh, sealing, false);
	unsigned shards = ash_layout_fill(&layout, sh->places, count);

	return shards > sealing->parity_shards
		       ? MIN(shards - sealing->parity_shards, sealing->data_shards)
		       : 0;
}

static size_t drop_place(struct ash_shard_place *places, size_t count, uint16_t number)
{
	for (size_t i = 0; i < count; i++)
		if (places[i].number == number)
			places[i] = places[--count];
	return count;
}

/* Whether a shard is to move only because its device is too full. */
static bool is_relief(const struct sds *s, const struct sds_stub *stub, unsigned positions)
{
	each_position(i, positions) {
		const struct ash_map_device *d = ash_map_device_by_number(s->map, stub->device[i]);

		if (!d || !d->shed_shards || ash_map_shard_state(s->map, d) != ASH_SHARDS_OK)
			return false;
	}
	return true;
}

unsigned shard_choose(struct sds *s, const struct ash_sealing *sealing, struct sds_stub *stub,
		      unsigned positions)
{
	struct sds_shards *sh = shards_of(s);
	struct ash_shard_layout layout = layout_for(sealing, stub->m);
	size_t count = list_places(sh, sealing, is_relief(s, stub, positions));
	unsigned order[SDS_STUB_SHARDS], open = 0;
	struct ash_prng rng;

	ash_prng_seed(&rng, s->port->rand64(s->port));
	each_position(i, shard_all(stub))
		count = drop_place(sh->places, count, stub->device[i]);
	if (ASH_RULE(SHARD_SPREAD))
		add_holders(s, &layout, stub, shard_all(stub) & ~positions);
	/* Early draws favour empty devices, which would otherwise get all the data shards. */
	each_position(i, positions) {
		uint64_t other = ash_prng_below(&rng, open + 1);

		order[open] = i;
		order[open++] = order[other];
		order[other] = i;
	}
	for (unsigned i = 0; i < open; i++) {
		const struct ash_shard_place *place =
			ash_layout_draw(&layout, sh->places, count, &rng);

		if (!place)
			break;
		stub->device[order[i]] = place->number;
		positions &= ~(1u << order[i]);
	}
	return positions;
}

/* Of its capacity. */
static double free_share(struct sds *s, uint16_t number)
{
	const struct ash_map_device *d = ash_map_device_by_number(s->map, number);
	const struct shard_holder *holder = d ? holder_of(shards_of(s), d->id) : NULL;

	return holder && holder->free_known && d->capacity
		       ? (double)holder->free_bytes / (double)d->capacity
		       : 1;
}

unsigned shard_fullest(struct sds *s, const struct ash_sealing *sealing,
		       const struct sds_stub *stub, unsigned positions)
{
	unsigned fullest = 0;
	double least = 0;

	if (!(positions & (positions - 1)))
		return positions;
	each_position(i, positions) {
		double share = free_share(s, stub->device[i]);
		struct sds_stub trial = *stub;

		if ((!fullest || share < least) && !shard_choose(s, sealing, &trial, 1U << i)) {
			fullest = 1U << i;
			least = share;
		}
	}
	return fullest ?: positions;
}

bool shard_may_move(const struct sds *s, const struct ash_sealing *sealing,
		    const struct sds_stub *stub, unsigned position, uint16_t to)
{
	const struct ash_map_device *target = ash_map_device_by_number(s->map, to);
	struct ash_shard_layout layout = layout_for(sealing, stub->m);
	struct ash_shard_place place;

	if (!target)
		return false;
	add_holders(s, &layout, stub, shard_all(stub) & ~(1u << position));
	place = place_of(s, target);
	return ash_layout_admits(&layout, &place);
}

struct ash_survival shard_survival(const struct sds *s, const struct sds_stub *stub,
				   unsigned missing)
{
	struct ash_shard_layout layout = {0};

	add_holders(s, &layout, stub, shard_all(stub) & ~missing);
	return ash_layout_survival(&layout, stub->m - __builtin_popcount(missing));
}

unsigned shard_misplaced(const struct sds *s, const struct ash_sealing *sealing,
			 const struct sds_stub *stub)
{
	struct ash_shard_layout layout = layout_for(sealing, stub->m);
	const struct ash_map_device *device[SDS_STUB_SHARDS];
	unsigned in_state[ASH_SHARDS_GONE + 1] = {0}, misplaced = 0;

	each_position(i, shard_all(stub)) {
		device[i] = ash_map_device_by_number(s->map, stub->device[i]);
		in_state[ash_map_shard_state(s->map, device[i])] |= 1u << i;
	}
	/* Of two that conflict, the healthy one stays. */
	for (unsigned state = ASH_SHARDS_OK; state < ASH_SHARDS_GONE; state++)
		each_position(i, in_state[state]) {
			struct ash_shard_place place = place_of(s, device[i]);

			if (device[i]->pool == sealing->shard_pool &&
			    ash_layout_admits(&layout, &place))
				ash_layout_add(&layout, &place);
			else
				misplaced |= 1u << i;
		}
	return misplaced;
}

/* ------------------------------------------------------------ hints */

/* Hints are not queued. A holder that has missed any is told to check all its shards. */
static void hint_lost(struct sds_shards *sh, uint64_t device)
{
	holder_of(sh, device)->hints_lost = sh->hints_lost = true;
}

static void hint_done(const struct transfer_order *order, enum transfer_result result)
{
	struct sds_shards *sh = order->owner;

	sh->hints--;
	if (!order->key.layer)
		holder_of(sh, order->device)->hinting = false;
	if (result != TRANSFER_OK)
		hint_lost(sh, order->device);
}

static void send_hint(struct sds_shards *sh, uint64_t device, struct sds_shard_key key)
{
	sh->hints++;
	transfer_start(sh, &(struct transfer_order){.op = ASH_OP_SHARD_HINT,
						    .key = key,
						    .device = device,
						    .done = hint_done,
						    .owner = sh});
}

void shard_hint(struct sds *s, uint64_t layer, uint64_t chunk, const struct sds_stub *stub,
		unsigned positions)
{
	struct sds_shards *sh = shards_of(s);

	each_position(i, positions) {
		const struct ash_map_device *d = ash_map_device_by_number(s->map, stub->device[i]);

		if (d && sh->hints < HINTS_MAX)
			send_hint(sh, d->id,
				  (struct sds_shard_key){layer, chunk, stub->seal, (uint8_t)i});
		else if (d)
			hint_lost(sh, d->id);
	}
}

void holders_tick(struct sds_shards *sh, uint64_t now)
{
	struct shard_holder *holder;
	uint64_t device;

	if (!sh->hints_lost || sh->s->stopping)
		return;
	sh->hints_lost = false;
	for (size_t at = 0; (holder = ash_htab_next(&sh->holders, &at, &device));) {
		if (!holder->hints_lost || !ash_map_device(sh->s->map, device))
			continue;
		if (holder->hinting || now < holder->hint_ns) {
			sh->hints_lost = true;
			continue;
		}
		holder->hints_lost = false;
		holder->hinting = true;
		holder->hint_ns = now + HINT_AGAIN_NS;
		send_hint(sh, device, (struct sds_shard_key){0});
	}
}
