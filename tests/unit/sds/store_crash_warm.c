// SPDX-License-Identifier: MIT
/* With --cache: what can happen to the SSD and the disk between a stop and the next opening. */
#include <stdlib.h>

#include "common/base/clean.h"
#include "sds/core/cache/cache_format.h"
#include "tests/unit/sds/cache_audit.h"
#include "tests/unit/sds/store_crash.h"

static bool peek(void *arg, bool ssd, uint64_t offset, uint8_t block[ASH_BLOCK_BYTES])
{
	struct rig *r = arg;

	simdisk_peek(ssd ? r->ssd : r->disk, offset, block);
	return true;
}

static void audit(struct rig *r)
{
	struct crash *t = ash_container_of(r, struct crash, r);
	struct cache_audit a = {.peek = peek, .arg = r};
	struct sds_dcache_stats stats;

	cache_audit_run(&a, r->dcache);
	if (a.stale)
		model_violation(&t->m, "%u of %u kept lines are stale", a.stale, a.kept);
	else if (a.missing && !t->warm.lost_writes)
		model_violation(&t->m, "%u of %u kept lines are not on the SSD", a.missing, a.kept);
	sds_dcache_stats(r->dcache, &stats);
	t->n->kept_lines += a.kept;
	t->n->missing_lines += a.missing;
	t->n->outdated_lists += stats.warm == SDS_WARM_OUTDATED;
	t->n->uncertain_lists += stats.warm == SDS_WARM_UNCERTAIN;
}

static void take_image(struct crash *t)
{
	for (uint64_t at = 0; at < simdisk_handle(t->r.ssd)->bytes; at += ASH_BLOCK_BYTES)
		simdisk_peek(t->r.ssd, at, t->warm.image + at);
}

void crash_warm_init(struct crash *t)
{
	t->r.keeps = true;
	t->r.cache_ready = audit;
	t->warm.image = ash_xcalloc(1, simdisk_handle(t->r.ssd)->bytes);
}

void crash_warm_reach_saving(struct crash *t)
{
	struct sds_dcache_stats stats = {0};

	for (unsigned i = 0; i < RIG_STEPS && !t->r.flag && !stats.saving; i++) {
		rig_close_step(&t->r);
		if (t->r.dcache)
			sds_dcache_stats(t->r.dcache, &stats);
	}
}

static bool is_listed_dirty(struct crash *t, uint64_t binding, uint32_t slot)
{
	uint32_t index = slot / SDS_SHARE_TABLE_LINES;
	uint64_t blocks[SDS_SHARE_TABLE_LINES];
	struct sds_sector_version versions[SDS_SHARE_TABLE_SECTORS];
	uint8_t block[ASH_BLOCK_BYTES];

	simdisk_peek(t->r.ssd, (1ULL + index) * ASH_BLOCK_BYTES, block);
	sds_share_table_decode(binding, index, block, blocks, versions);
	return blocks[slot % SDS_SHARE_TABLE_LINES];
}

/* Part or all of an older image returns, except for what a write-back cache depends on. */
static void lose_writes(struct crash *t, uint64_t binding)
{
	uint32_t lines = sds_share_lines(simdisk_handle(t->r.ssd)->bytes);
	uint64_t first_line = 1 + sds_share_table_blocks(lines), one_in = 1 + below(t, 4);

	t->warm.lost_writes = true;
	if (!binding && below(t, 2))
		simdisk_poke(t->r.ssd, 0, t->warm.image);
	for (uint32_t slot = 0; slot < lines; slot++) {
		uint64_t at = (first_line + slot) * ASH_BLOCK_BYTES;

		if (!below(t, one_in) && !(binding && is_listed_dirty(t, binding, slot)))
			simdisk_poke(t->r.ssd, at, t->warm.image + at);
	}
}

static void read_done(struct ash_disk_op *op, int result)
{
	*(bool *)op->owner = true;
}

/* Lines are replaced while the disk's label stays, as when its image is restored afterwards. */
static void use_without_store(struct crash *t, unsigned reads)
{
	struct rig *r = &t->r;
	uint64_t block = 0;

	r->resumes = true;
	if (rig_open_cache(r))
		model_violation(&t->m, "opening the cache gives %d", r->result);
	for (unsigned i = 0; i < reads && !t->m.why[0]; i++) {
		bool done = false;
		struct ash_disk_op op = {.kind = ASH_DISK_READ,
					 .iovcnt = 1,
					 .bytes = ASH_BLOCK_BYTES,
					 .iov = &op.iov1,
					 .iov1 = {r->data, ASH_BLOCK_BYTES},
					 .done = read_done,
					 .owner = &done};

		if (i % 2 == 0) /* a full cache admits a block on its second miss */
			block = 512 + below(t, 4096);
		op.offset = block * ASH_BLOCK_BYTES;
		ash_disk_submit(sds_dcache_disk(r->dcache), &op);
		simworld_until(&r->w, &done, RIG_STEPS);
	}
	rig_cut(r);
}

/* Later openings have reached only the second label, which is now damaged. */
static void open_with_old_label(struct crash *t)
{
	uint8_t a[ASH_BLOCK_BYTES], b[ASH_BLOCK_BYTES];
	struct simdisk *disk = t->r.disk;

	rig_cut(&t->r);
	simdisk_peek(disk, SDS_LABEL_A_OFFSET, a);
	simdisk_peek(disk, SDS_LABEL_B_OFFSET, b);
	simdisk_poke(disk, SDS_LABEL_A_OFFSET, t->warm.label);
	simdisk_rot(disk, SDS_LABEL_B_OFFSET + 100, 0);
	use_without_store(t, 0);
	simdisk_poke(disk, SDS_LABEL_A_OFFSET, a);
	simdisk_poke(disk, SDS_LABEL_B_OFFSET, b);
}

void crash_warm_between(struct crash *t, bool closed)
{
	struct rig *r = &t->r;
	uint64_t binding = rig_peek_label(r).cache.binding;

	simdisk_set_fault(r->ssd, NULL, NULL);
	if (closed && below(t, 2))
		rig_cut(r);
	if (t->warm.ssd_absent && below(t, 3) == 0) {
		open_with_old_label(t);
	} else if (closed && below(t, 6) == 0) {
		use_without_store(t, (unsigned)below(t, 100));
	} else if (closed && t->warm.lossy && below(t, 2)) {
		rig_cut(r);
		lose_writes(t, binding);
	}
	if (closed && below(t, 2))
		take_image(t);
	t->warm.ssd_absent = closed && !binding && below(t, 4) == 0;
	if (t->warm.ssd_absent)
		simdisk_peek(r->disk, SDS_LABEL_A_OFFSET, t->warm.label);
	r->resumes = !t->warm.ssd_absent && below(t, 8);
}
