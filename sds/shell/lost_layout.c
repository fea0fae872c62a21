// SPDX-License-Identifier: MIT
/*
 * The layout of a device that was never grown follows from its capacity. A grown one has kept its
 * journal and the start of its data, and has its table and checksum pages after the data. Their
 * outdated copies are still at the old place, so a grown layout has to be ruled out first.
 */
#include "sds/shell/lost_layout.h"

#include <errno.h>
#include <sys/param.h>
#include <unistd.h>

#include "sds/core/store/checksum.h"

#define ENTRIES_TRIED 8192U
#define TABLE_END_ENTRIES ((16U << 20) / SDS_ENTRY_BYTES) /* an open stops after so many unused */
/* Journal numbers start at random, and one format never uses this many. */
#define SEQ_SPAN (1ULL << 40)

struct disk {
	int fd;
	uint64_t bytes, journal_seq;
};

static bool read_block(const struct disk *d, uint64_t offset, uint8_t block[ASH_BLOCK_BYTES])
{
	return pread(d->fd, block, ASH_BLOCK_BYTES, (off_t)offset) == ASH_BLOCK_BYTES;
}

static int plain_layout(uint64_t extents, struct sds_geo *ret_geo)
{
	return sds_geo_compute(UINT64_MAX / 2, &(struct sds_format_params){.extents = extents},
			       ret_geo);
}

static bool ring_fits(const struct disk *d, const struct sds_geo *geo)
{
	uint64_t position = d->journal_seq % geo->journal_blocks;
	uint8_t block[ASH_BLOCK_BYTES];
	struct sds_jhdr h;

	return read_block(d, geo->journal_offset + position * ASH_BLOCK_BYTES, block) &&
	       !sds_jblock_decode(block, &h) && h.seq == d->journal_seq;
}

/* ------------------------------------------------------------ grown layouts */

/* The smallest disk on which sds_geo_grow() yields that many extents. */
static uint64_t grown_bytes(uint64_t data_offset, uint64_t extents)
{
	return data_offset + ASH_CHUNK_BYTES + ASH_BLOCK_BYTES +
	       extents * (ASH_CHUNK_BYTES + ASH_BLOCK_BYTES + SDS_ENTRY_BYTES);
}

static bool is_of_this_format(const struct disk *d, uint64_t seq)
{
	return seq + SEQ_SPAN - d->journal_seq <= 2 * SEQ_SPAN;
}

/* A format leaves a grown table in place. A later growth would have rewritten its first block. */
static bool is_former_table(const struct disk *d, const struct sds_geo *geo)
{
	uint8_t block[ASH_BLOCK_BYTES];
	struct sds_entry first;

	return read_block(d, geo->table_offset, block) && !sds_entry_decode(block, &first) &&
	       first.seq > 1 && !is_of_this_format(d, first.seq); /* 1: placed by a salvage */
}

static bool may_have_table(const struct disk *d, const struct sds_geo *geo)
{
	uint8_t block[ASH_BLOCK_BYTES];

	return (read_block(d, geo->table_offset, block) && sds_is_marker(block)) ||
	       (read_block(d, sds_geo_marker_offset(geo), block) && sds_is_marker(block));
}

enum proof {
	PROOF_NONE,
	PROOF_PAGE, /* an entry of this format has its checksum page */
	PROOF_DATA, /* and a block of it matches */
};

/* A client cannot know the journal's numbers, so its data cannot pass for such an entry. */
static enum proof proof_by(const struct disk *d, const struct sds_geo *geo, uint64_t ext,
			   const struct sds_entry *entry)
{
	uint8_t block[ASH_BLOCK_BYTES] = {0};
	uint32_t of_zeros = ash_crc32c(block, sizeof(block));
	uint64_t data = geo->data_offset + ext * ASH_CHUNK_BYTES;
	struct sds_csum page;
	unsigned i = 0;

	if (!(entry->flags & SDS_EXT_USED) || !is_of_this_format(d, entry->birth) ||
	    !read_block(d, geo->csum_offset + ext * ASH_BLOCK_BYTES, block) ||
	    sds_csum_decode(block, &page) || page.birth != entry->birth ||
	    page.node != entry->node || page.chunk != entry->chunk)
		return PROOF_NONE;
	while (i < ASH_CHUNK_BLOCKS &&
	       (sds_entry_state(entry, i) != ASH_BLK_DATA || page.crc[i] == of_zeros))
		i++;
	if (i < ASH_CHUNK_BLOCKS && read_block(d, data + (uint64_t)i * ASH_BLOCK_BYTES, block) &&
	    sds_block_matches(page.crc[i], block))
		return PROOF_DATA;
	return PROOF_PAGE;
}

static enum proof proof_of(const struct disk *d, const struct sds_geo *geo)
{
	uint64_t end = MIN(geo->extents, ENTRIES_TRIED);
	uint8_t block[ASH_BLOCK_BYTES];
	enum proof best = PROOF_NONE;
	bool readable = false;

	for (uint64_t ext = 0; ext < end && best != PROOF_DATA; ext++) {
		size_t at = ext % SDS_ENTRIES_PER_BLOCK * SDS_ENTRY_BYTES;
		struct sds_entry entry;
		enum proof proof;

		if (!at)
			readable = read_block(d, geo->table_offset + ext * SDS_ENTRY_BYTES, block);
		if (!readable || sds_entry_decode(block + at, &entry))
			continue;
		proof = proof_by(d, geo, ext, &entry);
		best = MAX(best, proof);
	}
	return best;
}

/* Takes the journal from the original format, which may have had either of two ring sizes. */
static int find_ring(const struct disk *d, struct sds_geo *geo)
{
	uint64_t tried = 0;
	unsigned fitting = 0;
	struct sds_geo original;

	for (uint64_t n = 1; n < geo->extents && !plain_layout(n, &original) &&
			     original.data_offset <= geo->data_offset;
	     n++) {
		if (original.data_offset < geo->data_offset || original.journal_blocks == tried)
			continue;
		tried = original.journal_blocks;
		if (!ring_fits(d, &original))
			continue;
		fitting++;
		geo->journal_blocks = original.journal_blocks;
		geo->al_capacity = original.al_capacity;
	}
	return fitting == 1 ? 0 : -EBADMSG;
}

/*
 * After a crash, all pages may be older than their data. A page alone will do if there is no other
 * candidate, such as the table of an earlier growth.
 * Return: 0; -ENOENT if nothing suggests a grown layout; -EBADMSG.
 */
static int find_grown(const struct disk *d, const struct sds_geo *plain, struct sds_geo *ret_geo)
{
	struct sds_geo old = *plain, geo, found = *plain;
	unsigned candidates = 0, with_data = 0;
	enum proof best = PROOF_NONE;

	for (old.data_offset = SDS_JOURNAL_OFFSET; old.data_offset <= plain->data_offset;
	     old.data_offset += ASH_CHUNK_BYTES) {
		uint64_t bytes = grown_bytes(old.data_offset, plain->extents);
		enum proof proof;

		if (bytes > d->bytes || sds_geo_grow(&old, 0, bytes, &geo))
			break;
		if (!may_have_table(d, &geo))
			continue;
		proof = proof_of(d, &geo);
		if (!proof && is_former_table(d, &geo))
			continue;
		candidates++;
		with_data += proof == PROOF_DATA;
		if (proof > best) {
			best = proof;
			found = geo;
		}
	}
	if (!candidates)
		return -ENOENT;
	if (!best || (candidates > 1 && with_data != 1) || find_ring(d, &found))
		return -EBADMSG;
	*ret_geo = found;
	return 0;
}

/* ------------------------------------------------------------ either */

int sds_find_layout(int fd, uint64_t journal_seq, struct sds_label_full *label)
{
	off_t end = lseek(fd, 0, SEEK_END);
	struct disk d = {fd, end < 0 ? 0 : (uint64_t)end, journal_seq};
	uint64_t extents = label->label.extents, needed;
	struct sds_geo plain, geo, filled;
	bool grown;
	int err;

	if (!extents || plain_layout(extents, &plain) || plain.extents != extents)
		return -EBADMSG;
	geo = plain;
	err = find_grown(&d, &plain, &geo);
	if (err && err != -ENOENT)
		return err;
	grown = !err;
	needed = grown ? grown_bytes(geo.data_offset, extents)
		       : geo.data_offset + (extents + 1) * ASH_CHUNK_BYTES;
	needed = MAX(needed, SDS_DEVICE_MIN_BYTES);
	if (d.bytes < needed)
		return -EOVERFLOW;
	if (!ring_fits(&d, &geo) || sds_geo_check(&geo, needed))
		return -EBADMSG;
	err = grown ? sds_geo_grow(&geo, 0, d.bytes, &filled)
		    : sds_geo_compute(d.bytes, NULL, &filled);
	label->geo = geo;
	/* A disk that was enlarged since can still be grown. */
	label->label.disk_bytes = !err && filled.extents == extents ? d.bytes : needed;
	label->label.incompat |= grown ? SDS_INCOMPAT_GROWN : 0;
	return 0;
}

/* ------------------------------------------------------------ with a saved label */

static uint64_t page_seq(const struct disk *d, const struct sds_geo *geo, uint64_t ext)
{
	uint8_t block[ASH_BLOCK_BYTES];
	struct sds_csum page;

	if (!read_block(d, geo->csum_offset + ext * ASH_BLOCK_BYTES, block) ||
	    sds_csum_decode(block, &page))
		return 0;
	return is_of_this_format(d, page.seq) ? page.seq : 0;
}

/* @end: of the entries. @all: otherwise it stops after ENTRIES_TRIED, and reads no pages. */
static struct sds_table_survey survey(int fd, const struct sds_label_full *saved, uint64_t end,
				      bool all)
{
	const struct disk d = {.fd = fd, .journal_seq = saved->journal_durable};
	const struct sds_geo *geo = &saved->geo;
	struct sds_table_survey found = {0};
	uint8_t block[ASH_BLOCK_BYTES];
	uint64_t seen = 0, last = 0;
	bool readable = false;

	for (uint64_t ext = 0;
	     ext < end && ext < last + TABLE_END_ENTRIES && (all || seen < ENTRIES_TRIED); ext++) {
		size_t at = ext % SDS_ENTRIES_PER_BLOCK * SDS_ENTRY_BYTES;
		struct sds_entry entry;
		uint64_t page;

		if (!at)
			readable = read_block(&d, geo->table_offset + ext * SDS_ENTRY_BYTES, block);
		if (!readable || sds_entry_decode(block + at, &entry) || entry.seq <= 1)
			continue;
		seen++;
		last = ext;
		if (!is_of_this_format(&d, entry.seq)) {
			found.foreign = true;
			continue;
		}
		page = all && (entry.flags & SDS_EXT_USED) ? page_seq(&d, geo, ext) : 0;
		found.own = true;
		found.newest = MAX(found.newest, MAX(entry.seq, page));
	}
	return found;
}

struct sds_table_survey sds_table_sample(int fd, const struct sds_label_full *saved, uint64_t bytes)
{
	return survey(fd, saved, MIN(saved->geo.extents, bytes / SDS_ENTRY_BYTES), false);
}

uint64_t sds_table_newest(int fd, const struct sds_label_full *saved)
{
	return survey(fd, saved, saved->geo.extents, true).newest;
}

/* ------------------------------------------------------------ with neither label nor journal */

struct search {
	struct disk disk;
	const struct sds_owners *journals;
	bool known, unknown; /* an entry of such a format was found */
};

static void search_block(struct search *s, uint64_t offset)
{
	uint8_t block[ASH_BLOCK_BYTES];
	struct sds_entry entry;

	if (!read_block(&s->disk, offset, block))
		return;
	for (size_t at = 0; at < sizeof(block); at += SDS_ENTRY_BYTES) {
		bool known = false;

		if (sds_entry_decode(block + at, &entry) || !entry.flags || entry.seq <= 1)
			continue;
		for (unsigned i = 0; i < s->journals->count; i++)
			known |= is_of_this_format(
				&(struct disk){.journal_seq = s->journals->owner[i].seq},
				entry.seq);
		s->known |= known;
		s->unknown |= !known;
	}
}

bool sds_table_of_another_format(int fd, const struct sds_owners *journals)
{
	off_t size = lseek(fd, 0, SEEK_END);
	struct search s = {.disk = {.fd = fd}, .journals = journals};
	struct sds_geo plain, old, grown;
	uint64_t end, searched = 0;

	if (size < 0 || sds_geo_compute((uint64_t)size, NULL, &plain))
		return false;
	/* A disk that was smaller when it was formatted has a shorter journal. */
	end = MIN(plain.csum_offset, plain.table_offset + TABLE_END_ENTRIES * SDS_ENTRY_BYTES);
	for (uint64_t at = SDS_JOURNAL_OFFSET; at < end && !s.known; at += ASH_BLOCK_BYTES)
		search_block(&s, at);
	old = plain;
	for (old.data_offset = SDS_JOURNAL_OFFSET;
	     old.data_offset <= plain.data_offset && !s.known &&
	     !sds_geo_grow(&old, 0, (uint64_t)size, &grown);
	     old.data_offset += ASH_CHUNK_BYTES) {
		if (grown.table_offset != searched)
			search_block(&s, grown.table_offset);
		searched = grown.table_offset;
	}
	return s.unknown && !s.known; /* a format leaves an earlier grown table in place */
}
