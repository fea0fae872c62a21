// SPDX-License-Identifier: MIT
/*
 * Chooses between the two labels of a disk. Sequence numbers order only the labels of one device. A
 * misdirected write can leave another device's label here, and a lost write that of a former
 * format.
 */
#include <stdlib.h>
#include <sys/param.h>

#include "common/base/clean.h"
#include "common/base/uuid.h"
#include "sds/core/store/probe.h"
#include "sds/core/store/recovery_int.h"

/* ------------------------------------------------------------ owners */

const struct sds_disk_owner *sds_owners_find(const struct sds_owners *owners,
					     const uint8_t uuid[16])
{
	for (unsigned i = 0; i < owners->count; i++)
		if (ash_uuid_equal(owners->owner[i].uuid, uuid))
			return &owners->owner[i];
	return NULL;
}

void sds_owners_add(struct sds_owners *owners, const uint8_t uuid[16], uint64_t incarnation,
		    uint64_t seq)
{
	const struct sds_disk_owner *known = sds_owners_find(owners, uuid);
	struct sds_disk_owner *owner;

	if (!known && owners->count == SDS_OWNERS_MAX)
		return;
	owner = &owners->owner[known ? known - owners->owner : owners->count++];
	memcpy(owner->uuid, uuid, 16);
	owner->incarnation = MAX(owner->incarnation, incarnation);
	owner->seq = MAX(owner->seq, seq);
}

void sds_owners_add_journal(struct sds_owners *owners, const uint8_t *blocks, size_t bytes)
{
	struct sds_jhdr h;

	for (size_t at = 0; at + ASH_BLOCK_BYTES <= bytes; at += ASH_BLOCK_BYTES)
		if (!sds_jblock_decode(blocks + at, &h))
			sds_owners_add(owners, h.device_uuid, h.incarnation, h.seq);
}

static uint64_t journal_end(const struct sds_geo *geo)
{
	return geo->journal_offset + geo->journal_blocks * ASH_BLOCK_BYTES;
}

uint64_t sds_journal_end_max(uint64_t disk_bytes)
{
	struct sds_geo geo;

	return sds_geo_compute(disk_bytes, NULL, &geo) ? 0 : journal_end(&geo);
}

/* ------------------------------------------------------------ choosing a label */

int sds_label_choose(const uint8_t *a, int a_result, const uint8_t *b, int b_result,
		     struct sds_label_full *ret_label)
{
	struct sds_label_full la, lb;
	int ra = a_result ? a_result : sds_label_decode(a, &la);
	int rb = b_result ? b_result : sds_label_decode(b, &lb);

	if (ra == 0 && rb == 0 && !ash_uuid_equal(la.label.device_uuid, lb.label.device_uuid))
		return -ENOTUNIQ;
	if (ra == 0 && (rb != 0 || la.seq >= lb.seq)) {
		*ret_label = la;
		ret_label->label.copies_agree = rb == 0 && !memcmp(a, b, ASH_BLOCK_BYTES);
		return 0;
	}
	if (rb == 0) {
		*ret_label = lb;
		return 0;
	}
	if (ra == -EPROTONOSUPPORT || rb == -EPROTONOSUPPORT)
		return -EPROTONOSUPPORT;
	if (ra == -ENODATA && rb == -ENODATA)
		return -ENODATA;
	if (a_result && b_result)
		return a_result;
	return -EBADMSG;
}

void sds_store_expect(struct sds_store *s, const uint8_t device_uuid[16])
{
	assert(s->recovery && !s->label.seq);
	memcpy(s->label.label.device_uuid, device_uuid, 16);
}

void sds_store_follow(struct sds_store *s, uint64_t incarnation)
{
	s->recovery->probed_incarnation = incarnation;
}

static int unless_foreign(const struct sds_store *s, const uint8_t *copy, int result)
{
	static const uint8_t any[16];
	const uint8_t *expected = s->label.label.device_uuid;
	struct sds_label_full found;

	if (result || ash_uuid_equal(expected, any) || sds_label_decode(copy, &found))
		return result;
	return ash_uuid_equal(found.label.device_uuid, expected) ? 0 : -EBADMSG;
}

int sds_label_choose_expected(struct sds_store *s, const uint8_t *copies, int a_result,
			      int b_result)
{
	const uint8_t *a = copies, *b = copies + ASH_BLOCK_BYTES;

	return sds_label_choose(a, unless_foreign(s, a, a_result), b,
				unless_foreign(s, b, b_result), &s->label);
}

/*
 * Another disk's device has written no journal block here, but a former format has. Device IDs only
 * rise within a system; between systems, the caller's own wins. NULL: undecided.
 */
static const struct sds_label_full *arbitrate(const struct sds_label_full copy[2],
					      const struct sds_owners *journal,
					      const uint8_t *system)
{
	const struct sds_label *a = &copy[0].label, *b = &copy[1].label;
	bool wrote_a = sds_owners_find(journal, a->device_uuid);
	bool wrote_b = sds_owners_find(journal, b->device_uuid);

	if (wrote_a != wrote_b)
		return &copy[wrote_b];
	if (!wrote_a)
		return NULL;
	if (ash_uuid_equal(a->system, b->system))
		return a->device == b->device ? NULL : &copy[b->device > a->device];
	for (unsigned i = 0; system && i < 2; i++)
		if (ash_uuid_equal(copy[i].label.system, system))
			return &copy[i];
	return NULL;
}

/* ------------------------------------------------------------ probing */

struct prober {
	struct ash_disk *disk;
	struct ash_disk_op op;
	uint8_t *buf;
	int a_result;
	uint8_t system[16];
	bool knows_system, identify;
	struct sds_label_full copy[2]; /* if they name different devices */
	uint64_t at, end;	       /* of the journal */
	uint64_t singly;	       /* what lies before this is read block by block */
	struct sds_probed found;
	void (*done)(void *arg, const struct sds_probed *found);
	void *arg;
};

static void submit_read(struct prober *p, uint64_t offset, uint8_t *data, uint64_t bytes,
			void (*done)(struct ash_disk_op *op, int result))
{
	p->op = (struct ash_disk_op){.kind = ASH_DISK_READ,
				     .iovcnt = 1,
				     .buf_index = -1,
				     .offset = offset,
				     .bytes = bytes,
				     .iov = &p->op.iov1,
				     .iov1 = {.iov_base = data, .iov_len = bytes},
				     .done = done};
	ash_disk_submit(p->disk, &p->op);
}

static void finish(struct prober *p, const struct sds_label_full *label)
{
	if (label) {
		p->found.result = 0;
		p->found.label = label->label;
		p->found.label.durable_seq = label->seq;
	}
	p->done(p->arg, &p->found);
	free(p->buf);
	free(p);
}

static void journal_read(struct ash_disk_op *op, int result);

static void read_journal(struct prober *p)
{
	const uint8_t *system = p->knows_system ? p->system : NULL;

	if (p->at < p->end)
		submit_read(p, p->at, p->buf,
			    p->at < p->singly ? ASH_BLOCK_BYTES
					      : MIN(p->end - p->at, ASH_CHUNK_BYTES),
			    journal_read);
	else if (p->found.contested)
		finish(p, arbitrate(p->copy, &p->found.journal, system));
	else
		finish(p, NULL);
}

static void journal_read(struct ash_disk_op *op, int result)
{
	struct prober *p = ash_container_of(op, struct prober, op);

	if (result && result != -EIO) {
		p->found.result = result;
		finish(p, NULL);
		return;
	}
	if (!result)
		sds_owners_add_journal(&p->found.journal, p->buf, op->bytes);
	if (result && p->at >= p->singly)
		p->singly = p->at + op->bytes;
	else
		p->at += op->bytes;
	read_journal(p);
}

static void begin_journal(struct prober *p, uint64_t end)
{
	free(p->buf);
	p->buf = sds_aligned(ASH_CHUNK_BYTES);
	assert(p->buf);
	p->at = SDS_JOURNAL_OFFSET;
	p->end = MIN(end, p->disk->bytes / ASH_BLOCK_BYTES * ASH_BLOCK_BYTES);
	read_journal(p);
}

static void second_read(struct ash_disk_op *op, int result)
{
	struct prober *p = ash_container_of(op, struct prober, op);
	const uint8_t *a = p->buf, *b = p->buf + ASH_BLOCK_BYTES;
	struct sds_label_full label;
	int err = sds_label_choose(a, p->a_result, b, result, &label);

	p->found.result = err;
	p->found.contested = err == -ENOTUNIQ;
	if (p->found.contested) {
		sds_label_decode(a, &p->copy[0]);
		sds_label_decode(b, &p->copy[1]);
		begin_journal(p, MAX(journal_end(&p->copy[0].geo), journal_end(&p->copy[1].geo)));
	} else if (p->identify && sds_label_is_lost(err)) {
		begin_journal(p, sds_journal_end_max(p->disk->bytes));
	} else {
		finish(p, err ? NULL : &label);
	}
}

static void first_read(struct ash_disk_op *op, int result)
{
	struct prober *p = ash_container_of(op, struct prober, op);

	p->a_result = result;
	submit_read(p, SDS_LABEL_B_OFFSET, p->buf + ASH_BLOCK_BYTES, ASH_BLOCK_BYTES, second_read);
}

void sds_probe(struct ash_disk *disk, const uint8_t *system, bool identify,
	       void (*done)(void *arg, const struct sds_probed *found), void *arg)
{
	struct prober *p = ash_xcalloc(1, sizeof(*p));

	p->buf = sds_aligned(2UL * ASH_BLOCK_BYTES);
	assert(p->buf);
	p->disk = disk;
	p->identify = identify;
	p->knows_system = system != NULL;
	if (system)
		memcpy(p->system, system, 16);
	p->done = done;
	p->arg = arg;
	submit_read(p, SDS_LABEL_A_OFFSET, p->buf, ASH_BLOCK_BYTES, first_read);
}

struct label_request {
	void (*done)(void *arg, int result, const struct sds_label *label);
	void *arg;
};

static void pass_label(void *arg, const struct sds_probed *found)
{
	struct label_request request = *(struct label_request *)arg;

	free(arg);
	request.done(request.arg, found->result, found->result ? NULL : &found->label);
}

void sds_store_probe(struct ash_port *port, struct ash_disk *disk,
		     void (*done)(void *arg, int result, const struct sds_label *label), void *arg)
{
	struct label_request *request = ash_xcalloc(1, sizeof(*request));

	*request = (struct label_request){done, arg};
	sds_probe(disk, NULL, false, pass_label, request);
}
