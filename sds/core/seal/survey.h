/* SPDX-License-Identifier: MIT */
/*
 * Read-only surveys of the chunks that a reactor's devices lead: the census divides their space,
 * and a sample predicts it under other settings. See docs/internals/capacity-planning.md.
 */
#ifndef ASHLAR_SDS_CORE_SEAL_SURVEY_H
#define ASHLAR_SDS_CORE_SEAL_SURVEY_H

#include "sds/core/seal/seal.h"

#define SURVEY_WORDS (ASH_CHUNK_BLOCKS / 64)

/* One layer's part of a chunk. The bitmaps of an absent overlay or stub are empty. */
struct survey_chunk {
	uint32_t overlay_bytes; /* on one replica */
	uint64_t present[SURVEY_WORDS], data[SURVEY_WORDS];
	struct sds_stub stub;
};

static inline unsigned survey_count(const uint64_t *blocks)
{
	unsigned count = 0;

	for (unsigned w = 0; w < SURVEY_WORDS; w++)
		count += (unsigned)__builtin_popcountll(blocks[w]);
	return count;
}

/* survey.c */
/* Return: the layer has an overlay or a stub in this chunk. */
bool survey_look(const struct sds_dev *dev, uint64_t layer, uint64_t chunk,
		 struct survey_chunk *ret_chunk);
bool survey_has(const struct sds_dev *dev, uint64_t layer, uint64_t chunk);
/* Whether @info stands for its layer's chunk: the stub if there is one, else the overlay. */
bool survey_represents(const struct sds_dev *dev, const struct sds_chunk_info *info);
/* The chunk's PG if @dev leads it, or NULL. */
const struct sds_pg *survey_led_pg(const struct sds_dev *dev, uint64_t layer, uint64_t chunk);
/* How many PGs of its own pool the device leads. */
uint32_t survey_led_pgs(const struct sds_dev *dev);
/* Whether an overlay of that size and with @blocks of data is sealed once it is cold. */
bool survey_is_worth_sealing(const struct ash_sealing *sealing, uint32_t overlay_bytes,
			     unsigned blocks);
/* The stream that @blocks make without compression. */
uint32_t survey_plain_stream(const uint64_t *blocks);

/* census.c */
void census_tick(struct sds *s, uint64_t now);
/* Brings the next census forward. Return: one that began after @since_ns has ended. */
bool census_recount(struct sds *s, uint64_t since_ns);
bool census_rests(const struct sds *s);
/* NULL if there is nothing to send. Valid until the next tick. */
Pb__SpaceReport *census_report(struct sds_dev *dev, bool slow);
void census_free(struct sds *s);

/* sample.c */
/* Starts, extends and ends samples as the reply orders. */
void sample_heartbeat_reply(struct sds *s, const Pb__HeartbeatReply *reply);
void sample_turn(struct sds *s);
bool sample_rests(const struct sds *s);
/* NULL if the device has no order. Valid until the next turn. */
Pb__SampleReport *sample_report(struct sds_dev *dev);
void sample_free(struct sds *s);

#endif
