/* SPDX-License-Identifier: MIT */
/* Feature caches: the commands, and what other commands must do about media and caches. */
#ifndef ASHLAR_MDM_CORE_APPLY_CACHES_H
#define ASHLAR_MDM_CORE_APPLY_CACHES_H

#include "mdm/core/apply/apply.h"

MDM_VERB(cache_add);
MDM_VERB(cache_set);
MDM_VERB(cache_remove);
MDM_VERB(device_media);
MDM_VERB(media_report);

/* apply_cache.c */
/* NULL if there is none. */
Pb__Cache *mdm_cache_at(const Pb__Sds *sds, const char *path);

/* apply_cache_shares.c */
Pb__Cache *mdm_cache_of(const struct mdm_state *st, const Pb__Device *dev);
/* Whether an automatic cache would serve @dev. */
bool mdm_cache_wanted(const struct mdm_state *st, const Pb__Device *dev);
unsigned mdm_cache_users(const struct mdm_state *st, const Pb__Cache *cache);
/* Gives @dev a share, which must be free. */
void mdm_cache_attach(struct mdm_state *st, const Pb__Cache *cache, Pb__Device *dev);
/* Has the SDS bring @dev's share into @mode. */
void mdm_cache_order(struct mdm_state *st, Pb__Device *dev, Pb__CacheMode mode);
/* Frees @dev's share, if it has one. */
void mdm_cache_detach(struct mdm_state *st, Pb__Device *dev);
/* Completes removals, and hands out the free shares of automatic caches. */
void mdm_caches_settle(struct mdm_state *st, uint64_t sds_id);
/* Raises an event unless the share had failed already. */
void mdm_cache_failed(struct mdm_state *st, Pb__Device *dev, const char *error);

/* apply_media.c. @media may be NULL: unchanged. */
struct ash_error mdm_check_media(Pb__Media media);
struct ash_error mdm_check_pool_media(const struct mdm_state *st, const Pb__Pool *pool,
				      const Pb__PoolMedia *media);
void mdm_apply_pool_media(struct mdm_state *st, Pb__Pool *pool, const Pb__PoolMedia *media);
/* Whether applying @report would change anything. */
bool mdm_media_report_is_news(const Pb__Device *dev, const Pb__MediaReport *report);

#endif
