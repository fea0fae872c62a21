// SPDX-License-Identifier: MIT
#include "common/tls/mdm_backup.h"

#include <gnutls/crypto.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/clean.h"
#include "common/base/pb.h"

#define TAG_BYTES 16

static const uint8_t magic[8] = {'A', 'S', 'H', 'M', 'D', 'M', 'B', '1'};
static const uint8_t nonce[12]; /* each key encrypts one message */

#define PREFIX_BYTES (sizeof(magic) + ASH_DIGEST_BYTES)

/* The associated data. */
struct binding {
	uint8_t header[ASH_DIGEST_BYTES], map[ASH_DIGEST_BYTES];
};

static struct binding binding_of(const Pb__MdmBackupFile *file)
{
	ash_auto_free uint8_t *header =
		ash_xcalloc(1, pb__mdm_backup_header__get_packed_size(file->header) + 1);
	struct binding b;

	ash_crypto_sha256(header, pb__mdm_backup_header__pack(file->header, header), b.header);
	ash_crypto_sha256(file->map.data, file->map.len, b.map);
	return b;
}

/* Wipes @key. */
static gnutls_aead_cipher_hd_t open_cipher(uint8_t key[ASH_DIGEST_BYTES])
{
	const gnutls_datum_t datum = {key, ASH_DIGEST_BYTES};
	gnutls_aead_cipher_hd_t cipher;

	if (gnutls_aead_cipher_init(&cipher, GNUTLS_CIPHER_AES_256_GCM, &datum))
		abort();
	explicit_bzero(key, ASH_DIGEST_BYTES);
	return cipher;
}

static ProtobufCBinaryData encrypt_trailer(const Pb__MdmBackupFile *file,
					   const Pb__RecoveryLock *stored,
					   const ProtobufCBinaryData *trailer,
					   uint8_t ret_ephemeral[ASH_KEY_BYTES])
{
	ProtobufCBinaryData out = {trailer->len + TAG_BYTES,
				   ash_xcalloc(1, trailer->len + TAG_BYTES)};
	const struct binding binding = binding_of(file);
	gnutls_aead_cipher_hd_t cipher;
	struct ash_recovery_lock lock;
	uint8_t key[ASH_DIGEST_BYTES];

	memcpy(lock.public_key, stored->public_key.data, sizeof(lock.public_key));
	memcpy(lock.proof, stored->proof.data, sizeof(lock.proof));
	ash_recovery_encapsulate(&lock, ret_ephemeral, key);
	cipher = open_cipher(key);
	if (gnutls_aead_cipher_encrypt(cipher, nonce, sizeof(nonce), &binding, sizeof(binding),
				       TAG_BYTES, trailer->data, trailer->len, out.data, &out.len))
		abort();
	gnutls_aead_cipher_deinit(cipher);
	return out;
}

ProtobufCBinaryData ash_mdm_backup_pack(const Pb__MdmBackupFile *plain,
					const Pb__RecoveryLock *lock,
					const ProtobufCBinaryData *trailer)
{
	Pb__MdmBackupFile file = *plain;
	uint8_t ephemeral[ASH_KEY_BYTES];
	ProtobufCBinaryData out;

	if (lock && lock->public_key.len == ASH_KEY_BYTES && lock->proof.len == ASH_DIGEST_BYTES) {
		file.encrypted_trailer = encrypt_trailer(plain, lock, trailer, ephemeral);
		file.ephemeral_key = (ProtobufCBinaryData){sizeof(ephemeral), ephemeral};
	}
	out.len = PREFIX_BYTES + pb__mdm_backup_file__get_packed_size(&file);
	out.data = memcpy(ash_xcalloc(1, out.len), magic, sizeof(magic));
	pb__mdm_backup_file__pack(&file, out.data + PREFIX_BYTES);
	ash_crypto_sha256(out.data + PREFIX_BYTES, out.len - PREFIX_BYTES,
			  out.data + sizeof(magic));
	free(file.encrypted_trailer.data);
	return out;
}

bool ash_mdm_backup_has_magic(const uint8_t *data, size_t bytes)
{
	return bytes >= sizeof(magic) && !memcmp(data, magic, sizeof(magic));
}

Pb__MdmBackupFile *ash_mdm_backup_unpack(const uint8_t *data, size_t bytes)
{
	uint8_t digest[ASH_DIGEST_BYTES];
	Pb__MdmBackupFile *file;

	if (bytes < PREFIX_BYTES || !ash_mdm_backup_has_magic(data, bytes))
		return NULL;
	ash_crypto_sha256(data + PREFIX_BYTES, bytes - PREFIX_BYTES, digest);
	if (memcmp(digest, data + sizeof(magic), sizeof(digest)) != 0)
		return NULL;
	file = pb__mdm_backup_file__unpack(NULL, bytes - PREFIX_BYTES, data + PREFIX_BYTES);
	if (file && file->header && file->header->id && file->map.len)
		return file;
	ash_pb_free(file);
	return NULL;
}

static bool decrypt_trailer(const Pb__MdmBackupFile *file, const struct ash_recovery_key *key,
			    ProtobufCBinaryData *out)
{
	const ProtobufCBinaryData *in = &file->encrypted_trailer;
	const struct binding binding = binding_of(file);
	uint8_t cipher_key[ASH_DIGEST_BYTES];
	gnutls_aead_cipher_hd_t cipher;
	int rv;

	if (file->ephemeral_key.len != ASH_KEY_BYTES || in->len < TAG_BYTES)
		return false;
	ash_recovery_decapsulate(key, file->ephemeral_key.data, cipher_key);
	cipher = open_cipher(cipher_key);
	rv = gnutls_aead_cipher_decrypt(cipher, nonce, sizeof(nonce), &binding, sizeof(binding),
					TAG_BYTES, in->data, in->len, out->data, &out->len);
	gnutls_aead_cipher_deinit(cipher);
	return !rv;
}

struct ash_error ash_mdm_backup_decrypt(const Pb__MdmBackupFile *file,
					const struct ash_recovery_key *key,
					ProtobufCBinaryData *ret_trailer)
{
	ProtobufCBinaryData out = {.len = file->encrypted_trailer.len};
	char id[ASH_RECOVERY_ID_TEXT];

	if (!*file->header->key_id)
		return ash_error_make(
			ASH_E_STATE,
			"it was taken without a recovery key, and has no secrets; use a later backup, or --new-ca");
	if (strcmp(file->header->key_id, ash_recovery_key_id(key, id)) != 0)
		return ash_error_make(ASH_E_INVALID, "it needs the recovery key %.8s, not %s",
				      file->header->key_id, id);
	out.data = ash_xcalloc(1, out.len + 1);
	if (!decrypt_trailer(file, key, &out)) {
		free(out.data);
		return ash_error_make(
			ASH_E_INVALID,
			"it was altered, or no MDM of this cluster wrote it; use another server's backup");
	}
	*ret_trailer = out;
	return ash_error_ok();
}
