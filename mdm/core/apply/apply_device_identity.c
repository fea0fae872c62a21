// SPDX-License-Identifier: MIT
/* The model and serial number of a device's disk. */
#include "mdm/core/apply/apply.h"

static struct ash_error identity_check(const struct mdm_state *st, const void *body)
{
	const Pb__CmdDeviceIdentity *c = body;

	return mdm_device(st, c->device) ? ash_error_ok()
					 : mdm_no_such(PB__KIND__KIND_DEVICE, c->device);
}

static void identity_apply(struct mdm_state *st, const void *body, struct mdm_result *res)
{
	const Pb__CmdDeviceIdentity *c = body;
	Pb__Device *dev = mdm_device(st, c->device);

	mdm_set_string(&dev->model, c->model);
	mdm_set_string(&dev->serial, c->serial);
	mdm_touch(st, PB__KIND__KIND_DEVICE, dev);
}

const struct mdm_verb mdm_verb_device_identity = {identity_check, identity_apply};
