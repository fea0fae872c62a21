// SPDX-License-Identifier: MIT
#include "sdc/agent/keys.h"

#include <errno.h>
#include <string.h>
#include <sys/ioctl.h>

#include "common/base/log.h"
#include "common/map/map.h"
#include "common/map/paths/keyring.h"
#include "proto/uapi/ashlar_ctl.h"

bool keys_changed(const struct agent_keys *state, const struct sdc *sdc)
{
	return state->updates != sdc_keyring(sdc)->updates;
}

static uint32_t encryption_flags(enum tls_support tls, const struct ash_auth_keys *keys)
{
	uint32_t flags = tls == TLS_READY ? ASH_CTL_KEYS_TLS : 0;

	if (tls == TLS_OLD_MODULE)
		return 0;
	if (keys->encryption == ASH_ENCRYPTION_PREFERRED)
		flags |= ASH_CTL_KEYS_ENCRYPTION_PREFERRED;
	if (keys->encryption == ASH_ENCRYPTION_REQUIRED)
		flags |= ASH_CTL_KEYS_ENCRYPTION_REQUIRED;
	return flags | (keys->trust_rdma ? ASH_CTL_KEYS_TRUST_RDMA : 0);
}

static void report_obstacle(struct agent_keys *state, const struct ash_keyring *ring)
{
	unsigned policy = ring->keys ? ring->keys->encryption : ASH_ENCRYPTION_OFF;
	bool required = policy >= ASH_ENCRYPTION_REQUIRED;

	if (state->tls != TLS_READY && policy != ASH_ENCRYPTION_OFF && policy != state->policy)
		ash_log(required ? ASH_LOG_ERROR : ASH_LOG_WARN,
			"event=cannot_encrypt effect=\"%s\" why=\"%s\"",
			required ? "I/O waits, because encryption is required"
				 : "I/O is not encrypted",
			tls_obstacle_text(state->tls));
	state->policy = policy;
}

static int send_one(const struct agent_keys *state, int ctl, const struct ash_keyring *ring,
		    const struct ash_map_sds *sds)
{
	struct ash_ctl_keys in = {.sds = sds->id};
	struct ash_auth_keys keys;
	int err;

	ash_keyring_get(ring, sds->domain, &keys);
	memcpy(in.generation, keys.offer.generation, sizeof(in.generation));
	memcpy(in.key, keys.key, sizeof(in.key));
	in.credential = keys.offer.credential;
	in.flags = keys.required ? ASH_CTL_KEYS_REQUIRED : 0;
	in.flags |= encryption_flags(state->tls, &keys);
	err = ioctl(ctl, ASH_CTL_KEYS, &in) ? -errno : 0;
	explicit_bzero(&in, sizeof(in));
	explicit_bzero(&keys, sizeof(keys));
	return err;
}

bool keys_send(struct agent_keys *state, int ctl, const struct sdc *sdc)
{
	const struct ash_keyring *ring = sdc_keyring(sdc);
	const struct ash_map_sds *sds = NULL;
	int err = 0;

	while (!err && ring->keys && !state->unsupported &&
	       (sds = ash_map_next_sds(sdc_map(sdc), sds ? sds->id : 0)))
		err = send_one(state, ctl, ring, sds);
	if (err == -ENOTTY) {
		state->unsupported = true;
		ash_log(ASH_LOG_WARN,
			"event=module_outdated note=\"the loaded module cannot authenticate, so an "
			"enforced cluster refuses its I/O; reload ashlar_sdc\"");
	} else if (err) {
		ash_log(ASH_LOG_ERROR, "event=module_refused what=keys error=\"%s\"",
			strerror(-err));
		return false;
	}
	report_obstacle(state, ring);
	state->updates = ring->updates;
	return true;
}
