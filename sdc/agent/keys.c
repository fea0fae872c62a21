// SPDX-License-Identifier: MIT
#include "sdc/agent/keys.h"

#include <errno.h>
#include <sys/ioctl.h>

#include "common/base/log.h"
#include "common/map/keyring.h"
#include "common/map/map.h"
#include "proto/uapi/ashlar_ctl.h"

bool keys_changed(const struct agent_keys *state, const struct sdc *sdc)
{
	return state->updates != sdc_keyring(sdc)->updates;
}

static int send_one(int ctl, const struct ash_keyring *ring, const struct ash_map_sds *sds)
{
	struct ash_ctl_keys in = {.sds = sds->id};
	struct ash_auth_keys keys;

	ash_keyring_get(ring, sds->domain, &keys);
	memcpy(in.generation, keys.offer.generation, sizeof(in.generation));
	memcpy(in.key, keys.key, sizeof(in.key));
	in.credential = keys.offer.credential;
	in.flags = keys.required ? ASH_CTL_KEYS_REQUIRED : 0;
	return ioctl(ctl, ASH_CTL_KEYS, &in) ? -errno : 0;
}

bool keys_send(struct agent_keys *state, int ctl, const struct sdc *sdc)
{
	const struct ash_keyring *ring = sdc_keyring(sdc);
	const struct ash_map_sds *sds = NULL;
	int err = 0;

	while (!err && ring->keys && !state->unsupported &&
	       (sds = ash_map_next_sds(sdc_map(sdc), sds ? sds->id : 0)))
		err = send_one(ctl, ring, sds);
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
	state->updates = ring->updates;
	return true;
}
