// SPDX-License-Identifier: MIT
/* The file of an automatic MDM backup, and the recovery key. */
#include <errno.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "common/base/pb.h"
#include "common/tls/mdm_backup.h"

static char secret[] = "the key of the CA", map[] = "the map";

/* @forged: with the public key alone. The caller frees the data. */
static ProtobufCBinaryData pack(const struct ash_recovery_key *key, bool forged)
{
	const ProtobufCBinaryData trailer = {sizeof(secret), (uint8_t *)secret};
	Pb__MdmBackupHeader header = PB__MDM_BACKUP_HEADER__INIT;
	Pb__MdmBackupFile plain = PB__MDM_BACKUP_FILE__INIT;
	Pb__RecoveryLock stored = PB__RECOVERY_LOCK__INIT;
	struct ash_recovery_lock lock;
	char id[ASH_RECOVERY_ID_TEXT];

	ash_recovery_key_lock(key, &lock);
	lock.proof[0] ^= forged;
	stored.public_key = (ProtobufCBinaryData){sizeof(lock.public_key), lock.public_key};
	stored.proof = (ProtobufCBinaryData){sizeof(lock.proof), lock.proof};
	header.id = header.stamp = 7;
	header.key_id = (char *)ash_recovery_key_id(key, id);
	plain.header = &header;
	plain.map = (ProtobufCBinaryData){sizeof(map), (uint8_t *)map};
	return ash_mdm_backup_pack(&plain, &stored, &trailer);
}

static void only_the_key_opens_an_unaltered_backup(void **state)
{
	struct ash_recovery_key key, other;
	ProtobufCBinaryData bytes, trailer;
	Pb__MdmBackupFile *file;

	ash_recovery_key_generate(&key);
	ash_recovery_key_generate(&other);
	bytes = pack(&key, false);
	assert_null(memmem(bytes.data, bytes.len, secret, sizeof(secret)));
	file = ash_mdm_backup_unpack(bytes.data, bytes.len);
	assert_int_equal(ash_mdm_backup_decrypt(file, &key, &trailer).code, ASH_OK);
	assert_int_equal(trailer.len, sizeof(secret));
	assert_string_equal((char *)trailer.data, secret);
	free(trailer.data);

	ash_recovery_key_id(&other, file->header->key_id);
	assert_int_equal(ash_mdm_backup_decrypt(file, &other, &trailer).code, ASH_E_INVALID);
	ash_recovery_key_id(&key, file->header->key_id);
	file->header->stamp++;
	assert_int_equal(ash_mdm_backup_decrypt(file, &key, &trailer).code, ASH_E_INVALID);
	file->header->stamp--;
	file->map.data[0]++;
	assert_int_equal(ash_mdm_backup_decrypt(file, &key, &trailer).code, ASH_E_INVALID);
	ash_pb_free(file);
	free(bytes.data);

	bytes = pack(&key, true);
	file = ash_mdm_backup_unpack(bytes.data, bytes.len);
	assert_int_equal(ash_mdm_backup_decrypt(file, &key, &trailer).code, ASH_E_INVALID);
	ash_pb_free(file);
	free(bytes.data);
}

static void every_damaged_byte_is_noticed(void **state)
{
	const struct ash_recovery_key key = {{1}};
	ProtobufCBinaryData bytes = pack(&key, false);

	for (size_t i = 0; i < bytes.len; i++) {
		assert_null(ash_mdm_backup_unpack(bytes.data, i));
		bytes.data[i] ^= 1;
		assert_null(ash_mdm_backup_unpack(bytes.data, bytes.len));
		bytes.data[i] ^= 1;
	}
	free(bytes.data);
}

static void a_key_survives_white_space_but_no_typing_error(void **state)
{
	const struct ash_recovery_key key = {{1, 2, 3}};
	char text[ASH_RECOVERY_KEY_TEXT], wrapped[2 * ASH_RECOVERY_KEY_TEXT];
	size_t length = strlen(ash_recovery_key_format(&key, text));
	struct ash_recovery_key read;

	for (size_t i = 0; i < length; i++) {
		wrapped[2 * i] = text[i];
		wrapped[2 * i + 1] = i % 2 ? ' ' : '\n';
	}
	assert_int_equal(ash_recovery_key_parse(wrapped, 2 * length, &read), 0);
	assert_memory_equal(&read, &key, sizeof(key));
	for (size_t i = 0; i + 1 < length; i++) {
		assert_int_equal(ash_recovery_key_parse(text, i, &read), -EINVAL);
		text[i] ^= 1;
		assert_int_equal(ash_recovery_key_parse(text, length, &read), -EINVAL);
		text[i] ^= 1;
	}
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(only_the_key_opens_an_unaltered_backup),
		cmocka_unit_test(every_damaged_byte_is_noticed),
		cmocka_unit_test(a_key_survives_white_space_but_no_typing_error),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
