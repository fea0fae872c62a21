// SPDX-License-Identifier: MIT
#include "sdc/backup/qcow2.h"

#include <endian.h>
#include <string.h>
#include <sys/param.h>

#include "common/base/clean.h"

#define MAGIC 0x514649fbU
#define EXTENSION_BACKING_FORMAT 0xe2792acaU
#define COPIED (1ULL << 63) /* the cluster's refcount is 1 */
#define ZERO_CLUSTER 1ULL
#define FULL_CLUSTER_BYTES 65536
#define INCREMENT_CLUSTER_BYTES 4096
#define L1_ENTRIES_MAX (4ULL << 20) /* QEMU's limit */

/* Big-endian. The backing file's name follows. */
struct header {
	uint32_t magic, version;
	uint64_t backing_offset;
	uint32_t backing_bytes, cluster_bits;
	uint64_t size_bytes;
	uint32_t encryption, l1_entries;
	uint64_t l1_offset, refcount_table_offset;
	uint32_t refcount_table_clusters, snapshots;
	uint64_t snapshots_offset, incompatible, compatible, autoclear;
	uint32_t refcount_order, header_bytes;
	uint32_t extension_type, extension_bytes;
	char backing_format[8];
	uint64_t extensions_end;
};

_Static_assert(sizeof(struct header) == 128, "no padding");

/* The first cluster of each part. The L1 table starts at 1. */
struct layout {
	uint64_t refcount_table, refcounts, l2, data, end;
};

static uint64_t entries_per_cluster(const struct ash_qcow2 *q)
{
	return q->cluster_bytes / sizeof(uint64_t);
}

void ash_qcow2_init(struct ash_qcow2 *q, uint64_t size_bytes, const char *backing)
{
	*q = (struct ash_qcow2){.size_bytes = size_bytes, .backing = backing};
	q->cluster_bytes = backing ? INCREMENT_CLUSTER_BYTES : FULL_CLUSTER_BYTES;
	/* The refcount table has the same reach as the L1 table, but covers the metadata too. */
	while ((size_bytes + size_bytes / 128) / q->cluster_bytes / entries_per_cluster(q) >=
	       L1_ENTRIES_MAX)
		q->cluster_bytes *= 2;
	ash_bitset_init(&q->data, size_bytes / q->cluster_bytes);
	ash_bitset_init(&q->zero, q->data.bits);
	ash_bitset_init(&q->tables, howmany(q->data.bits, entries_per_cluster(q)));
}

void ash_qcow2_done(struct ash_qcow2 *q)
{
	ash_bitset_done(&q->data);
	ash_bitset_done(&q->zero);
	ash_bitset_done(&q->tables);
}

struct ash_error ash_qcow2_add(void *arg, uint64_t offset, const struct ash_change *change)
{
	struct ash_qcow2 *q = arg;
	uint64_t first = offset / q->cluster_bytes;
	uint64_t end = howmany(offset + change->bytes, q->cluster_bytes);
	bool zero = change->kind == ASH_CHANGED_ZERO;

	if (change->kind == ASH_UNCHANGED || (zero && !q->backing))
		return ash_error_ok();
	ash_bitset_add(zero ? &q->zero : &q->data, first, end);
	/* The rest of a partly discarded cluster may have data. */
	if (offset % q->cluster_bytes)
		ash_bitset_add(&q->data, first, first + 1);
	if ((offset + change->bytes) % q->cluster_bytes)
		ash_bitset_add(&q->data, end - 1, end);
	ash_bitset_add(&q->tables, first / entries_per_cluster(q),
		       howmany(end, entries_per_cluster(q)));
	return ash_error_ok();
}

static bool next_run(const struct ash_qcow2 *q, const struct ash_bitset *set,
		     struct ash_stream_extent *e)
{
	uint64_t first =
		ash_bitset_find(set, (e->offset + e->bytes) / q->cluster_bytes, set->bits, true);
	uint64_t per_chunk = ASH_STREAM_DATA_MAX / q->cluster_bytes;
	uint64_t limit = MIN(first - first % per_chunk + per_chunk, set->bits);

	e->offset = first * q->cluster_bytes;
	e->bytes = (ash_bitset_find(set, first, limit, false) - first) * q->cluster_bytes;
	return e->bytes;
}

bool ash_qcow2_next_data(const struct ash_qcow2 *q, struct ash_stream_extent *extent)
{
	return next_run(q, &q->data, extent);
}

/* The refcounts cover their own clusters, so their size is a fixed point. */
static struct layout layout_of(const struct ash_qcow2 *q)
{
	struct layout l = {.refcount_table = 1 + howmany(q->tables.bits, entries_per_cluster(q))};
	uint64_t blocks = 0, needed = 1;

	while (blocks != needed) {
		blocks = needed;
		l.refcounts = l.refcount_table + howmany(blocks, entries_per_cluster(q));
		l.l2 = l.refcounts + blocks;
		l.data = l.l2 + q->tables.count;
		l.end = l.data + q->data.count;
		needed = howmany(l.end, q->cluster_bytes / sizeof(uint16_t));
	}
	return l;
}

static struct header header_of(const struct ash_qcow2 *q, const struct layout *l)
{
	struct header h = {
		.magic = htobe32(MAGIC),
		.version = htobe32(3),
		.cluster_bits = htobe32((uint32_t)__builtin_ctzll(q->cluster_bytes)),
		.size_bytes = htobe64(q->size_bytes),
		.l1_entries = htobe32((uint32_t)q->tables.bits),
		.l1_offset = htobe64(q->cluster_bytes),
		.refcount_table_offset = htobe64(l->refcount_table * q->cluster_bytes),
		.refcount_table_clusters = htobe32((uint32_t)(l->refcounts - l->refcount_table)),
		.refcount_order = htobe32(4),
		.header_bytes = htobe32(offsetof(struct header, extension_type)),
	};

	if (q->backing) {
		h.backing_offset = htobe64(sizeof(h));
		h.backing_bytes = htobe32((uint32_t)strlen(q->backing));
		h.extension_type = htobe32(EXTENSION_BACKING_FORMAT);
		h.extension_bytes = htobe32(sizeof("qcow2") - 1);
		memcpy(h.backing_format, "qcow2", sizeof("qcow2"));
	}
	return h;
}

/* ---------------------------------------------------------------- writing */

struct writer {
	struct ash_stream_io *out;
	char *cluster;
	size_t cluster_bytes, used;
	int status;
};

static void end_cluster(struct writer *w)
{
	memset(w->cluster + w->used, 0, w->cluster_bytes - w->used);
	if (w->used && !w->status)
		w->status = ash_stream_io_put(w->out, w->cluster, w->cluster_bytes);
	w->used = 0;
}

/* @bytes must fit into the current cluster. */
static void put(struct writer *w, const void *data, size_t bytes)
{
	memcpy(w->cluster + w->used, data, bytes);
	w->used += bytes;
	if (w->used == w->cluster_bytes)
		end_cluster(w);
}

static void put_entry(struct writer *w, uint64_t entry)
{
	put(w, &(uint64_t){htobe64(entry)}, sizeof(entry));
}

int ash_qcow2_write_tables(const struct ash_qcow2 *q, struct ash_stream_io *out)
{
	ash_auto_free char *cluster = ash_xcalloc(1, q->cluster_bytes);
	struct writer w = {.out = out, .cluster = cluster, .cluster_bytes = q->cluster_bytes};
	const struct layout l = layout_of(q);
	const struct header h = header_of(q, &l);
	uint64_t next = l.l2, entries = entries_per_cluster(q);

	put(&w, &h, sizeof(h));
	if (q->backing)
		put(&w, q->backing, strlen(q->backing));
	end_cluster(&w);
	for (uint64_t i = 0; i < q->tables.bits; i++)
		put_entry(&w,
			  ash_bitset_has(&q->tables, i) ? COPIED | next++ * q->cluster_bytes : 0);
	end_cluster(&w);
	for (uint64_t i = l.refcounts; i < l.l2; i++)
		put_entry(&w, i * q->cluster_bytes);
	end_cluster(&w);
	for (uint64_t i = 0; i < l.end && !w.status; i++)
		put(&w, &(uint16_t){htobe16(1)}, sizeof(uint16_t));
	end_cluster(&w);
	ASH_BITSET_EACH(&q->tables, table) {
		for (uint64_t i = table * entries; i < (table + 1) * entries && !w.status; i++) {
			if (ash_bitset_has(&q->data, i))
				put_entry(&w, COPIED | next++ * q->cluster_bytes);
			else
				put_entry(&w, ash_bitset_has(&q->zero, i) ? ZERO_CLUSTER : 0);
		}
	}
	return w.status;
}

/* ---------------------------------------------------------------- reading */

struct reader {
	struct ash_qcow2 q;
	struct ash_stream_io *in;
	uint64_t *buffer;
	uint64_t position;    /* in bytes */
	uint64_t first, next; /* the first cluster that a table names, and the next one expected */
};

static bool fill(struct reader *r, size_t bytes)
{
	r->position += bytes;
	return ash_stream_io_fill(r->in, r->buffer, bytes) == (ssize_t)bytes;
}

/* Reads the cluster number @index of a table. @zero is NULL in the L1 table. */
static bool read_entries(struct reader *r, uint64_t index, struct ash_bitset *used,
			 struct ash_bitset *zero)
{
	uint64_t count = entries_per_cluster(&r->q);

	if (!fill(r, r->q.cluster_bytes))
		return false;
	for (uint64_t i = 0; i < count; i++) {
		uint64_t entry = be64toh(r->buffer[i]), bit = index * count + i;
		bool is_zero = zero && entry == ZERO_CLUSTER;

		if (!entry)
			continue;
		if (!r->next)
			r->first = r->next = (entry & ~COPIED) / r->q.cluster_bytes;
		if (bit >= used->bits ||
		    (!is_zero && entry != (COPIED | r->next * r->q.cluster_bytes)))
			return false;
		r->next += !is_zero;
		ash_bitset_add(is_zero ? zero : used, bit, bit + 1);
	}
	return true;
}

static bool skip_to(struct reader *r, uint64_t cluster)
{
	while (r->position < cluster * r->q.cluster_bytes)
		if (!fill(r, r->q.cluster_bytes - r->position % r->q.cluster_bytes))
			return false;
	return true;
}

static bool read_tables(struct reader *r, uint64_t size_max_bytes)
{
	struct ash_qcow2 *q = &r->q;
	struct header h, expected;
	uint64_t size_bytes;
	struct layout l;
	bool ok = fill(r, sizeof(h));

	memcpy(&h, r->buffer, sizeof(h));
	size_bytes = be64toh(h.size_bytes);
	if (!ok || !size_bytes || size_bytes > size_max_bytes || size_bytes % ASH_STREAM_DATA_MAX)
		return false;
	ash_qcow2_init(q, size_bytes, h.backing_offset ? "" : NULL);
	ok = skip_to(r, 1);
	for (uint64_t i = 0; ok && i < howmany(q->tables.bits, entries_per_cluster(q)); i++)
		ok = read_entries(r, i, &q->tables, NULL);
	ok = ok && skip_to(r, r->first);
	ASH_BITSET_EACH(&q->tables, table) {
		ok = ok && read_entries(r, table, &q->data, &q->zero);
	}
	l = layout_of(q);
	expected = header_of(q, &l);
	expected.backing_bytes = h.backing_bytes;
	return ok && !memcmp(&h, &expected, sizeof(h)) && (!q->tables.count || r->first == l.l2) &&
	       skip_to(r, l.data);
}

struct ash_error ash_qcow2_read(struct ash_stream_io *in, uint64_t size_max_bytes,
				ash_sink_fn *sink, void *arg)
{
	ash_auto_free uint64_t *buffer = ash_xcalloc(1, ASH_STREAM_DATA_MAX);
	struct ash_stream_extent zeros = {0}, data = {.data = buffer};
	struct reader r = {.in = in, .buffer = buffer};
	struct ash_error err = ash_error_ok();
	bool ok = read_tables(&r, size_max_bytes);

	while (ok && !ash_failed(&err) && next_run(&r.q, &r.q.zero, &zeros))
		err = sink(arg, &zeros);
	while (ok && !ash_failed(&err) && next_run(&r.q, &r.q.data, &data)) {
		ok = fill(&r, data.bytes);
		if (ok)
			err = sink(arg, &data);
	}
	if (!ash_failed(&err) && (!ok || ash_stream_io_fill(in, buffer, 1)))
		err = ash_error_make(ASH_E_INVALID, "the qcow2 file is truncated or malformed");
	ash_qcow2_done(&r.q);
	return err;
}
