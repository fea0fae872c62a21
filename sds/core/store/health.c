// SPDX-License-Identifier: MIT
#include "sds/core/store/health.h"

void sds_health_io(struct sds_health *h, uint64_t bytes, uint64_t took_ns)
{
	h->work += 1 + bytes / SDS_HEALTH_WORK_BYTES;
	h->wait_ns += took_ns;
}

static void count(struct sds_health *h, uint64_t now, uint32_t errors)
{
	uint64_t span = now / SDS_HEALTH_SPAN_NS;

	if (span > h->span + SDS_HEALTH_SPANS)
		h->span = span - SDS_HEALTH_SPANS;
	while (h->span < span)
		h->errors[++h->span % SDS_HEALTH_SPANS] = 0;
	h->errors[span % SDS_HEALTH_SPANS] += errors;
}

static bool known(struct sds_health *h, uint64_t place)
{
	for (uint32_t i = 0; i < SDS_HEALTH_PLACES && h->places; i++)
		if (h->place[i] == place)
			return true;
	/* The oldest makes room. */
	h->places += h->place[h->next] == 0;
	h->place[h->next] = place;
	h->next = (h->next + 1) % SDS_HEALTH_PLACES;
	return false;
}

void sds_health_damaged(struct sds_health *h, uint32_t ext, unsigned block)
{
	known(h, (uint64_t)ext * 256 + block + 1);
}

bool sds_health_error(struct sds_health *h, uint64_t now, enum sds_ill ill, uint32_t ext,
		      unsigned block)
{
	if (ill != SDS_ILL_TIMEOUT && known(h, (uint64_t)ext * 256 + block + 1))
		return false;
	h->tally.ill[ill]++;
	count(h, now, ill == SDS_ILL_TIMEOUT ? SDS_HEALTH_TIMEOUT_ERRORS : 1);
	return true;
}

bool sds_health_hangs(struct sds_health *h, uint64_t now, uint64_t oldest_ns)
{
	if (h->hung_ns == oldest_ns)
		return false;
	h->hung_ns = oldest_ns;
	return sds_health_error(h, now, SDS_ILL_TIMEOUT, 0, 0);
}

unsigned sds_health_reads(struct sds_health *h, uint32_t ext, unsigned first, unsigned blocks)
{
	uint64_t from = (uint64_t)ext * 256 + first + 1;
	unsigned healed = 0;

	for (uint32_t i = 0; i < SDS_HEALTH_PLACES && h->places; i++)
		if (h->place[i] >= from && h->place[i] < from + blocks) {
			h->place[i] = 0;
			h->places--;
			healed++;
		}
	return healed;
}

unsigned sds_health_written(struct sds_health *h, uint32_t ext, unsigned first, unsigned blocks)
{
	unsigned healed = sds_health_reads(h, ext, first, blocks);

	h->tally.healed += healed;
	return healed;
}

uint32_t sds_health_recent(const struct sds_health *h, uint64_t now)
{
	uint64_t span = now / SDS_HEALTH_SPAN_NS;
	uint32_t sum = 0;

	for (uint64_t i = 0; i < SDS_HEALTH_SPANS && i <= h->span; i++)
		if (h->span - i + SDS_HEALTH_SPANS > span)
			sum += h->errors[(h->span - i) % SDS_HEALTH_SPANS];
	return sum;
}

uint64_t sds_hang_check(struct sds_hang_watch *w, uint64_t now, uint64_t oldest_ns,
			uint64_t limit_ns)
{
	uint64_t before = w->late_ns;

	/* At the first check, the completion may be waiting to be read. */
	w->late_ns = oldest_ns && now >= oldest_ns + limit_ns ? oldest_ns : 0;
	return w->late_ns && w->late_ns == before ? now - oldest_ns : 0;
}
