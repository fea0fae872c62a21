/* SPDX-License-Identifier: MIT */
/*
 * Console sessions that an MDM verified recently. While no MDM at all answers, they can still read
 * the last known state. Thread-safe.
 */
#ifndef ASHLAR_GATEWAY_RECALL_H
#define ASHLAR_GATEWAY_RECALL_H

#include <pthread.h>
#include <stdbool.h>

#include "gateway/auth.h"

#define GW_RECALLED_MAX 64

struct gw_recall {
	pthread_mutex_t lock;
	struct gw_recalled {
		unsigned char digest[32]; /* of the token */
		struct gw_user user;
		uint64_t used_ns;
	} session[GW_RECALLED_MAX];
};

/* Replaces the session that was used longest ago. */
void gw_recall_add(struct gw_recall *recall, const char *token, const struct gw_user *user);
void gw_recall_remove(struct gw_recall *recall, const char *token);
/* False for a session that has expired, or has not been used for ten minutes. */
bool gw_recall_find(struct gw_recall *recall, const char *token, struct gw_user *ret_user);

#endif
