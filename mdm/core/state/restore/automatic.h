/* SPDX-License-Identifier: MIT */
/* What the automatic backups take from the state; see docs/internals/mdm-backups.md. Pure. */
#ifndef ASHLAR_MDM_CORE_STATE_RESTORE_AUTOMATIC_H
#define ASHLAR_MDM_CORE_STATE_RESTORE_AUTOMATIC_H

#include "mdm/core/state/state.h"

#define MDM_BACKUP_STAMPS_MAX 256
#define MDM_RECOVERY_ID_TEXT 9

/* Never NULL. */
const Pb__MdmBackups *mdm_automatic_backups(const struct mdm_state *st);
/* They have begun, and a server still has an agent. */
bool mdm_backups_are_automatic(const struct mdm_state *st);
/* Whether @st has had that System.backup_stamp, as far as it remembers. */
bool mdm_backup_stamp_is_known(const struct mdm_state *st, uint64_t stamp);
/* "" if no recovery key is registered. Returns @text. */
char *mdm_recovery_key_id(const struct mdm_state *st, char text[MDM_RECOVERY_ID_TEXT]);

/* The caller frees the data that the next three return. */

/* The records that no SDS saves, except what essentials.c lists as routine. */
ProtobufCBinaryData mdm_pack_essentials(const struct mdm_state *st);
/* A snapshot without its trailer. */
ProtobufCBinaryData mdm_pack_map(const struct mdm_state *st);
ProtobufCBinaryData mdm_pack_trailer(const Pb__Secrets *secrets);

/* What the role Monitor may read, and a restore with a new CA keeps. For ash_pb_free(). */
Pb__Secrets *mdm_public_secrets(const Pb__Secrets *all);
/* For an imported state: drops all secrets, and makes @ca the only authority. */
void mdm_start_with_new_ca(struct mdm_state *st, const Pb__Authority *ca);
/* That CA, until the restore is applied; otherwise NULL. */
const Pb__Authority *mdm_new_ca(const struct mdm_state *st);

#endif
