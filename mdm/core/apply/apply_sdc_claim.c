// SPDX-License-Identifier: MIT
/* An SDC that was added by its address gets the GUID of the first client that registers as it. */
#include <string.h>

#include "common/base/uuid.h"
#include "mdm/core/apply/apply.h"
#include "mdm/core/state/index.h"

static struct ash_error claim_check(const struct mdm_state *st, const void *body)
{
	const Pb__CmdSdcClaim *c = body;
	const Pb__Sdc *sdc = mdm_sdc(st, c->sdc), *holder;

	if (!sdc)
		return mdm_no_such(PB__KIND__KIND_SDC, c->sdc);
	if (!mdm_is_uuid(&c->guid) || ash_uuid_is_zero(c->guid.data))
		return ash_error_make(ASH_E_INVALID, "SDC \"%s\": the GUID is invalid", sdc->name);
	holder = mdm_find_sdc_guid(st, &c->guid);
	if (holder != sdc && (holder || !sdc->unclaimed))
		return ash_error_make(ASH_E_NOT_FOUND, "SDC \"%s\" belongs to another client",
				      sdc->name);
	return ash_error_ok();
}

static void claim_apply(struct mdm_state *st, const void *body, struct mdm_result *res)
{
	const Pb__CmdSdcClaim *c = body;
	Pb__Sdc *sdc = mdm_sdc(st, c->sdc);
	char guid[ASH_UUID_TEXT];

	res->id = sdc->id;
	memcpy(res->uuid, c->guid.data, c->guid.len);
	if (!sdc->unclaimed) /* several processes share a GUID */
		return;
	sdc->unclaimed = false;
	mdm_set_uuid(st, PB__KIND__KIND_SDC, sdc, &c->guid);
	mdm_touch(st, PB__KIND__KIND_SDC, sdc);
	ash_uuid_format(c->guid.data, guid);
	mdm_event(st, PB__SEVERITY__SEV_INFO, "SDC_CLAIMED", PB__KIND__KIND_SDC, sdc->name,
		  "SDC \"%s\", added by its address %s, has registered with GUID %s", sdc->name,
		  sdc->address, guid);
}

const struct mdm_verb mdm_verb_sdc_claim = {claim_check, claim_apply};
