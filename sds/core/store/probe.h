/* SPDX-License-Identifier: MIT */
/* Device store: which device a disk is, by its labels and by the UUIDs in its journal. */
#ifndef ASHLAR_SDS_CORE_STORE_PROBE_H
#define ASHLAR_SDS_CORE_STORE_PROBE_H

#include <errno.h>

#include "sds/core/store/store_format.h"

#define SDS_OWNERS_MAX 64U

/* The devices that have written to a disk. Formatting does not erase the journal of a former one.
 */
struct sds_owners {
	unsigned count;
	struct sds_disk_owner {
		uint8_t uuid[16];
		uint64_t incarnation; /* the highest */
		uint64_t seq;	      /* of its newest journal block */
	} owner[SDS_OWNERS_MAX];
};

void sds_owners_add(struct sds_owners *owners, const uint8_t uuid[16], uint64_t incarnation,
		    uint64_t seq);
/* Adds the owner of each valid journal block in @blocks. */
void sds_owners_add_journal(struct sds_owners *owners, const uint8_t *blocks, size_t bytes);
const struct sds_disk_owner *sds_owners_find(const struct sds_owners *owners,
					     const uint8_t uuid[16]);
/* The offset before which the journal of a disk of this size lies, also if it was grown. */
uint64_t sds_journal_end_max(uint64_t disk_bytes);

/* For a result of sds_label_decode(): erased or damaged, not unreadable or of a later release. */
static inline bool sds_label_is_lost(int result)
{
	return result == -ENODATA || result == -EBADMSG;
}

/**
 * struct sds_probed - the result of sds_probe().
 * @result:    as of sds_store_probe(), or -ENOTUNIQ: the labels name different devices, and nothing
 *             tells which of them is right.
 * @contested: the other label is valid too, but another device's.
 * @journal:   empty unless it was read.
 */
struct sds_probed {
	int result;
	struct sds_label label;
	bool contested;
	struct sds_owners journal;
};

/**
 * sds_probe() - read the labels of a disk, and its journal if they name different devices.
 * @system:   the UUID of the caller's system; NULL if it is not known.
 * @identify: also read the journal if both labels are lost.
 */
void sds_probe(struct ash_disk *disk, const uint8_t *system, bool identify,
	       void (*done)(void *arg, const struct sds_probed *found), void *arg);

/*
 * Right after sds_store_open(): a label of any other device counts as damaged. Without this call,
 * labels of two devices fail the open with -ENOTUNIQ, before anything is written.
 */
void sds_store_expect(struct sds_store *store, const uint8_t device_uuid[16]);
/*
 * Likewise: a probe has found @incarnation. The open exceeds it even if it can read only an older
 * copy of the label, because the MDM takes a report of that incarnation for an outdated one.
 */
void sds_store_follow(struct sds_store *store, uint64_t incarnation);
/* For the open: sets the store's label. @copies: both, as read with these results. */
int sds_label_choose_expected(struct sds_store *store, const uint8_t *copies, int a_result,
			      int b_result);

#endif
