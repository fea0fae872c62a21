// SPDX-License-Identifier: MIT
#include "mdm/core/control/device_identity.h"

#include <stdio.h>
#include <string.h>

#include "mdm/core/state/gate.h"

#define CHECK_MS 1000
#define BATCH_MAX 64

struct svc_device_identity {
	uint64_t due_ns;
};

CONTROLLER_STATE(device_identity, svc_device_identity)

void device_identity_note(struct mdm_service *svc, uint64_t sds, const Pb__FoundDevice *found)
{
	const Pb__Device *dev = found->device ? mdm_device(svc->st, found->device)
					      : mdm_find_device_uuid(svc->st, &found->uuid);
	struct svc_identity *identity;

	if (!dev || dev->sds != sds)
		return;
	identity = &svc_dev(svc, dev->id)->identity;
	identity->incarnation = found->incarnation;
	snprintf(identity->model, sizeof(identity->model), "%s", found->model);
	snprintf(identity->serial, sizeof(identity->serial), "%s", found->serial);
}

static void device_identity_tick(struct mdm_service *svc, uint64_t now)
{
	if (now < device_identity_of(svc)->due_ns || proposer_in_flight(svc, PROPOSER_IDENTITY) ||
	    !mdm_gate_enabled(svc->st, ASH_GATE_DEVICE_DETAILS))
		return;
	device_identity_of(svc)->due_ns = now + CHECK_MS * SVC_MS;
	MDM_EACH(svc->st, PB__KIND__KIND_DEVICE, Pb__Device, dev) {
		struct svc_dev *d = ash_htab_get(&svc->devs, dev->id);
		Pb__CmdDeviceIdentity c = PB__CMD_DEVICE_IDENTITY__INIT;
		Pb__Command cmd = PB__COMMAND__INIT;

		/* Another incarnation is a disk that was refused, such as a clone. */
		if (!d || !dev->incarnation || d->identity.incarnation != dev->incarnation ||
		    proposer_in_flight(svc, PROPOSER_IDENTITY) == BATCH_MAX ||
		    (!strcmp(d->identity.model, dev->model) &&
		     !strcmp(d->identity.serial, dev->serial)))
			continue;
		c.device = dev->id;
		c.model = d->identity.model;
		c.serial = d->identity.serial;
		cmd.c_case = PB__COMMAND__C_DEVICE_IDENTITY;
		cmd.device_identity = &c;
		proposer_submit(svc, PROPOSER_IDENTITY, &cmd, NULL, NULL);
	}
}

const struct controller device_identity_controller = {
	.state_bytes = sizeof(struct svc_device_identity),
	.tick = device_identity_tick,
};
