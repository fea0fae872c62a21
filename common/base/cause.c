// SPDX-License-Identifier: MIT
/*
 * The phrases by which releases up to 0.6.0 express a cause. Their log entries are applied by
 * these, so no row may change, and a new cause needs none.
 */
#include "common/base/cause.h"

#include <ctype.h>
#include <stdbool.h>
#include <stdlib.h>
#include <string.h>

#define ROW(kind, cause, ...)                                                                      \
	{                                                                                          \
		ASH_MESSAGE_##kind, ASH_CAUSE_##cause, __VA_ARGS__                                 \
	}
#define ACCEPT_ROLLBACK "see `ashlar device accept-rollback --help`"

/* The first match counts. */
static const struct phrase {
	enum ash_message_kind kind;
	enum ash_cause cause;
	const char *text;
	bool at_start;
} phrases[] = {
	ROW(FAILURE, METADATA_DAMAGED, "its metadata is damaged", false),
	ROW(FAILURE, CACHE_DAMAGED, "its table or the metadata in it is damaged", false),
	ROW(FAILURE, CACHE_LOST, "its write-back cache is unusable", false),
	ROW(FAILURE, CACHE_LOST, "its write-back cache failed", false),
	ROW(FAILURE, DISK_IN_DOUBT, "verify the path and run `wipefs", false),
	ROW(FAILURE, DISK_IN_DOUBT, "device's disk exists, attach it", false),

	ROW(ERROR, REVOKED, " are revoked; enrol again", false),
	ROW(ERROR, FORBIDDEN, "permission denied: ", true),
	ROW(ERROR, VOLUME_MAPPED, "\" is mapped", false),
	ROW(ERROR, SNAPSHOT_LIMIT, "snapshot limit", false),
	ROW(ERROR, TARGET_FULL, "the target's storage pool is full, or over", false),

	ROW(NOTE, SDS_NOT_UP, "is not up", false),
	ROW(EVENT, SDS_STARTED, "with the start", false),
	ROW(ABORT, REAL_FAILURE, "real failure: ", true),

	ROW(REASON, REINSTALLED, "if its server was reinstalled", false),
	ROW(REASON, LACKS_SPACE, "to rebuild them all", false),
	ROW(REASON, DISK_IN_DOUBT, "verify the path and run `wipefs", false),
	ROW(REASON, DISK_IN_DOUBT, "device's disk exists, attach it", false),
	ROW(REASON, OLDER_IMAGE, "start the original server or disk, or " ACCEPT_ROLLBACK, false),
	ROW(REASON, REVERTED_WITH_MDM, ACCEPT_ROLLBACK, false),
	ROW(REASON, OLDER_OPENING, "start the original server or disk", false),
};

enum ash_cause ash_cause_of(enum ash_message_kind kind, uint32_t stated, const char *text)
{
	if (stated)
		return (enum ash_cause)stated;
	for (size_t i = 0; text && *text && i < sizeof(phrases) / sizeof(*phrases); i++) {
		const char *at = phrases[i].kind == kind ? strstr(text, phrases[i].text) : NULL;

		if (at && (at == text || !phrases[i].at_start))
			return phrases[i].cause;
	}
	return ASH_CAUSE_OTHER;
}

#ifdef ASHLAR_TEST_SWITCHES
/* Upper case keeps the length, and is the same when one message quotes another. */
void ash_reword(char *text)
{
	if (!getenv("ASHLAR_REWORD"))
		return;
	while (*text) {
		size_t length = strcspn(text, " ");
		bool is_word = strcspn(text, "\"/0123456789") >= length;

		for (; length; length--, text++)
			*text = is_word ? (char)toupper((unsigned char)*text) : *text;
		text += strspn(text, " ");
	}
}
#endif
