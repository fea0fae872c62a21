// SPDX-License-Identifier: MIT
#include "gateway/recall.h"

#include <sodium.h>
#include <string.h>
#include <time.h>

#include "common/base/clock.h"

#define IDLE_NS 600000000000ull

static void digest_of(const char *token, unsigned char ret_digest[32])
{
	crypto_generichash(ret_digest, 32, (const unsigned char *)token, strlen(token), NULL, 0);
}

static struct gw_recalled *find(struct gw_recall *recall, const char *token)
{
	unsigned char digest[32];

	digest_of(token, digest);
	for (size_t i = 0; i < GW_RECALLED_MAX; i++)
		if (!crypto_verify_32(digest, recall->session[i].digest))
			return &recall->session[i];
	return NULL;
}

static struct gw_recalled *oldest(struct gw_recall *recall)
{
	struct gw_recalled *found = recall->session;

	for (size_t i = 1; i < GW_RECALLED_MAX; i++)
		if (recall->session[i].used_ns < found->used_ns)
			found = &recall->session[i];
	return found;
}

void gw_recall_add(struct gw_recall *recall, const char *token, const struct gw_user *user)
{
	struct gw_recalled *s;

	pthread_mutex_lock(&recall->lock);
	s = find(recall, token);
	if (!s)
		s = oldest(recall);
	digest_of(token, s->digest);
	s->user = *user;
	s->used_ns = ash_clock_ns();
	pthread_mutex_unlock(&recall->lock);
}

void gw_recall_remove(struct gw_recall *recall, const char *token)
{
	struct gw_recalled *s;

	pthread_mutex_lock(&recall->lock);
	s = find(recall, token);
	if (s)
		sodium_memzero(s, sizeof(*s));
	pthread_mutex_unlock(&recall->lock);
}

bool gw_recall_find(struct gw_recall *recall, const char *token, struct gw_user *ret_user)
{
	uint64_t now = ash_clock_ns();
	struct gw_recalled *s;
	bool found;

	pthread_mutex_lock(&recall->lock);
	s = find(recall, token);
	found = s && now < s->used_ns + IDLE_NS && s->user.expires_unix_s >= (uint64_t)time(NULL);
	if (found) {
		s->used_ns = now;
		*ret_user = s->user;
	}
	pthread_mutex_unlock(&recall->lock);
	return found;
}
