// SPDX-License-Identifier: MIT
#include "gateway/shared/idempotency.h"

#include <endian.h>
#include <errno.h>
#include <sodium.h>
#include <string.h>

#include "common/base/clean.h"
#include "common/shared/chunk_pg.h"

/* Every gateway and release must compute the same hashes and steps. */
#define PASSWORD_PASSES 2
#define PASSWORD_MEMORY_BYTES (19u << 20)
#define NO_COMMAND 0x8000u
#define KIND_SHIFT 16

static bool is_valid(const char *key)
{
	size_t length = 0;

	while (key[length] >= ' ' && key[length] <= '~')
		length++;
	return length && length <= GW_IDEMPOTENCY_KEY_MAX && !key[length];
}

static void hash(uint8_t *ret_digest, size_t bytes, const char *text, const uint8_t *key)
{
	crypto_generichash(ret_digest, bytes, (const uint8_t *)text, strlen(text), key,
			   key ? crypto_generichash_KEYBYTES_MIN : 0);
}

int gw_idempotency_init(struct gw_idempotency *k, const char *key, const json_t *request,
			bool has_password, uint64_t caller)
{
	ash_auto_free char *text = json_dumps(request, JSON_COMPACT | JSON_SORT_KEYS);
	struct {
		uint64_t id;
		uint8_t salt[crypto_pwhash_SALTBYTES]; /* the MDM does not learn it */
	} digest;

	if (!is_valid(key))
		return -EINVAL;
	if (!text)
		return -ENOMEM;
	hash((uint8_t *)&digest, sizeof(digest), key, NULL);
	if (!has_password)
		hash(k->fingerprint, sizeof(k->fingerprint), text, digest.salt);
	else if (crypto_pwhash(k->fingerprint, sizeof(k->fingerprint), text, strlen(text),
			       digest.salt, PASSWORD_PASSES, PASSWORD_MEMORY_BYTES,
			       crypto_pwhash_ALG_ARGON2ID13))
		return -ENOMEM;
	pb__idempotency__init(&k->pb);
	k->pb.key = le64toh(digest.id);
	k->pb.fingerprint = (ProtobufCBinaryData){sizeof(k->fingerprint), k->fingerprint};
	k->pb.caller = caller;
	randombytes_buf(&k->pb.attempt, sizeof(k->pb.attempt));
	k->given = true;
	return 0;
}

/* 0 for a read, and for what leaves no receipt: an upgrade, a leadership transfer, an
 * acknowledgement, or a command that the peer carries out. */
static uint32_t kind_of(const Pb__Request *req)
{
	const Pb__Command *cmd = req->r_case == PB__REQUEST__R_ADMIN ? req->admin->command : NULL;

	if (cmd)
		return cmd->c_case == PB__COMMAND__C_REPLICATION && cmd->replication->forward
			       ? 0
			       : cmd->c_case;
	switch (req->r_case) {
	case PB__REQUEST__R_MDM_CHANGE:
		return strcmp(req->mdm_change->op, "transfer") ? NO_COMMAND | req->r_case : 0;
	case PB__REQUEST__R_ACCESS:
	case PB__REQUEST__R_SECURITY:
		return NO_COMMAND | req->r_case;
	default:
		return 0;
	}
}

static size_t slot_of(const struct gw_idempotency *k, uint32_t kind)
{
	return kind % (sizeof(k->done) / sizeof(k->done[0]));
}

/* Numbered by kind, so that a repeat which finds one command unnecessary does not shift the rest.
 */
uint32_t gw_idempotency_step(const struct gw_idempotency *k, const Pb__Request *req)
{
	uint32_t kind = k->given ? kind_of(req) : 0;

	if (kind && k->subject)
		return (uint32_t)ash_mix64(ash_mix64(k->subject) + kind) | 1;
	return kind ? kind << KIND_SHIFT | k->done[slot_of(k, kind)] : 0;
}

void gw_idempotency_note_success(struct gw_idempotency *k, uint32_t step, const Pb__Reply *reply)
{
	if (step && !k->subject)
		k->done[slot_of(k, step >> KIND_SHIFT)]++;
	k->replayed |= reply->r_case == PB__REPLY__R_ADMIN && reply->admin->replayed;
}
