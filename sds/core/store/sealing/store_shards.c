// SPDX-License-Identifier: MIT
/*
 * Operations on shards. Each rides on a struct sds_store_op, and so waits in the store's queues.
 *
 * A put never overwrites: it forces its data into free blocks, and then journals the entry. The
 * blocks that an entry gives up, by a put, a move or a free, are reused only after its record is
 * durable and the reads that began before it have ended. Those of a move also wait for the label.
 */
#include "common/base/check.h"
#include "common/base/crc.h"
#include "sds/core/store/store_int.h"

enum step {
	STEP_START,
	STEP_WRITTEN,  /* the data is durable */
	STEP_RECORDED, /* and so is the entry */
};

/* What an operation keeps in its priv[]. */
struct shard_opx {
	struct ash_list link;  /* in sds_shards.puts or .reads */
	struct sds_run run[2]; /* read or written; from the record on, those to be given back */
	uint16_t at;	       /* blocks transferred */
	uint8_t step;
	bool whole; /* a read of the whole shard */
};
_Static_assert(sizeof(struct shard_opx) <= sizeof(((struct sds_shard_op *)0)->priv),
	       "an operation has room for what the store keeps");

static struct shard_opx *opx(struct sds_shard_op *op)
{
	return (struct shard_opx *)(void *)op->priv;
}

static struct sds_shard_op *op_of_link(struct ash_list *link)
{
	return ash_container_of(ash_container_of(link, struct shard_opx, link), struct sds_shard_op,
				priv);
}

static struct sds_shard_op *op_of_base(struct sds_store_op *base)
{
	return ash_container_of(base, struct sds_shard_op, base);
}

static void end(struct sds_store *s, struct sds_shard_op *op, int status)
{
	sds_op_done(s, &op->base, s->failed ? -ENODEV : status);
}

/* ------------------------------------------------------------ transfers */

/* The run that has the next block to be transferred, from that block on. */
static struct sds_run rest_of(struct sds_shard_op *op)
{
	const struct shard_opx *x = opx(op);
	unsigned block = x->at + (op->kind == SDS_SHARD_READ ? op->first_block : 0U);
	bool second = block >= x->run[0].blocks;
	struct sds_run run = x->run[second];

	block -= second ? x->run[0].blocks : 0;
	run.first += (uint16_t)block;
	run.blocks -= (uint16_t)block;
	if (!second && op->kind == SDS_SHARD_READ && run.first + run.blocks == ASH_CHUNK_BLOCKS &&
	    x->run[1].ext == run.ext + 1 && x->run[1].first == 0)
		run.blocks += x->run[1].blocks; /* adjacent on the disk */
	run.blocks = (uint16_t)sds_min(run.blocks, op->blocks - x->at);
	return run;
}

static void transferred(struct ash_disk_op *d, int result);

static void transfer(struct sds_store *s, struct sds_shard_op *op)
{
	struct sds_io *io = &sds_opx(&op->base)->io;
	bool read = op->kind == SDS_SHARD_READ;
	struct sds_run run = rest_of(op);

	assert(opx(op)->at < op->blocks);
	io->d.uncached = !read || op->uncached;
	sds_io_submit(s, io, read ? ASH_DISK_READ : ASH_DISK_WRITE,
		      sds_data_offset(s, run.ext, run.first),
		      op->data + (size_t)opx(op)->at * ASH_BLOCK_BYTES,
		      (uint64_t)run.blocks * ASH_BLOCK_BYTES,
		      !read && s->disk->write_back && ASH_RULE(SHARD_FUA), transferred);
}

/* ------------------------------------------------------------ READ */

/* The shard, if it still has the blocks that were read. */
static struct sds_shard *shard_read(const struct sds_store *s, struct sds_shard_op *op)
{
	uint32_t ext = sds_shard_find(s, &op->key);
	struct sds_run run[2];

	if (ext == SDS_NONE)
		return NULL;
	sds_shard_runs(sds_shard_at(s, ext), run);
	return memcmp(run, opx(op)->run, sizeof(run)) ? NULL : sds_shard_at(s, ext);
}

/* Clean cache lines may be all that is wrong. */
static void forget_lines(struct sds_store *s, struct sds_shard_op *op)
{
	const uint8_t *data = op->data;

	for (const struct sds_run *r = opx(op)->run; r < opx(op)->run + 2; r++)
		for (unsigned i = 0; i < r->blocks; i++, data += ASH_BLOCK_BYTES)
			s->disk->ops->forget(s->disk, sds_data_offset(s, r->ext, r->first + i),
					     ash_crc32c(data, ASH_BLOCK_BYTES));
}

static void probed(struct ash_disk_op *d, int result)
{
	struct sds_store *s = d->owner;
	struct sds_io *io = sds_io_of(d);
	struct sds_shard_op *op = op_of_base(sds_op_of(ash_container_of(io, struct sds_opx, io)));

	if (sds_io_end(s, io))
		return;
	op->disk_reads = !result;
	end(s, op, -EIO);
	sds_store_turn(s);
}

/*
 * Tells bad sectors from a disk that fails every read, as it may during a controller reset. The
 * block after the label is never written, so no write can overlap the read.
 */
static void probe_disk(struct sds_store *s, struct sds_shard_op *op)
{
	struct sds_io *io = &sds_opx(&op->base)->io;

	io->d.uncached = true;
	sds_io_submit(s, io, ASH_DISK_READ, SDS_LABEL_B_OFFSET + ASH_BLOCK_BYTES, op->data,
		      ASH_BLOCK_BYTES, false, probed);
}

static void read_ended(struct sds_store *s, struct sds_shard_op *op, int result)
{
	struct shard_opx *x = opx(op);
	struct sds_shard *shard = shard_read(s, op);
	struct sds_run at = result ? rest_of(op) : x->run[0];
	size_t bytes = (size_t)op->blocks * ASH_BLOCK_BYTES;

	ash_list_remove(&x->link);
	if (result)
		result = -EIO;
	else if (x->whole && ASH_RULE(SHARD_VERIFY) &&
		 !sds_checksum_matches(op->checksum, ash_crc32c(op->data, bytes), op->data, bytes))
		result = -EBADMSG;
	if (result == -EBADMSG && s->disk->ops->forget)
		forget_lines(s, op);
	if (result && !sds_opx(&op->base)->io.d.by_cache)
		sds_ill(s, result == -EIO ? SDS_ILL_READ : SDS_ILL_CHECKSUM, at.ext, at.first);
	for (unsigned i = 0; i < 2 && !result && x->whole && op->uncached && s->health.places; i++)
		sds_health_reads(&s->health, x->run[i].ext, x->run[i].first, x->run[i].blocks);
	if (shard && (result || (x->whole && op->uncached)))
		sds_shard_set_damaged(s, shard, result != 0);
	op->disk_reads = result == -EBADMSG;
	if (result == -EIO && !sds_opx(&op->base)->io.d.by_cache && op != &s->shards.compactor.op)
		probe_disk(s, op);
	else
		end(s, op, result);
}

static void read_begin(struct sds_store *s, struct sds_shard_op *op, const struct sds_shard *shard)
{
	struct shard_opx *x = opx(op);

	op->gen = shard->gen;
	op->checksum = shard->checksum;
	op->disk_reads = shard->lost; /* no retry can bring it back */
	if (!op->blocks || op->first_block + op->blocks > shard->blocks || shard->lost) {
		end(s, op, shard->lost ? -EBADMSG : -EINVAL);
		return;
	}
	sds_shard_runs(shard, x->run);
	x->whole = op->blocks == shard->blocks;
	ash_list_push_back(&s->shards.reads, &x->link);
	if (op != &s->shards.compactor.op) {
		s->stats.reads++;
		s->stats.read_bytes += (uint64_t)op->blocks * ASH_BLOCK_BYTES;
	}
	transfer(s, op);
}

/* ------------------------------------------------------------ records */

/* Runs in use never overlap, so their first ones tell shards apart. */
static bool is_being_read(struct sds_store *s, const struct sds_run *run)
{
	ash_list_each(it, &s->shards.reads)
		if (!memcmp(&opx(op_of_link(it))->run[0], run, sizeof(*run)))
			return true;
	return false;
}

static void give_back(struct sds_store *s, struct sds_shard_op *op)
{
	struct shard_opx *x = opx(op);
	unsigned extents = sds_pack_give(s, x->run);

	if (op->kind == SDS_SHARD_MOVE)
		s->shards.compactor.gain += extents;
	else
		s->shards.freed += (uint64_t)x->run[0].blocks + x->run[1].blocks;
	ASH_ASSERT_SLOW(!is_being_read(s, &x->run[0]));
	memset(x->run, 0, sizeof(x->run));
}

static void release(struct sds_store *s, struct sds_shard_op *op)
{
	if (is_being_read(s, &opx(op)->run[0]) && ASH_RULE(SHARD_READERS)) {
		sds_queue_add(&s->q_readers, &op->base);
		return;
	}
	if (op->kind == SDS_SHARD_MOVE)
		sds_compact_vacate(s, opx(op)->run);
	else
		give_back(s, op);
	end(s, op, 0);
}

static void record_durable(struct sds_store *s, struct sds_jwait *wait)
{
	struct sds_store_op *base = sds_op_of(ash_container_of(wait, struct sds_opx, wait));

	opx(op_of_base(base))->step = STEP_RECORDED;
	sds_op_begin(s, base);
}

static void record(struct sds_store *s, struct sds_shard_op *op, uint32_t ext)
{
	struct sds_jwait *wait = &sds_opx(&op->base)->wait;

	if (ext == s->shards.compactor.moving && ASH_RULE(COMPACT_CANCEL))
		s->shards.compactor.cancelled = true;
	if (!ASH_RULE(SHARD_REUSE) && !is_being_read(s, &opx(op)->run[0]))
		give_back(s, op);
	wait->fn = record_durable;
	sds_journal_wait(s, wait, sds_journal_entry(s, 0, ext, 0, 0, NULL, NULL));
}

static void free_begin(struct sds_store *s, struct sds_shard_op *op, uint32_t ext)
{
	struct sds_shard *shard = sds_shard_at(s, ext);

	if (op->doubt && op->doubt != shard->doubt) {
		end(s, op, -ESTALE);
		return;
	}
	if (!sds_change_room(s, &op->base, sds_jrec_entry_bytes(0)))
		return;
	sds_shard_runs(shard, opx(op)->run);
	sds_shard_index_remove(s, ext);
	*shard = (struct sds_shard){0};
	record(s, op, ext);
	s->shard_tables.free[s->shard_tables.free_count++] = ext; /* a reuse is journalled later */
}

/* ------------------------------------------------------------ PUT */

static void put_failed(struct sds_store *s, struct sds_shard_op *op, int status)
{
	give_back(s, op);
	end(s, op, status);
}

/* Return: false if the operation has ended or waits. */
static bool has_entry(struct sds_store *s, struct sds_shard_op *op, uint32_t ext)
{
	int err;

	if (op->kind == SDS_SHARD_MOVE)
		err = s->shards.compactor.cancelled || ext == SDS_NONE ? -ESTALE : 0;
	else
		err = ext == SDS_NONE ? sds_marks_check(s, &s->shard_tables) : 0;
	if (err == -EAGAIN)
		sds_queue_add(&s->q_shard_tables, &op->base);
	else if (err)
		put_failed(s, op, err);
	return !err;
}

static void put_commit(struct sds_store *s, struct sds_shard_op *op, uint32_t ext)
{
	struct sds_shard old = {0}, shard;

	assert(opx(op)->at == op->blocks);
	if (!has_entry(s, op, ext) || !sds_change_room(s, &op->base, sds_jrec_entry_bytes(0)))
		return;
	if (ext == SDS_NONE) {
		ext = sds_marks_pop(s, &s->shard_tables);
	} else {
		sds_shard_index_remove(s, ext);
		old = *sds_shard_at(s, ext);
	}
	shard = (struct sds_shard){
		.layer = op->key.layer,
		.seal = op->key.seal,
		.gen = old.gen > op->gen && ASH_RULE(SHARD_GEN_KEPT) ? old.gen : op->gen,
		.chunk = (uint32_t)op->key.chunk,
		.checksum = op->checksum,
		.blocks = op->blocks & 0x1ff,
		.position = op->key.position & 0xf,
		.doubt = old.doubt,
		.note = op->kind == SDS_SHARD_MOVE ? old.note : 0,
	};
	ASH_ASSERT_SLOW(sds_shard_find(s, &op->key) == SDS_NONE);
	sds_shard_set_runs(&shard, opx(op)->run);
	*sds_shard_at(s, ext) = shard;
	sds_shard_index_add(s, ext);
	sds_shard_runs(&old, opx(op)->run);
	record(s, op, ext);
}

static void put_begin(struct sds_store *s, struct sds_shard_op *op, uint32_t ext)
{
	uint32_t packs = s->shards.extents;
	int err;

	/* A table is added first, since the data might take the last extent. */
	if (!sds_sealing_labelled(s, &op->base) || !has_entry(s, op, ext))
		return;
	err = sds_pack_take(s, op->blocks, op->all, opx(op)->run);
	if (err == -EAGAIN || err == -EBUSY) {
		sds_queue_add(err == -EAGAIN ? &s->q_space : &s->q_discard, &op->base);
		return;
	}
	if (err) {
		end(s, op, err);
		return;
	}
	if (op->kind == SDS_SHARD_MOVE) {
		s->shards.compactor.gain -= s->shards.extents - packs;
	} else {
		s->stats.writes++;
		s->stats.write_bytes += (uint64_t)op->blocks * ASH_BLOCK_BYTES;
	}
	transfer(s, op);
}

static void write_ended(struct sds_store *s, struct sds_shard_op *op, int result)
{
	if (!result) {
		opx(op)->step = STEP_WRITTEN;
		sds_op_begin(s, &op->base);
		return;
	}
	if (result != -ENOSPC)
		sds_pack_retire(s, rest_of(op).ext, rest_of(op).first);
	put_failed(s, op, result == -ENOSPC ? -ENOSPC : -EIO);
}

static void transferred(struct ash_disk_op *d, int result)
{
	struct sds_store *s = d->owner;
	struct sds_io *io = sds_io_of(d);
	struct sds_shard_op *op = op_of_base(sds_op_of(ash_container_of(io, struct sds_opx, io)));

	if (sds_io_end(s, io) || sds_io_again(s, io, result))
		return;
	if (result == -ENODEV)
		sds_fail(s, result, "shard");
	if (!result)
		opx(op)->at += (uint16_t)(d->bytes / ASH_BLOCK_BYTES);
	if (s->failed)
		end(s, op, -ENODEV);
	else if (!result && opx(op)->at < op->blocks)
		transfer(s, op);
	else if (op->kind == SDS_SHARD_READ)
		read_ended(s, op, result);
	else
		write_ended(s, op, result);
	sds_store_turn(s);
}

/* ------------------------------------------------------------ start */

static bool put_valid(const struct sds_shard_op *op)
{
	return !sds_is_twin(op->key.layer) && op->key.chunk <= UINT32_MAX && op->key.seal &&
	       op->key.position < SDS_STUB_SHARDS && op->blocks &&
	       op->blocks <= SDS_SHARD_BLOCKS_MAX;
}

void sds_shard_begin(struct sds_store *s, struct sds_store_op *base)
{
	struct sds_shard_op *op = op_of_base(base);
	uint32_t ext = sds_shard_find(s, &op->key);
	bool put = op->kind == SDS_SHARD_PUT || op->kind == SDS_SHARD_MOVE;

	if (opx(op)->step == STEP_RECORDED)
		release(s, op);
	else if (opx(op)->step == STEP_WRITTEN)
		put_commit(s, op, ext);
	else if (put && put_valid(op))
		put_begin(s, op, ext);
	else if (put || ext == SDS_NONE)
		end(s, op, put ? -EINVAL : -ENOENT);
	else if (op->kind == SDS_SHARD_READ)
		read_begin(s, op, sds_shard_at(s, ext));
	else
		free_begin(s, op, ext);
}

static void base_done(struct sds_store_op *base, int status)
{
	struct sds_shard_op *op = op_of_base(base);

	ash_list_remove(&opx(op)->link);
	op->done(op, status);
}

void sds_store_shard_submit(struct sds_store *s, struct sds_shard_op *op)
{
	struct shard_opx *x = opx(op);

	assert(op->kind >= SDS_SHARD_PUT && op->kind <= SDS_SHARD_MOVE);
	memset(x, 0, sizeof(*x));
	ash_list_init(&x->link);
	if (op->kind == SDS_SHARD_PUT) {
		if (ASH_RULE(DOUBT_RESET))
			sds_store_shard_doubt(s, &op->key, 0);
		ash_list_push_back(&s->shards.puts, &x->link);
	}
	/* The kind selects the class in the journal, and says whether the device has changed. */
	op->base.kind = op->kind == SDS_SHARD_READ   ? SDS_STORE_READ
			: op->kind == SDS_SHARD_FREE ? SDS_STORE_DROP
						     : SDS_STORE_WRITE;
	op->base.rebuild = false;
	op->base.buf_index = op->buf_index;
	op->base.done = base_done;
	sds_op_start(s, &op->base, SDS_X_SHARD);
}

static bool is_being_put(struct sds_store *s, const struct sds_shard_key *key)
{
	ash_list_each(it, &s->shards.puts) {
		const struct sds_shard_key *put = &op_of_link(it)->key;

		if (put->seal == key->seal && put->position == key->position &&
		    put->chunk == key->chunk && put->layer == key->layer)
			return true;
	}
	return false;
}

bool sds_store_shard_doubt(struct sds_store *s, const struct sds_shard_key *key, uint16_t tag)
{
	uint32_t ext = sds_shard_find(s, key);

	if (ext == SDS_NONE || (is_being_put(s, key) && ASH_RULE(DOUBT_PUT)))
		return false;
	sds_shard_at(s, ext)->doubt = tag;
	return true;
}
