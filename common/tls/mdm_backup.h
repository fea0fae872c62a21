/* SPDX-License-Identifier: MIT */
/*
 * The file of an automatic MDM backup: a magic, the SHA-256 of the rest, and a pb.MdmBackupFile.
 * Pure; any thread. Allocation failure is fatal.
 */
#ifndef ASHLAR_COMMON_TLS_MDM_BACKUP_H
#define ASHLAR_COMMON_TLS_MDM_BACKUP_H

#include "common/tls/recovery_key.h"
#include "proto/mgmt/mdm_backup.pb-c.h"

#define ASH_MDM_BACKUP_MAX_BYTES ((size_t)1 << 30)
/* In the state directory of an MDM that imported one with --new-ca: that CA, in hexadecimal. */
#define ASH_MDM_NEW_CA_FILE "new-ca"

/**
 * ash_mdm_backup_pack() - the bytes of a file, which the caller frees.
 * @plain: has the header, the map and the public trailer.
 * @lock: encrypts @trailer. If it is NULL, @trailer is left out.
 */
ProtobufCBinaryData ash_mdm_backup_pack(const Pb__MdmBackupFile *plain,
					const Pb__RecoveryLock *lock,
					const ProtobufCBinaryData *trailer);
/* Whether @data starts like such a file. */
bool ash_mdm_backup_has_magic(const uint8_t *data, size_t bytes);
/* With a header, for ash_pb_free(); NULL if @data is damaged. */
Pb__MdmBackupFile *ash_mdm_backup_unpack(const uint8_t *data, size_t bytes);
/* Also authenticates the header and the map. The caller frees ret_trailer->data. */
struct ash_error ash_mdm_backup_decrypt(const Pb__MdmBackupFile *file,
					const struct ash_recovery_key *key,
					ProtobufCBinaryData *ret_trailer);

#endif
