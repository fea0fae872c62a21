// SPDX-License-Identifier: MIT
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "common/base/bitmap.h"
#include "common/base/clean.h"
#include "common/base/crc.h"
#include "common/base/gate.h"
#include "sds/core/op/flush_pool.h"
#include "sds/core/repair/equalize.h"
#include "tests/unit/sds/sealed_pair.h"

#define BUFFER_BYTES (32U << 20)

static struct pair *current;

/* ------------------------------------------------------------ holders and jobs */

// NOLINTBEGIN(bugprone-reserved-identifier): the linker's names
void __wrap_shard_read(struct sds *s, struct shard_request *request, const struct sds_stub *stub,
		       const uint64_t *blocks, unsigned first, uint8_t *data, uint32_t *crc);
void __wrap_shard_hint(struct sds *s, uint64_t layer, uint64_t chunk, const struct sds_stub *stub,
		       unsigned positions);
void __wrap_shard_verify(struct sds *s, struct shard_request *request, const struct sds_stub *stub,
			 unsigned positions);

void __wrap_shard_read(struct sds *s, struct shard_request *request, const struct sds_stub *stub,
		       const uint64_t *blocks, unsigned first, uint8_t *data, uint32_t *crc)
{
	assert_null(current->reading);
	current->reading = request;
	current->shard_reads++;
	current->read_status =
		!current->lost || (current->lost & blocks[0]) ? current->shard_status : 0;
	request->may_return = current->may_return;
	for (unsigned b = 0; b < ASH_CHUNK_BLOCKS; b++) {
		uint8_t *block;

		if (!ash_bit_get(blocks, b))
			continue;
		if (current->read_status &&
		    (!current->lost || (b < 64 && current->lost >> b & 1))) {
			ash_bit_set(request->unreadable, b);
			continue;
		}
		assert_true(b >= first && ash_bit_get(stub->visible, b));
		block = data + (size_t)(b - first) * ASH_BLOCK_BYTES;
		memset(block, current->shards[stub->seal][b], ASH_BLOCK_BYTES);
		crc[b - first] = ash_crc32c(block, ASH_BLOCK_BYTES);
	}
}

void __wrap_shard_hint(struct sds *s, uint64_t layer, uint64_t chunk, const struct sds_stub *stub,
		       unsigned positions)
{
	current->hinted[stub->seal] |= positions;
}

void __wrap_shard_verify(struct sds *s, struct shard_request *request, const struct sds_stub *stub,
			 unsigned positions)
{
	current->reading = request;
	current->verified |= positions;
	current->read_status = 0;
	request->destroyed = current->destroyed | current->freed[stub->seal];
	for (unsigned i = 0; i < stub->k + stub->m; i++)
		request->destroyed |= (unsigned)(stub->device[i] == current->emptied) << i;
	request->destroyed &= ~current->away;
	request->failed = current->away;
	memset(request->unreadable, current->lost ? 0 : 0xff, sizeof(request->unreadable));
	request->unreadable[0] |= current->lost;
}
// NOLINTEND(bugprone-reserved-identifier)

static void on_read(struct sds_dev *dev, uint64_t layer, uint64_t chunk, unsigned blocks)
{
	current->heat += blocks;
}

static bool on_starved(struct sds_pg *pg, uint64_t layer)
{
	return current->can_free;
}

static bool under_pressure(const struct sds_pg *pg)
{
	return current->pressure;
}

static bool seals_layer(struct sds_dev *dev, uint64_t layer)
{
	return current->folds;
}

static int fold(struct sds_dev *dev, uint64_t layer, uint64_t top, uint64_t chunk)
{
	assert_int_equal(layer, NODE);
	if (!current->fold_refusal)
		current->fold_top = top;
	return current->fold_refusal;
}

static void merge_waits(struct sds_dev *dev, uint64_t source, enum sds_merge_wait why)
{
	current->merge_wait = why;
}

static bool has_scanned(const struct sds_pg *pg)
{
	return !current->unscanned;
}

static void step_done(struct sds_seal_task *task, int status)
{
	current->step_status = status;
}

/* ------------------------------------------------------------ running */

static bool is_storing(const struct sds *s)
{
	for (unsigned i = 0; i < s->clients_made + s->peers_made; i++)
		if ((i < s->clients_made ? s->client_ops[i] : s->peer_ops[i - s->clients_made])
			    ->local_busy)
			return true;
	FLUSH_EACH_POOL(s, pool)
		if (pool->own.busy)
			return true;
	return false;
}

static void announce(struct pair *p, enum pair_event event)
{
	if (p->before)
		p->before(p, event);
}

static void settle(struct side *x)
{
	for (bool more = true; more;) {
		more = sds_locks_run(&x->s.locks);
		pg_turn(&x->s);
		op_turn(&x->s);
		flush_turn(&x->s);
		more |= equalize_turn(&x->s);
		more |= sync_turn(&x->s);
		reconcile_turn(&x->s);
		more |= ash_timers_run(x->s.port->timers, x->w.now_ns) > 0;
		if (is_storing(&x->s)) {
			if (x == current->x)
				announce(current, PAIR_DISK);
			assert_true(simworld_step(&x->w));
			more = true;
		}
		more |= !ash_list_empty(&x->s.locks.ready);
	}
}

static void complete(struct sds_preq *preq, struct ash_msg *reply)
{
	if (!reply && !preq->once)
		return; /* it is sent again */
	preq_cancel(preq);
	if (reply)
		preq_complete(preq, reply);
	else
		preq->answered(preq, NULL);
}

static void deliver(struct pair *p, struct sds_preq *preq)
{
	struct ash_msg request, reply, *answer = NULL;
	bool lost;

	preq->msg = (struct ash_msg){0};
	preq->prepare(preq);
	request = preq->msg;
	request.h.flags &= (uint16_t)~ASH_F_LEASE;
	assert_true(p->sent_count < SENT_MAX);
	p->sent[p->sent_count++] = request.h;
	announce(p, PAIR_REQUEST);
	reply = (struct ash_msg){.h = {.op = request.h.op, .status = p->refusal}};
	p->peer.answer = NULL;
	if (!p->refusal) {
		session_message(&p->peer.ses, &request);
		settle(p->y);
		answer = p->peer.answer;
		assert_non_null(answer);
	}
	announce(p, PAIR_REPLY);
	if (answer)
		reply = *answer;
	lost = p->loses_reply;
	p->refusal = 0;
	p->loses_reply = false;
	if (lost)
		sync_link_down(preq->on->peer);
	if (preq->state != PREQ_IDLE)
		complete(preq, lost ? NULL : &reply);
	if (answer)
		answer->sent(answer);
}

void pair_note_unflushed(struct pair *p)
{
	flush_answer(peer_find(&p->x->s, 2, 0),
		     &(struct ash_hdr){.op = ASH_OP_REPL_WRITE, .node = NODE});
}

void pair_reply(struct pair *p, uint8_t op, struct ash_msg *reply)
{
	for (uint32_t i = 0; i < p->x->s.preqs; i++) {
		struct sds_preq *preq = p->x->s.preq[i];

		if (!preq || preq->state == PREQ_IDLE || !preq->on ||
		    preq->on != &preq->on->peer->data)
			continue;
		preq->msg = (struct ash_msg){0};
		preq->prepare(preq);
		if (preq->msg.h.op != op)
			continue;
		if (reply)
			reply->h.op = op;
		complete(preq, reply);
		pair_run(p);
		return;
	}
	fail_msg("no request of kind %u is outstanding", op);
}

int pair_ask_other(struct pair *p, struct ash_msg *request)
{
	struct ash_msg *answer;
	int status;

	p->peer.answer = NULL;
	session_message(&p->peer.ses, request);
	settle(p->y);
	answer = p->peer.answer;
	if (!answer)
		return PENDING;
	status = answer->h.status;
	if (answer->sent)
		answer->sent(answer);
	return status;
}

static struct sds_preq *next_request(const struct pair *p)
{
	const struct sds_peer *peer = peer_find(&p->x->s, 2, 0);

	for (uint32_t i = 0; peer && p->deliveries && i < p->x->s.preqs; i++) {
		struct sds_preq *preq = p->x->s.preq[i];

		if (preq && preq->state != PREQ_IDLE && preq->on == &peer->data)
			return preq;
	}
	return NULL;
}

void pair_run(struct pair *p)
{
	for (;;) {
		struct shard_request *reading;
		struct sds_preq *preq;

		settle(p->x);
		reading = p->reading;
		p->reading = NULL;
		if (reading) {
			announce(p, PAIR_SHARDS);
			reading->done(reading, p->read_status);
			continue;
		}
		preq = next_request(p);
		if (!preq)
			return;
		p->deliveries -= p->deliveries > 0;
		deliver(p, preq);
	}
}

void pair_pass(struct pair *p, unsigned ticks)
{
	struct side *x = p->x;

	for (unsigned i = 0; i < ticks; i++) {
		x->w.now_ns += TICK_MS * MS;
		x->w.port.turn_ns = x->w.now_ns;
		x->dev.merge.next_ns = x->dev.prune.next_ns = 0;
		x->s.ticked = true;
		merge_turn(&x->s);
		runner_tick(&x->s, x->w.now_ns);
		reconcile_tick(&x->s, x->w.now_ns);
		equalize_tick(&x->s, x->w.now_ns);
		if (x->pg.sync)
			sync_tick(&x->s, x->w.now_ns);
		scrub_tick(&x->s);
		scrub_turn(&x->s);
		pair_run(p);
	}
}

unsigned pair_sent(const struct pair *p, uint8_t op, uint64_t node)
{
	unsigned count = 0;

	for (unsigned i = 0; i < p->sent_count; i++)
		count += p->sent[i].op == op && p->sent[i].node == node;
	return count;
}

/* ------------------------------------------------------------ the map */

void pair_apply(struct pair *p, Pb__Map *pb)
{
	struct side *sides[] = {p->x, p->y};

	pb->base_version = ash_map_version(p->x->s.map);
	pb->version = pb->base_version + 1;
	for (unsigned i = 0; i < 2; i++) {
		struct side *x = sides[i];
		struct ash_map_watch watch = pg_map_watch(&x->s);

		assert_int_equal(ash_map_apply(x->s.map, pb, &watch), 0);
		snapshots_map_changed(&x->s);
		while (pb->n_layers &&
		       sds_store_label(x->dev.store)->durable_map_version < pb->version)
			assert_true(simworld_step(&x->w));
	}
}

void pair_upgrade(struct pair *p)
{
	Pb__System system = PB__SYSTEM__INIT;
	Pb__Map pb = PB__MAP__INIT;
	uint8_t uuid[16] = {1};

	system.uuid = (ProtobufCBinaryData){sizeof(uuid), uuid};
	system.features = ash_map_features(p->x->s.map) | ASH_GATE_CLUSTER_LEVEL;
	system.level = ASH_GATE_SUPPORTED_LEVEL;
	system.version = ash_map_version(p->x->s.map) + 1;
	pb.system = &system;
	pair_apply(p, &pb);
}

void pair_set_layers(struct pair *p, bool merging)
{
	Pb__Layer root = PB__LAYER__INIT, head, *layers[] = {&root, &head};
	Pb__Volume vol = PB__VOLUME__INIT, base, *vols[] = {&vol, &base};
	Pb__Mapping mapping = PB__MAPPING__INIT, *mappings = &mapping;
	Pb__Map pb = PB__MAP__INIT;

	root.id = vol.id = vol.node = vol.layer = NODE;
	root.pool = vol.pool = POOL;
	root.vtree = vol.vtree = VTREE;
	root.size = vol.size = 1ULL << 30;
	root.version = vol.version = mapping.version = ash_map_version(p->x->s.map) + 1;
	vol.thin = true;
	base = vol;
	base.id = base.node = mapping.id = mapping.volume = mapping.node = BASE;
	mapping.sdc = p->client.sender.id;
	head = root;
	head.id = vol.layer = HEAD;
	head.parent = NODE;
	head.merge_into = merging ? NODE : 0;
	head.merge_since = merging ? head.version : 0;
	pb.layers = layers;
	pb.n_layers = 2;
	pb.volumes = vols;
	pb.n_volumes = merging ? 1 : 2;
	pb.mappings = &mappings;
	pb.n_mappings = !merging;
	pair_apply(p, &pb);
}

void pair_set_other(struct pair *p, uint8_t state)
{
	uint64_t gen = p->x->row.gen + 1;

	p->x->row.replica[1].state = p->y->row.replica[0].state = state;
	if (state == ASH_REPLICA_ABSENT)
		p->x->row.replica[1].left_gen = p->x->row.shrunk_at = gen;
	new_row(p->x, gen);
	new_row(p->y, gen);
}

static void enable_features(struct pair *p)
{
	Pb__Volume vol = PB__VOLUME__INIT, *vols = &vol;
	Pb__System system = PB__SYSTEM__INIT;
	Pb__Map pb = PB__MAP__INIT;
	uint8_t uuid[16] = {1};

	system.uuid = (ProtobufCBinaryData){sizeof(uuid), uuid};
	system.features = ASH_GATE_LAYER_RECLAIM | ASH_GATE_REPLICAS | ASH_GATE_DIRTY_REGIONS |
			  ASH_GATE_SEALING;
	system.version = vol.version = ash_map_version(p->x->s.map) + 1;
	vol.id = vol.node = NODE;
	vol.pool = POOL;
	vol.size = 1ULL << 30;
	vol.thin = true;
	pb.system = &system;
	pb.volumes = &vols;
	pb.n_volumes = 1;
	pair_apply(p, &pb);
}

static struct side *start_side(struct wire *wire, uint8_t primary)
{
	static const struct sds_seal_events events = {.read = on_read,
						      .starved = on_starved,
						      .under_pressure = under_pressure,
						      .seals_layer = seals_layer,
						      .fold = fold,
						      .merge_waits = merge_waits,
						      .has_scanned = has_scanned};
	struct side *x = side_new(primary);

	client_init(wire, x);
	ash_bufs_free(x->w.port.bufs);
	x->w.port.bufs = ash_bufs_new(BUFFER_BYTES);
	x->s.seal_events = &events;
	sync_init(&x->s);
	scrub_init(&x->s);
	reconcile_init(&x->s);
	new_row(x, EPOCH);
	return x;
}

int pair_setup(void **state)
{
	struct pair *p = calloc(1, sizeof(*p));

	*state = current = p;
	p->deliveries = -1;
	p->data = aligned_alloc(ASH_BLOCK_BYTES, ASH_CHUNK_BYTES);
	p->input.data = malloc(ASH_CHUNK_BYTES);
	p->task.done = step_done;
	p->x = start_side(&p->client, 0);
	p->y = start_side(&p->peer, 1);
	p->peer.sender.kind = ASH_SENDER_SDS;
	enable_features(p);
	end_startup(p->x);
	lease_granted(&peer_get(&p->x->s, 2, 0)->lease, sds_now(&p->x->s),
		      ash_real_at(sds_now(&p->x->s) + 1000 * SEC), 0, 0);
	return 0;
}

static void stop_side(struct side *x)
{
	sync_free_all(&x->s);
	scrub_free_all(&x->s);
	reconcile_free_all(&x->s);
	merge_free_all(&x->s);
	side_free(x);
}

/* Its operations hold buffers, so it cannot be freed. A pointer tells LeakSanitizer so. */
static void abandon(struct side *x)
{
	static struct side **abandoned;
	static size_t count;

	abandoned = ash_xrealloc(abandoned, (count + 1) * sizeof(*abandoned));
	abandoned[count++] = x;
}

int pair_teardown(void **state)
{
	struct pair *p = *state;

	if (p->task.s)
		op_seal_close(&p->task);
	/* A test may end, or fail, in the middle of a job. */
	if (p->x->s.ops_in_flight || p->y->s.ops_in_flight) {
		abandon(p->x);
		abandon(p->y);
	} else {
		stop_side(p->x);
		stop_side(p->y);
	}
	free(p->data);
	free(p->input.data);
	free(p);
	return 0;
}

/* ------------------------------------------------------------ the client */

int pair_answer(struct pair *p)
{
	struct ash_msg *answer;
	int status;

	pair_run(p);
	answer = p->client.answer;
	if (answer == &p->client.made && answer->h.op == ASH_OP_FLUSH) { /* a notice of progress */
		answer->sent(answer);
		answer = p->client.answer = NULL;
	}
	if (!answer)
		return PENDING;
	status = answer->h.status;
	p->reply_bytes = answer->data_bytes;
	if (answer->data_bytes)
		memcpy(p->reply, answer->data, answer->data_bytes);
	if (answer->crcs)
		assert_true(ash_crc32c_check(answer->data, answer->h.offset, answer->data_bytes,
					     answer->crc) < 0);
	p->client.answer = NULL;
	answer->sent(answer);
	return status;
}

int pair_request(struct pair *p, uint8_t op, uint32_t offset, uint32_t bytes, uint64_t base)
{
	p->request = (struct ash_msg){.h = {.op = op,
					    .node = NODE,
					    .mark = EPOCH,
					    .gen = p->x->row.gen,
					    .offset = CHUNK * (uint64_t)ASH_CHUNK_BYTES + offset,
					    .length = bytes,
					    .place_version = base},
				      .data = p->data,
				      .crc = p->crc};
	session_message(&p->client.ses, &p->request);
	return pair_answer(p);
}

int pair_write_bytes(struct pair *p, uint32_t offset, uint32_t bytes, uint8_t with)
{
	memset(p->data, with, bytes);
	ash_crc32c_pieces(p->data, offset, bytes, p->crc);
	return pair_request(p, ASH_OP_WRITE, offset, bytes, 0);
}

int pair_read_lost(struct pair *p, unsigned block)
{
	struct side *x = p->x;

	x->w.now_ns += MS;
	assert_int_equal(pair_request(p, ASH_OP_READ, block * ASH_BLOCK_BYTES, ASH_BLOCK_BYTES, 0),
			 PENDING);
	x->w.now_ns += MS;
	lease_granted(&peer_find(&x->s, 2, 0)->lease, x->w.now_ns,
		      ash_real_at(x->w.now_ns + 1000 * SEC), 0, 0);
	x->s.lease_moved = true;
	return pair_answer(p);
}

void pair_write(struct pair *p, unsigned first, unsigned blocks, uint8_t with)
{
	assert_int_equal(
		pair_write_bytes(p, first * ASH_BLOCK_BYTES, blocks * ASH_BLOCK_BYTES, with),
		ASH_ST_OK);
}

void pair_discard(struct pair *p, unsigned first, unsigned blocks)
{
	assert_int_equal(pair_request(p, ASH_OP_DISCARD, first * ASH_BLOCK_BYTES,
				      blocks * ASH_BLOCK_BYTES, 0),
			 ASH_ST_OK);
}

static void expect_blocks(struct pair *p, const char *blocks, unsigned first, unsigned count)
{
	char found[ASH_CHUNK_BLOCKS + 1] = {0}, expected[ASH_CHUNK_BLOCKS + 1] = {0};

	assert_int_equal(
		pair_request(p, ASH_OP_READ, first * ASH_BLOCK_BYTES, count * ASH_BLOCK_BYTES, 0),
		ASH_ST_OK);
	for (unsigned i = 0; i < count; i++) {
		const uint8_t *block = p->reply + (size_t)i * ASH_BLOCK_BYTES;

		assert_memory_equal(block, block + 1, ASH_BLOCK_BYTES - 1);
		found[i] = (char)(block[0] ? block[0] : '.');
		expected[i] = blocks[first + i];
	}
	assert_string_equal(found, expected);
}

void pair_expect(struct pair *p, const char *blocks)
{
	unsigned count = (unsigned)strlen(blocks);

	expect_blocks(p, blocks, 0, count);
	for (unsigned b = 0; b < count; b++)
		expect_blocks(p, blocks, b, 1);
}

/* ------------------------------------------------------------ jobs */

void pair_open(struct pair *p, uint64_t layer)
{
	if (p->task.s)
		op_seal_close(&p->task);
	assert_int_equal(op_seal_open(&p->task, &p->x->dev, layer, CHUNK), 0);
}

int pair_step(struct pair *p, int started)
{
	assert_int_equal(started, 0);
	p->step_status = PENDING;
	pair_run(p);
	return p->step_status;
}

static void read_and_put(struct pair *p)
{
	assert_int_equal(pair_step(p, op_seal_read(&p->task, &p->input)), 0);
	assert_true(++p->seals < SEALS_MAX);
	p->stub = (struct sds_stub){
		.seal = p->seals, .k = 1, .m = 1, .device = {7, 8}, .frame_sectors = {1}};
	memcpy(p->stub.visible, p->input.blocks, sizeof(p->stub.visible));
	for (unsigned b = 0; b < ASH_CHUNK_BLOCKS; b++) {
		const uint8_t *block = p->input.data + (size_t)b * ASH_BLOCK_BYTES;

		if (!ash_bit_get(p->input.blocks, b))
			continue;
		assert_int_equal(ash_crc32c(block, ASH_BLOCK_BYTES), p->input.crc[b]);
		p->shards[p->seals][b] = block[0];
	}
}

void pair_prepare(struct pair *p, uint64_t layer)
{
	pair_open(p, layer);
	read_and_put(p);
}

static bool cancels_step(void *shell, enum sds_step_kind kind, enum sds_step_event event)
{
	struct pair *p = shell;

	if (!p->cancel_due || kind != p->cancel_kind || event != p->cancel_event)
		return false;
	p->cancel_due = false;
	return true;
}

void pair_cancel_once(struct pair *p, enum sds_step_kind kind, enum sds_step_event event)
{
	p->x->s.shell.cancels_step = cancels_step;
	p->x->s.shell.shell = p;
	p->cancel_due = true;
	p->cancel_kind = kind;
	p->cancel_event = event;
}

void pair_prepare_fold(struct pair *p)
{
	pair_open(p, NODE);
	p->task.top = HEAD;
	read_and_put(p);
}

int pair_commit(struct pair *p)
{
	return pair_step(p, op_seal_commit(&p->task, &p->stub, NULL));
}

void pair_seal(struct pair *p, uint64_t layer)
{
	pair_prepare(p, layer);
	assert_int_equal(pair_commit(p), 0);
}

/* ------------------------------------------------------------ the stores */

static void stored(struct sds_store_op *op, int status)
{
	on_end(op->owner, status);
}

int side_try_store(struct side *x, struct sds_store_op op)
{
	op.chunk = op.chunk ? op.chunk : CHUNK;
	op.data = x->data;
	op.crc = x->crc;
	op.buf_index = -1;
	op.done = stored;
	op.owner = x;
	sds_store_submit(x->dev.store, &op);
	return wait_for(x);
}

void side_store(struct side *x, struct sds_store_op op)
{
	assert_int_equal(side_try_store(x, op), 0);
}

bool side_has(const struct side *x, uint64_t node)
{
	struct sds_chunk_info info;

	return sds_store_lookup(x->dev.store, node, CHUNK, &info);
}

void pair_expect_equal(const struct pair *p, uint64_t layer)
{
	const struct side *sides[] = {p->x, p->y};
	uint8_t states[2][ASH_CHUNK_BLOCKS] = {0};
	struct sds_stub stub[2] = {0};

	for (unsigned i = 0; i < 2; i++) {
		sds_store_stub(sides[i]->dev.store, layer, CHUNK, &stub[i]);
		sds_store_states(sides[i]->dev.store, layer, CHUNK, 0, ASH_CHUNK_BLOCKS, states[i]);
	}
	assert_memory_equal(&stub[0], &stub[1], sizeof(stub[0]));
	assert_memory_equal(states[0], states[1], sizeof(states[0]));
}

unsigned pair_position_of(const struct pair *p, uint8_t op, uint64_t node)
{
	for (unsigned i = 0; i < p->sent_count; i++)
		if (p->sent[i].op == op && p->sent[i].node == node)
			return i;
	fail_msg("no %s was sent", ash_op_text(op));
	return 0;
}
