// SPDX-License-Identifier: MIT
/*
 * A merge gives up a block for good when it marks it bad and frees its source. Read errors can
 * pass, as after the reset of a controller, so their chunk is first retried for a while.
 */
#include <stdlib.h>

#include "common/base/clean.h"
#include "common/shared/chunk_pg.h"
#include "sds/core/repair/repair.h"

#define REPLICAS_PATIENCE_NS (50 * SEC)
#define SHARDS_PATIENCE_NS (180 * SEC) /* a whole chunk is at stake */
#define RETRY_NS (10 * SEC)	       /* every attempt counts against the health of the disks */
#define ATTEMPTS_MIN 3U		       /* a pass over a large device can outlast the patience */

struct merge_error {
	uint64_t since_ns, next_ns;
	unsigned attempts;
	bool copies;
};

static uint64_t key_of(uint64_t layer, uint64_t chunk)
{
	return ash_mix64(ash_mix64(layer) + chunk) | 1;
}

static struct merge_error *find(const struct sds *s, uint64_t layer, uint64_t chunk)
{
	const struct ash_htab *errors = &s->repair->merges.unreadable;

	return errors->count ? ash_htab_get(errors, key_of(layer, chunk)) : NULL;
}

static struct merge_error *find_or_add(struct sds *s, uint64_t layer, uint64_t chunk)
{
	struct merge_error *e = find(s, layer, chunk);

	if (!e) {
		e = ash_xcalloc(1, sizeof(*e));
		if (ash_htab_put(&s->repair->merges.unreadable, key_of(layer, chunk), e))
			abort();
	}
	return e;
}

bool merge_error_persists(struct sds *s, uint64_t layer, uint64_t chunk, bool sealed)
{
	uint64_t patience_ns = sealed ? SHARDS_PATIENCE_NS : REPLICAS_PATIENCE_NS;
	struct merge_error *e = find_or_add(s, layer, chunk);
	uint64_t now = sds_now(s);

	if (!e->attempts)
		e->since_ns = now;
	if (++e->attempts >= ATTEMPTS_MIN && now - e->since_ns >= patience_ns)
		return true;
	e->next_ns = now + RETRY_NS;
	return false;
}

void merge_error_postpone(struct sds *s, uint64_t layer, uint64_t chunk)
{
	*find_or_add(s, layer, chunk) = (struct merge_error){.next_ns = sds_now(s) + RETRY_NS};
}

void merge_error_allow_copy(struct sds *s, uint64_t layer, uint64_t chunk)
{
	find_or_add(s, layer, chunk)->copies = true;
}

bool merge_error_allows_copy(const struct sds *s, uint64_t layer, uint64_t chunk)
{
	const struct merge_error *e = find(s, layer, chunk);

	return e && e->copies;
}

bool merge_error_is_recent(const struct sds *s, uint64_t layer, uint64_t chunk)
{
	const struct merge_error *e = find(s, layer, chunk);

	return e && s->port->turn_ns < e->next_ns;
}

void merge_errors_forget(struct sds *s)
{
	struct ash_htab *errors = &s->repair->merges.unreadable;
	struct merge_error *e;

	for (size_t at = 0; (e = ash_htab_next(errors, &at, NULL));)
		free(e);
	ash_htab_done(errors);
}
