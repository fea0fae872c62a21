/* SPDX-License-Identifier: MIT */
/* A device's exact usage, with one account per PG. Nothing is stored. See
 * docs/internals/capacity.md. */
#ifndef ASHLAR_SDS_CORE_DEVICE_ACCOUNTS_H
#define ASHLAR_SDS_CORE_DEVICE_ACCOUNTS_H

#include "common/map/charge.h"
#include "sds/core/base/context.h"

struct sds_dev;

/* Of the device in a PG. */
enum account_role { ACCOUNT_STRAY, ACCOUNT_BUILDING, ACCOUNT_IN_SYNC, ACCOUNT_ROLES };

/* The accounts of one pool or migration table. */
struct account_book {
	uint64_t table;
	struct ash_htab by_pg; /* a book without accounts can be reused */
	struct ash_usage sum[ACCOUNT_ROLES];
	uint32_t pgs[ACCOUNT_ROLES];
};

struct dev_accounts {
	struct account_book *book;
	uint32_t books;
	/* Of the filed entries. The checksums show whether their layers have changed their kinds.
	 */
	uint64_t weight, thick_checksum, exempt_checksum;
	uint64_t layout;  /* a hash of the tables by which they are filed */
	uint64_t version; /* of the map that they agree with; 0 while they change their PGs */
	uint64_t reported_version; /* 0: an account has changed since the last report */
	bool walking;
	uint64_t cursor, walk_version;
};

/* Once the device has its store. */
void accounts_open(struct sds_dev *dev);
void accounts_free(struct sds_dev *dev);
void accounts_set_role(struct sds_dev *dev, uint64_t table, uint32_t pg, enum account_role role);
/* Never NULL; valid until the accounts change. */
const struct account_book *accounts_of(const struct sds_dev *dev, uint64_t table);
/* Of all tables. */
struct ash_usage accounts_sum(const struct sds_dev *dev, enum account_role role);

/* Whether a split, a migration or a new code requires all entries to be filed again. */
bool accounts_layout_has_changed(const struct sds_dev *dev);
/* Starts a walk if the accounts disagree with the map or with s->thick_heads. */
void accounts_review(struct sds_dev *dev);
/* Advances the walk, within the budget of *@look entries. */
void accounts_walk(struct sds_dev *dev, unsigned *look);

/* Fills in @report->version and @report->tables, which ash_pb_free() frees. Unchanged tables are
 * included only if @always. */
void accounts_report(struct sds_dev *dev, Pb__UsageReport *report, bool always);

#endif
