// SPDX-License-Identifier: MIT
/*
 * Queues Argon2id computations for the shell, which runs one at a time outside the event loop.
 * Correct passwords are cached, because some REST clients log in before every call.
 */
#include <stdio.h>

#include "common/base/clean.h"
#include "mdm/core/access/access.h"

#define MEMORY_KIB 19456
#define PASSES 2
#define SALT_BYTES 16
#define ATTEMPT_BURST 5
#define ATTEMPT_INTERVAL_MS 10000
#define QUEUE_MAX 32
#define QUEUE_PER_SOURCE 8
#define DUPLICATES_MAX 512

struct job {
	struct ash_list node;
	uint8_t password[ASH_PASSWORD_MAX_BYTES];
	size_t password_bytes;
	Pb__PasswordHash *hash;
	password_done done;
	void *arg;
	/* Verification only. */
	uint64_t user;
	uint64_t *bucket;
	uint8_t digest[ASH_DIGEST_BYTES]; /* of name, password and salt */
	char source[MDM_IP_TEXT];
	struct job *original; /* an identical attempt whose result it shares */
};

static void fail(password_done done, void *arg, struct ash_error err)
{
	done(arg, &err, NULL);
}

static struct ash_error wrong_password(void)
{
	return ash_error_make(ASH_E_DENIED, "wrong user name or password");
}

static struct ash_error busy(void)
{
	return ash_error_make(ASH_E_IN_USE, "too many password checks are queued; retry shortly");
}

static Pb__PasswordHash *new_hash(struct mdm_port *port)
{
	Pb__PasswordHash hash = PB__PASSWORD_HASH__INIT;
	uint8_t salt[SALT_BYTES], key[ASH_DIGEST_BYTES];

	port->random_bytes(port, salt, sizeof(salt));
	port->random_bytes(port, key, sizeof(key));
	hash.salt = (ProtobufCBinaryData){sizeof(salt), salt};
	hash.ticket_key = (ProtobufCBinaryData){sizeof(key), key};
	hash.memory_kib = MEMORY_KIB;
	hash.passes = PASSES;
	return ash_pb_clone(&hash);
}

/* The user's cache entry, or one that belongs to no existing user. */
static struct access_verified *cache_entry(struct mdm_service *svc, uint64_t user)
{
	struct access_verified *entries = svc->access->verified;

	for (size_t i = 0; i < MDM_USERS_MAX; i++)
		if (entries[i].user == user)
			return &entries[i];
	for (size_t i = 0; i < MDM_USERS_MAX; i++)
		if (!mdm_user(svc->st, entries[i].user))
			return &entries[i];
	return entries;
}

static void refund(uint64_t *bucket)
{
	*bucket -= ATTEMPT_INTERVAL_MS * SVC_MS;
}

/* ---------------------------------------------------------------- the queue */

static void finish(struct job *job, const struct ash_error *err)
{
	job->done(job->arg, err, ash_failed(err) ? NULL : job->hash);
	ash_pb_free(job->hash);
	explicit_bzero(job, sizeof(*job));
	free(job);
}

/* Compares with the current hash: the password may have changed while the job was queued. */
static struct ash_error conclude(struct mdm_service *svc, struct job *job, const uint8_t *derived)
{
	const Pb__User *user = mdm_user(svc->st, job->user);
	struct access_verified *entry;

	if (!derived)
		return ash_error_make(ASH_E_INTERNAL, "the MDM cannot compute the password hash");
	if (!job->bucket) {
		mdm_set_bytes(&job->hash->hash, derived, ASH_DIGEST_BYTES);
		return ash_error_ok();
	}
	if (!user || user->password->hash.len != ASH_DIGEST_BYTES ||
	    !access_digests_equal(user->password->hash.data, derived)) {
		memcpy(svc->access->rejected[svc->access->rejections++ % ACCESS_REJECTED],
		       job->digest, sizeof(job->digest));
		return wrong_password();
	}
	refund(job->bucket);
	entry = cache_entry(svc, user->id);
	entry->user = user->id;
	memcpy(entry->digest, job->digest, sizeof(entry->digest));
	return ash_error_ok();
}

static void start_first(struct mdm_service *svc);

static void on_derived(void *arg, const uint8_t *derived)
{
	struct mdm_service *svc = arg;
	struct job *first = ash_list_first(&svc->access->jobs, struct job, node);
	struct ash_error err = conclude(svc, first, derived);
	struct ash_list finished;

	ash_list_init(&finished);
	ash_list_each_safe(it, &svc->access->jobs) {
		if (it != &first->node && ash_container_of(it, struct job, node)->original != first)
			continue;
		ash_list_remove(it);
		ash_list_push_back(&finished, it);
	}
	if (!ash_list_empty(&svc->access->jobs))
		start_first(svc);
	ash_list_each_safe(node, &finished)
		finish(ash_container_of(node, struct job, node), &err);
}

static void start_first(struct mdm_service *svc)
{
	struct job *job = ash_list_first(&svc->access->jobs, struct job, node);

	svc->port->derive(svc->port, job->password, job->password_bytes, job->hash, on_derived,
			  svc);
}

static void enqueue(struct mdm_service *svc, const struct job *draft, ProtobufCBinaryData password)
{
	struct job *job = ash_xcalloc(1, sizeof(*job));
	bool idle = ash_list_empty(&svc->access->jobs);

	*job = *draft;
	memcpy(job->password, password.data, password.len);
	job->password_bytes = password.len;
	ash_list_push_back(&svc->access->jobs, &job->node);
	if (idle)
		start_first(svc);
}

/* Also sets @draft->original. Logins cannot crowd out password changes, which have no source. */
static bool has_room(struct mdm_service *svc, struct job *draft)
{
	unsigned all = 0, same_source = 0, duplicates = 0;

	ash_list_each(it, &svc->access->jobs) {
		struct job *job = ash_container_of(it, struct job, node);

		if (job->original) {
			duplicates++;
			continue;
		}
		all++;
		same_source += !strcmp(job->source, draft->source);
		if (draft->bucket && job->bucket == draft->bucket &&
		    access_digests_equal(job->digest, draft->digest))
			draft->original = job;
	}
	if (draft->original)
		return duplicates < DUPLICATES_MAX;
	return draft->bucket ? all < QUEUE_MAX && same_source < QUEUE_PER_SOURCE
			     : same_source < QUEUE_MAX;
}

void password_cancel_all(struct mdm_service *svc)
{
	struct ash_error err = ash_error_make(ASH_E_UNREACHABLE, "the MDM is stopping");

	ash_list_each_safe(node, &svc->access->jobs)
		finish(ash_container_of(node, struct job, node), &err);
	ash_list_init(&svc->access->jobs);
}

/* ---------------------------------------------------------------- requests */

void password_hash(struct mdm_service *svc, ProtobufCBinaryData password, password_done done,
		   void *arg)
{
	struct job job = {.done = done, .arg = arg};

	if (password.len < ASH_PASSWORD_MIN_BYTES || password.len > ASH_PASSWORD_MAX_BYTES)
		return fail(done, arg,
			    ash_error_invalid("password|new_password",
					      "a password has %d to %d bytes",
					      ASH_PASSWORD_MIN_BYTES, ASH_PASSWORD_MAX_BYTES));
	if (!has_room(svc, &job))
		return fail(done, arg, busy());
	job.hash = new_hash(svc->port);
	enqueue(svc, &job, password);
}

static void mix(struct mdm_port *port, uint8_t *digest, const void *data, size_t bytes)
{
	uint8_t key[ASH_DIGEST_BYTES];

	memcpy(key, digest, sizeof(key));
	port->hmac(key, sizeof(key), data, bytes, digest);
}

/*
 * Attempts are limited per name and source, so that nobody can lock a user out from elsewhere.
 * Unknown names have their own buckets, so that a flood of them blocks no user.
 */
static void classify(struct mdm_service *svc, struct job *job, const char *name,
		     const Pb__PasswordHash *stored, ProtobufCBinaryData password)
{
	struct svc_access *a = svc->access;
	uint8_t pair[ASH_DIGEST_BYTES];

	if (!a->keyed)
		svc->port->random_bytes(svc->port, a->key, sizeof(a->key));
	a->keyed = true;
	svc->port->hmac(a->key, sizeof(a->key), name, strlen(name), job->digest);
	svc->port->hmac(job->digest, sizeof(job->digest), job->source, strlen(job->source), pair);
	job->bucket = &a->attempt_buckets[!!stored][(pair[0] << 8 | pair[1]) % ACCESS_BUCKETS];
	mix(svc->port, job->digest, password.data, password.len);
	if (stored)
		mix(svc->port, job->digest, stored->salt.data, stored->salt.len);
}

/* Repeating a wrong password reveals nothing, and a stale script must not lock out its neighbours.
 */
static bool was_rejected(const struct svc_access *a, const struct job *job)
{
	for (size_t i = 0; i < ACCESS_REJECTED && i < a->rejections; i++)
		if (!memcmp(a->rejected[i], job->digest, sizeof(job->digest)))
			return true;
	return false;
}

void password_verify(struct mdm_service *svc, const char *name, const char *source,
		     ProtobufCBinaryData password, password_done done, void *arg)
{
	const Pb__User *user = mdm_user_named(svc->st, name);
	const Pb__PasswordHash *stored = user ? user->password : NULL;
	struct job job = {.done = done, .arg = arg, .user = stored ? user->id : 0};
	struct ash_error ok = ash_error_ok();
	uint64_t wait_ns = 0;
	bool room;

	if (!password.len || password.len > ASH_PASSWORD_MAX_BYTES)
		return fail(done, arg, wrong_password());
	snprintf(job.source, sizeof(job.source), "%s", source);
	classify(svc, &job, name, stored, password);
	if (was_rejected(svc->access, &job))
		return fail(done, arg, wrong_password());
	room = has_room(svc, &job);
	/* Charged before the cache is read, which would otherwise allow fast guessing. */
	if (!job.original)
		wait_ns = access_take_token(job.bucket, svc_now(svc), ATTEMPT_BURST,
					    ATTEMPT_INTERVAL_MS);
	if (wait_ns)
		return fail(done, arg,
			    ash_error_make(ASH_E_IN_USE, "too many failed logins; retry in %llu s",
					   wait_ns / (1000 * SVC_MS) + 1));
	if (!job.original && stored &&
	    access_digests_equal(cache_entry(svc, job.user)->digest, job.digest)) {
		refund(job.bucket);
		return done(arg, &ok, NULL);
	}
	if (!room)
		return fail(done, arg, busy());
	/* An unknown name takes as long as a known one. */
	job.hash = stored ? ash_pb_clone(stored) : new_hash(svc->port);
	enqueue(svc, &job, password);
}
