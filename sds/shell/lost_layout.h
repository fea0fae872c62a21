/* SPDX-License-Identifier: MIT */
/* Works out the layout of a device whose labels are lost. Blocking; any thread; only reads. */
#ifndef ASHLAR_SDS_SHELL_LOST_LAYOUT_H
#define ASHLAR_SDS_SHELL_LOST_LAYOUT_H

#include "sds/core/store/probe.h"

/**
 * sds_find_layout() - set the geometry, the size and SDS_INCOMPAT_GROWN in @label.
 * @label:       has the number of extents.
 * @journal_seq: of a journal block of the device that is on the disk.
 * Return: 0; -EOVERFLOW the disk is too small; -EBADMSG its contents do not prove one layout.
 */
int sds_find_layout(int fd, uint64_t journal_seq, struct sds_label_full *label);

/* What the extent table shows, if it is where a saved label has it. */
struct sds_table_survey {
	bool own, foreign; /* there are entries of that label's format, or of another */
	uint64_t newest;   /* the highest journal number of that format; 0: none */
};

/* Reads the start of the table, up to @bytes, until it has seen enough entries. */
struct sds_table_survey sds_table_sample(int fd, const struct sds_label_full *saved,
					 uint64_t bytes);
/* Reads the table as far as an open does, and the checksum pages of its chunks. */
uint64_t sds_table_newest(int fd, const struct sds_label_full *saved);

/*
 * Without a saved label: whether the places that a table can have on a disk of this size hold used
 * entries, none of them of a format that has written one of @journals.
 */
bool sds_table_of_another_format(int fd, const struct sds_owners *journals);

#endif
