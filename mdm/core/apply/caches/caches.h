/* SPDX-License-Identifier: MIT */
/* Feature caches: the commands, and what other commands must do about media and caches. */
#ifndef ASHLAR_MDM_CORE_APPLY_CACHES_H
#define ASHLAR_MDM_CORE_APPLY_CACHES_H

#include "mdm/core/apply/apply.h"
#include "mdm/core/apply/hooks.h"

#define MDM_CACHES_MAX 64 /* per SDS */

MDM_VERB(cache_add);
MDM_VERB(cache_set);
MDM_VERB(cache_remove);
MDM_VERB(device_media);
MDM_VERB(media_report);

/* Begins to remove a provisional cache that could not be formatted. The caller settles. */
void mdm_cache_take_back(struct mdm_state *st, Pb__Sds *sds, Pb__Cache *cache, const char *reason);

/* apply_cache_paths.c. Paths are as last reported, so two disks of an SDS may have the same one. */
struct ash_error mdm_cache_find_id(const Pb__Sds *sds, uint64_t id, Pb__Cache **ret_cache);
/* By @id, or by @path if that is 0. An ambiguous path is refused. */
struct ash_error mdm_cache_find(const struct mdm_state *st, const Pb__Sds *sds, uint64_t id,
				const char *path, Pb__Cache **ret_cache);
/* For a path that a cache is to get: refuses one that another cache or a device has. */
struct ash_error mdm_cache_check_path(const struct mdm_state *st, const Pb__Sds *sds,
				      const char *path);
/* The same, and refuses while the SSD is open. */
struct ash_error mdm_cache_check_new_path(const struct mdm_state *st, const Pb__Sds *sds,
					  const Pb__Cache *cache, const char *path);
/* Records the path in the cache and its shares, without a new order. */
void mdm_cache_set_path(struct mdm_state *st, uint64_t sds, Pb__Cache *cache, const char *path);

/* apply_cache_shares.c */
Pb__Cache *mdm_cache_of(const struct mdm_state *st, const Pb__Device *dev);
/* Whether an automatic cache would serve @dev. */
bool mdm_cache_wanted(const struct mdm_state *st, const Pb__Device *dev);
static inline bool mdm_cache_serves(const Pb__Cache *cache, const Pb__Device *dev)
{
	return dev->cache && dev->cache->id == cache->id;
}
unsigned mdm_cache_users(const struct mdm_state *st, const Pb__Cache *cache);
/* While an SSD is being moved, the devices that the other SDS still has keep their shares. */
unsigned mdm_cache_free_shares(const struct mdm_state *st, const Pb__Cache *cache);
/* Appends an empty cache with a new ID to @sds. */
Pb__Cache *mdm_cache_new(struct mdm_state *st, Pb__Sds *sds, const ProtobufCBinaryData *uuid,
			 const char *path);
/* Gives @dev a share, which must be free. */
void mdm_cache_attach(struct mdm_state *st, const Pb__Cache *cache, Pb__Device *dev);
/* Has the SDS bring @dev's share into @mode. */
void mdm_cache_order(struct mdm_state *st, Pb__Device *dev, Pb__CacheMode mode);
/* Frees @dev's share, if it has one. */
void mdm_cache_detach(struct mdm_state *st, Pb__Device *dev);

/* apply_cache_damage.c: `cache set --abandon`. */
struct ash_error mdm_cache_check_abandon(const struct mdm_state *st, const Pb__Cache *cache,
					 const Pb__CmdCacheSet *c);
void mdm_cache_apply_abandon(struct mdm_state *st, const Pb__CmdCacheSet *c);

/* Whether applying @report would change anything. */
bool mdm_media_report_is_news(const Pb__Device *dev, const Pb__MediaReport *report);

#endif
