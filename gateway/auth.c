// SPDX-License-Identifier: MIT
#include "gateway/auth.h"

#include <endian.h>
#include <errno.h>
#include <pthread.h>
#include <sodium.h>
#include <string.h>
#include <sys/stat.h>
#include <time.h>

#include "common/base/clean.h"
#include "common/base/clock.h"
#include "common/base/htab.h"
#include "common/base/identity.h"
#include "common/base/log.h"
#include "gateway/credentials.h"
#include "gateway/deadline.h"

#define LOGIN_WAIT_S 5
#define REVOKED_MAX 500000
#define SWEEP_S 60
#define CLOCK_SLACK_S 300 /* between gateways */

/* Little-endian. The issuing process judges expiry by its monotonic clock, others by the date. */
struct token {
	uint64_t user, expires_unix_s, session;
	uint32_t issuer, expires_uptime_s;
	unsigned char mac[crypto_auth_BYTES];
};
_Static_assert(2 * sizeof(struct token) + 1 == GW_TOKEN_TEXT, "a token is sent in hexadecimal");

struct account {
	struct gw_user user;
	char hash[crypto_pwhash_STRBYTES];
	/* MAC of the password once verified: some clients log in before every call. */
	unsigned char verified[crypto_auth_BYTES];
};

/* Kept until both clocks agree that the token has expired. */
struct logout {
	uint64_t expires_unix_s, expires_uptime_s;
};

struct gw_auth {
	const char *path;
	struct stat loaded;
	uint64_t swept_s;
	uint32_t issuer; /* random */
	unsigned char cache_key[crypto_auth_KEYBYTES];
	pthread_mutex_t hashing; /* one Argon2 computation (64 MiB) at a time */
	pthread_mutex_t lock;	 /* protects the rest */
	struct account *accounts;
	size_t count;
	struct ash_htab revoked; /* session to struct logout */
};

static uint64_t uptime_s(void)
{
	return ash_clock_ns() / 1000000000;
}

static void account_init(struct account *a, const char *name, const json_t *entry,
			 const unsigned char *key)
{
	uint64_t digest[2];

	snprintf(a->user.name, sizeof(a->user.name), "%s", name);
	snprintf(a->hash, sizeof(a->hash), "%s", json_string_value(json_object_get(entry, "hash")));
	a->user.role = ash_role_parse(json_string_value(json_object_get(entry, "role")));
	crypto_generichash((void *)digest, sizeof(digest), (const void *)name, strlen(name), NULL,
			   0);
	a->user.id = le64toh(digest[0]);
	crypto_auth(a->user.key, (const void *)a->hash, strlen(a->hash), key);
}

static bool load(struct gw_auth *auth, struct ash_error *ret_err)
{
	json_auto_t *file = gw_credentials_load(auth->path, ret_err);
	json_t *entry, *users = json_object_get(file, "users");
	unsigned char key[crypto_auth_KEYBYTES];
	const char *name;

	if (!file)
		return false;
	sodium_hex2bin(key, sizeof(key), json_string_value(json_object_get(file, "token_key")),
		       2 * sizeof(key), NULL, NULL, NULL);
	pthread_mutex_lock(&auth->lock);
	free(auth->accounts);
	auth->accounts = ash_xcalloc(json_object_size(users) + 1, sizeof(*auth->accounts));
	auth->count = 0;
	json_object_foreach(users, name, entry)
		account_init(&auth->accounts[auth->count++], name, entry, key);
	pthread_mutex_unlock(&auth->lock);
	return true;
}

static bool file_changed(struct gw_auth *auth)
{
	struct stat before = auth->loaded, *now = &auth->loaded;

	if (stat(auth->path, now))
		memset(now, 0, sizeof(*now));
	return now->st_ino != before.st_ino || now->st_ctim.tv_sec != before.st_ctim.tv_sec ||
	       now->st_ctim.tv_nsec != before.st_ctim.tv_nsec;
}

struct gw_auth *gw_auth_new(const char *path, bool optional, struct ash_error *ret_err)
{
	struct gw_auth *auth = ash_xcalloc(1, sizeof(*auth));

	auth->path = path;
	auth->issuer = randombytes_random();
	crypto_auth_keygen(auth->cache_key);
	pthread_mutex_init(&auth->lock, NULL);
	pthread_mutex_init(&auth->hashing, NULL);
	file_changed(auth);
	if ((optional && !auth->loaded.st_ino) || load(auth, ret_err))
		return auth;
	free(auth);
	return NULL;
}

void gw_auth_free(struct gw_auth *auth)
{
	void *logout;

	for (size_t cursor = 0; (logout = ash_htab_next(&auth->revoked, &cursor, NULL));)
		free(logout);
	ash_htab_done(&auth->revoked);
	free(auth->accounts);
	free(auth);
}

static void sweep_revoked(struct gw_auth *auth)
{
	struct ash_htab kept = {0};
	uint64_t session, unix_s = time(NULL);
	struct logout *l;

	auth->swept_s = uptime_s();
	pthread_mutex_lock(&auth->lock);
	for (size_t cursor = 0; (l = ash_htab_next(&auth->revoked, &cursor, &session));) {
		if (l->expires_unix_s < unix_s && l->expires_uptime_s < auth->swept_s)
			free(l);
		else if (ash_htab_put(&kept, session, l))
			abort();
	}
	ash_htab_done(&auth->revoked);
	auth->revoked = kept;
	pthread_mutex_unlock(&auth->lock);
}

void gw_auth_tick(struct gw_auth *auth)
{
	struct ash_error err;

	if (uptime_s() - auth->swept_s >= SWEEP_S)
		sweep_revoked(auth);
	if (!file_changed(auth))
		return;
	if (load(auth, &err))
		ash_log(ASH_LOG_NOTICE, "event=credentials_reloaded");
	else
		ash_log(ASH_LOG_ERROR, "event=credentials_not_reloaded why=\"%s\"", err.message);
}

/* For an unknown name the result is another account, so that rejecting it takes equally long. */
static bool copy_account(struct gw_auth *auth, const char *name, struct account *ret_account)
{
	bool found = false;

	memset(ret_account, 0, sizeof(*ret_account));
	pthread_mutex_lock(&auth->lock);
	for (size_t i = 0; i < auth->count && !found; i++) {
		*ret_account = auth->accounts[i];
		found = !strcmp(ret_account->user.name, name);
	}
	pthread_mutex_unlock(&auth->lock);
	return found;
}

static bool verify_password(struct gw_auth *auth, const char *name, const char *password,
			    const unsigned char *mac, struct account *ret_account)
{
	bool known = copy_account(auth, name, ret_account);

	if (known && !crypto_verify_32(mac, ret_account->verified))
		return true;
	if (crypto_pwhash_str_verify(ret_account->hash, password, strlen(password)) || !known)
		return false;
	pthread_mutex_lock(&auth->lock);
	for (size_t i = 0; i < auth->count; i++)
		if (!strcmp(auth->accounts[i].hash, ret_account->hash))
			memcpy(auth->accounts[i].verified, mac, crypto_auth_BYTES);
	pthread_mutex_unlock(&auth->lock);
	return true;
}

int gw_auth_login(struct gw_auth *auth, const char *name, const char *password,
		  struct gw_user *ret_user)
{
	struct timespec deadline = gw_deadline(LOGIN_WAIT_S);
	unsigned char mac[crypto_auth_BYTES];
	struct account account;
	bool ok;

	crypto_auth(mac, (const void *)password, strlen(password), auth->cache_key);
	ok = copy_account(auth, name, &account) && !crypto_verify_32(mac, account.verified);
	if (!ok) {
		if (pthread_mutex_clocklock(&auth->hashing, CLOCK_MONOTONIC, &deadline))
			return -EBUSY;
		ok = verify_password(auth, name, password, mac, &account);
		pthread_mutex_unlock(&auth->hashing);
	}
	if (!ok)
		return -EACCES;
	*ret_user = account.user;
	return 0;
}

void gw_auth_issue(const struct gw_auth *auth, const struct gw_user *user, uint64_t lifetime_s,
		   char ret_token[GW_TOKEN_TEXT])
{
	struct token t = {.user = htole64(user->id),
			  .expires_unix_s = htole64(time(NULL) + lifetime_s),
			  .issuer = htole32(auth->issuer),
			  .expires_uptime_s = htole32(uptime_s() + lifetime_s)};

	randombytes_buf(&t.session, sizeof(t.session));
	crypto_auth(t.mac, (const void *)&t, offsetof(struct token, mac), user->key);
	sodium_bin2hex(ret_token, GW_TOKEN_TEXT, (const void *)&t, sizeof(t));
}

static bool decode(const char *text, struct token *ret_token)
{
	return strlen(text) == GW_TOKEN_TEXT - 1 &&
	       !sodium_hex2bin((void *)ret_token, sizeof(*ret_token), text, GW_TOKEN_TEXT - 1, NULL,
			       NULL, NULL);
}

/* False also for a date that no token issued under a correct clock can have. */
static bool is_current(uint64_t expires_unix_s, uint64_t unix_s)
{
	return expires_unix_s >= unix_s &&
	       expires_unix_s - unix_s <= ASH_SESSION_MAX_S + CLOCK_SLACK_S;
}

static bool has_expired(const struct gw_auth *auth, const struct token *t)
{
	if (le32toh(t->issuer) == auth->issuer)
		return le32toh(t->expires_uptime_s) < uptime_s();
	return !is_current(le64toh(t->expires_unix_s), time(NULL));
}

bool gw_auth_verify(struct gw_auth *auth, const char *token, struct gw_user *ret_user)
{
	struct token t;
	bool ok = false;

	if (!decode(token, &t) || has_expired(auth, &t))
		return false;
	pthread_mutex_lock(&auth->lock);
	for (size_t i = 0; i < auth->count && !ok; i++) {
		const struct gw_user *user = &auth->accounts[i].user;

		ok = user->id == le64toh(t.user) &&
		     !crypto_auth_verify(t.mac, (const void *)&t, offsetof(struct token, mac),
					 user->key);
		if (!ok)
			continue;
		*ret_user = *user;
		ret_user->session = t.session;
		ret_user->expires_unix_s = le64toh(t.expires_unix_s);
	}
	pthread_mutex_unlock(&auth->lock);
	return ok;
}

bool gw_auth_revoke(struct gw_auth *auth, const struct gw_user *user, uint64_t lifetime_s)
{
	struct logout *l = ash_xcalloc(1, sizeof(*l));
	uint64_t unix_s = time(NULL), left_s = ASH_SESSION_MAX_S;
	bool ok;

	if (is_current(user->expires_unix_s, unix_s))
		left_s = user->expires_unix_s - unix_s;
	l->expires_unix_s = user->expires_unix_s;
	l->expires_uptime_s = uptime_s() + (left_s > lifetime_s ? left_s : lifetime_s);
	pthread_mutex_lock(&auth->lock);
	free(ash_htab_remove(&auth->revoked, user->session));
	ok = auth->revoked.count < REVOKED_MAX && !ash_htab_put(&auth->revoked, user->session, l);
	pthread_mutex_unlock(&auth->lock);
	if (!ok)
		free(l);
	return ok;
}

bool gw_auth_is_revoked(struct gw_auth *auth, const struct gw_user *user)
{
	bool revoked;

	pthread_mutex_lock(&auth->lock);
	revoked = ash_htab_get(&auth->revoked, user->session);
	pthread_mutex_unlock(&auth->lock);
	return revoked;
}

bool gw_auth_user_at(struct gw_auth *auth, size_t index, struct gw_user *ret_user)
{
	bool found;

	pthread_mutex_lock(&auth->lock);
	found = index < auth->count;
	if (found)
		*ret_user = auth->accounts[index].user;
	pthread_mutex_unlock(&auth->lock);
	return found;
}
