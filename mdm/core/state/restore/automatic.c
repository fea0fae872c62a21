// SPDX-License-Identifier: MIT
#include "mdm/core/state/restore/automatic.h"

#include <stdio.h>

#include "common/base/clean.h"
#include "mdm/core/state/agents/agents.h"
#include "mdm/core/state/security/security.h"

/* No map has this trust epoch, so the restore begins a new one and recertifies every holder. */
#define NEW_CA_EPOCH 1

const Pb__MdmBackups *mdm_automatic_backups(const struct mdm_state *st)
{
	static const Pb__MdmBackups none = PB__MDM_BACKUPS__INIT;

	return st->secrets->mdm_backups ?: &none;
}

bool mdm_backups_are_automatic(const struct mdm_state *st)
{
	MDM_EACH_AGENT(st, agent)
		if (agent->accepted && !agent->client)
			return mdm_automatic_backups(st)->n_stamps;
	return false;
}

bool mdm_backup_stamp_is_known(const struct mdm_state *st, uint64_t stamp)
{
	const Pb__MdmBackups *all = mdm_automatic_backups(st);

	for (size_t i = 0; i < all->n_stamps; i++)
		if (all->stamps[i] == stamp)
			return true;
	return stamp == st->system->backup_stamp;
}

char *mdm_recovery_key_id(const struct mdm_state *st, char text[MDM_RECOVERY_ID_TEXT])
{
	const Pb__RecoveryLock *lock = mdm_automatic_backups(st)->lock;

	*text = '\0';
	for (size_t i = 0; lock && i < lock->public_key.len && i < MDM_RECOVERY_ID_TEXT / 2; i++)
		snprintf(text + 2 * i, 3, "%02x", lock->public_key.data[i]);
	return text;
}

ProtobufCBinaryData mdm_pack_trailer(const Pb__Secrets *secrets)
{
	Pb__SnapshotTrailer trailer = PB__SNAPSHOT_TRAILER__INIT;
	ProtobufCBinaryData out;

	trailer.secrets = (Pb__Secrets *)secrets;
	out.data = ash_xcalloc(1, pb__snapshot_trailer__get_packed_size(&trailer) + 1);
	out.len = pb__snapshot_trailer__pack(&trailer, out.data);
	return out;
}

ProtobufCBinaryData mdm_pack_map(const struct mdm_state *st)
{
	Pb__Secrets none = PB__SECRETS__INIT;
	struct mdm_state bare = *st;
	ProtobufCBinaryData out;

	bare.secrets = &none;
	out.data = mdm_snapshot(&bare, &out.len);
	return out;
}

/* Scripts are left out, because nothing vouches for these records and a script has a role. */
static Pb__Security *public_security(const Pb__Security *all)
{
	Pb__Security *out = ash_pb_clone(&(Pb__Security)PB__SECURITY__INIT);

	out->revision = all->revision;
	out->accepted_epoch = all->accepted_epoch;
	out->credentials = ash_xcalloc(all->n_credentials + 1, sizeof(void *));
	for (size_t i = 0; i < all->n_credentials; i++) {
		Pb__Credential c = *all->credentials[i];

		c.token_hash = (ProtobufCBinaryData){0};
		if (c.kind != ASH_ID_SCRIPT && !c.role)
			out->credentials[out->n_credentials++] = ash_pb_clone(&c);
	}
	return out;
}

Pb__Secrets *mdm_public_secrets(const Pb__Secrets *all)
{
	Pb__MdmBackups stamps = PB__MDM_BACKUPS__INIT;
	Pb__Secrets chosen = PB__SECRETS__INIT, *out;

	if (all->mdm_backups) {
		stamps.stamps = all->mdm_backups->stamps;
		stamps.n_stamps = all->mdm_backups->n_stamps;
	}
	chosen.mdm_backups = &stamps;
	chosen.clock = all->clock;
	chosen.agents = all->agents;
	chosen.servers = all->servers;
	chosen.advisories = all->advisories;
	out = ash_pb_clone(&chosen);
	out->security = all->security ? public_security(all->security) : NULL;
	return out;
}

void mdm_start_with_new_ca(struct mdm_state *st, const Pb__Authority *ca)
{
	Pb__Secrets *kept = mdm_public_secrets(st->secrets);
	Pb__Security *sec = kept->security ?: ash_pb_clone(&(Pb__Security)PB__SECURITY__INIT);

	sec->epoch = NEW_CA_EPOCH;
	sec->authorities = mdm_list_grow(sec->authorities, 0);
	sec->authorities[sec->n_authorities++] = ash_pb_clone(ca);
	kept->security = sec;
	ash_pb_free(st->secrets);
	st->secrets = kept;
}

const Pb__Authority *mdm_new_ca(const struct mdm_state *st)
{
	const Pb__Security *sec = mdm_security(st);

	return sec->epoch == NEW_CA_EPOCH && sec->n_authorities ? sec->authorities[0] : NULL;
}
