/* SPDX-License-Identifier: MIT */
/* Requests of data clients, and maps for whoever asks. */
#include <stdlib.h>
#include <string.h>

#include "common/base/clean.h"
#include "common/base/coverage.h"
#include "common/base/uuid.h"
#include "mdm/core/control/hooks.h"
#include "mdm/core/control/locate.h"
#include "mdm/core/request/hooks.h"
#include "mdm/core/request/late_opens.h"
#include "mdm/core/request/request.h"
#include "mdm/core/state/gate.h"
#include "mdm/core/state/hooks.h"
#include "mdm/core/state/migration/tables.h"
#include "mdm/core/state/packed_map.h"

#define WHOLE_MS 5000 /* within which a whole map has come over a slow network */

/* ---------------------------------------------------------------- registration */

/* On a secured cluster an address proves nothing: the client enrols under the SDC's name. */
static const Pb__Sdc *unclaimed_at_source(const struct mdm_session *s)
{
	if (mdm_security_mode(s->svc->st) != PB__SECURITY_MODE__SECURITY_OPEN)
		return NULL;
	MDM_EACH(s->svc->st, PB__KIND__KIND_SDC, Pb__Sdc, sdc)
		if (sdc->unclaimed && *sdc->address && !strcmp(sdc->address, s->principal.source))
			return sdc;
	return NULL;
}

static void on_claimed(struct mdm_service *svc, void *arg, int result, const struct mdm_result *res)
{
	Pb__SdcRegister again = PB__SDC_REGISTER__INIT;
	struct svc_call *call = arg;
	struct mdm_session *s;
	uint8_t guid[16];
	uint64_t id;

	if (!svc_call_passed(call, result, res))
		return;
	s = call->session;
	id = call->id;
	memcpy(guid, res->uuid, sizeof(guid));
	again.guid = (ProtobufCBinaryData){sizeof(guid), guid};
	again.map_version = call->epoch;
	call_free(call);
	if (s)
		svc_sdc_register(s, id, &again);
}

static void claim(struct mdm_session *s, uint64_t id, const Pb__SdcRegister *r, const Pb__Sdc *sdc)
{
	Pb__CmdSdcClaim body = PB__CMD_SDC_CLAIM__INIT;
	Pb__Command cmd = PB__COMMAND__INIT;
	struct svc_call *call = svc_call_new(s, id);

	body.sdc = sdc->id;
	body.guid = r->guid;
	cmd.c_case = PB__COMMAND__C_SDC_CLAIM;
	cmd.sdc_claim = &body;
	call->epoch = r->map_version;
	svc_call_propose(call, &cmd, on_claimed);
}

void svc_sdc_register(struct mdm_session *s, uint64_t id, const Pb__SdcRegister *r)
{
	struct mdm_service *svc = s->svc;
	const Pb__Sdc *sdc = mdm_find_sdc_guid(svc->st, &r->guid);
	Pb__Reply reply = PB__REPLY__INIT;
	Pb__SdcRegisterReply body = PB__SDC_REGISTER_REPLY__INIT;
	struct ash_error err;

	s->role = SVC_SDC;
	s->records_stalls |= r->records_stalls; /* on_claimed() does not repeat it */
	if (!sdc)
		sdc = unclaimed_at_source(s);
	if (sdc && sdc->unclaimed) {
		claim(s, id, r, sdc);
		return;
	}
	if (!sdc) {
		char guid[ASH_UUID_TEXT] = "GUID";

		if (r->guid.len == 16)
			ash_uuid_format(r->guid.data, guid);
		err = ash_error_make(
			ASH_E_NOT_FOUND,
			"SDC %s is not known; run `ashlar sdc add --name %s --guid %s`", guid,
			*r->name ? r->name : "NAME", guid);
		svc_reply_error(s, id, &err);
		return;
	}
	s->sdc = sdc->id;
	data_keys_push(s);
	body.sdc = sdc->id;
	body.takes_stalls = true;
	reply.r_case = PB__REPLY__R_SDC_REGISTER;
	reply.sdc_register = &body;
	svc_reply(s, id, &reply);
	/* What it has may be newer than this member; then there is nothing to push for a while. */
	svc_follow(s, r->map_version);
}

/* ---------------------------------------------------------------- maps */

static const Pb__Sdc *sdc_of(const struct mdm_session *s)
{
	ProtobufCBinaryData guid = {.len = 16, .data = (uint8_t *)s->uuid};

	return s->sdc ? mdm_sdc(s->svc->st, s->sdc) : mdm_find_sdc_guid(s->svc->st, &guid);
}

static const Pb__Sds *sds_of(const struct mdm_session *s)
{
	ProtobufCBinaryData uuid = {.len = 16, .data = (uint8_t *)s->uuid};

	return s->sds ? mdm_sds(s->svc->st, s->sds) : mdm_find_sds_uuid(s->svc->st, &uuid);
}

/* An SDS or SDC that has no map yet asks again and again, while its own waits for its turn or is on
 * its way. Made once more for each question, all maps would come later still. Nor does it get what
 * is new to an old map that it has, when it is to have the whole: that would look like a
 * repetition. */
static bool is_coming(const struct mdm_session *s, uint64_t have)
{
	if (s->role == SVC_SDC)
		return svc_whole_map_is_queued(s);
	if (s->role != SVC_SDS || !s->follows)
		return false;
	return !s->sent_version ||
	       (!have && s->whole_ns && svc_now(s->svc) - s->whole_ns < WHOLE_MS * SVC_MS);
}

void svc_get_map(struct mdm_session *s, uint64_t id, const Pb__GetMap *r)
{
	struct mdm_map_packer *packer = s->svc->packer;
	Pb__Reply reply = PB__REPLY__INIT;
	struct ash_error err;

	if (is_coming(s, r->have_version)) {
		svc_reply_ok(s, id);
		return;
	}
	if (s->role == SVC_SDS && sds_of(s))
		reply.map = mdm_map_pack(packer, MDM_FOR_SDS, sds_of(s)->id, r->have_version);
	else if (s->role == SVC_SDC && sdc_of(s))
		reply.map = mdm_map_pack(packer, MDM_FOR_SDC, sdc_of(s)->id, r->have_version);
	else if (s->role == SVC_CLI)
		reply.map = mdm_map_pack(packer, MDM_FOR_ADMIN, 0, r->have_version);
	if (!reply.map) {
		err = ash_error_make(
			ASH_E_DENIED,
			"this MDM does not know the requester as a member of the system");
		svc_reply_error(s, id, &err);
		return;
	}
	reply.r_case = PB__REPLY__R_MAP;
	svc_reply(s, id, &reply);
}

/* ---------------------------------------------------------------- open */

static const Pb__Volume *volume_named(const struct mdm_session *s, const Pb__OpenVolume *r)
{
	const struct mdm_state *st = s->svc->st;
	const Pb__Volume *vol = mdm_volume(st, r->volume_id);
	const Pb__Sdc *sdc = mdm_sdc(st, s->sdc);

	if (!r->volume_id && *r->volume)
		vol = mdm_find_name(st, PB__KIND__KIND_VOLUME, r->volume, 0, NULL);
	return mdm_tenant_sees(st, sdc ? sdc->tenant_id : 0, PB__KIND__KIND_VOLUME, vol) ? vol
											 : NULL;
}

static bool knows(const struct svc_call *call, uint64_t id)
{
	const Pb__Sds *sds = mdm_sds(call->svc->st, id);

	return !sds || !sds->up || svc_sds(call->svc, id)->version >= call->epoch;
}

/* Every SDS that serves the volume knows the new epoch, so that no older open is served. What one
 * knows it does not forget, so those asked before need not be asked again. */
static bool all_know(struct svc_call *call)
{
	while (call->waited < call->wait_count && knows(call, call->wait_sds[call->waited]))
		call->waited++;
	return call->waited == call->wait_count;
}

static void answer_open(struct svc_call *call)
{
	struct mdm_service *svc = call->svc;
	const Pb__Volume *vol = mdm_volume(svc->st, call->volume);
	const Pb__Mapping *m =
		call->session ? mdm_find_mapping(svc->st, call->volume, call->session->sdc) : NULL;
	Pb__Reply reply = PB__REPLY__INIT;
	Pb__OpenVolumeReply body = PB__OPEN_VOLUME_REPLY__INIT;
	struct ash_error err;

	if (!vol || !m) {
		err = ash_error_make(ASH_E_NOT_FOUND,
				     "the volume was unmapped or removed while it was opened");
		svc_call_error(call, &err);
		return;
	}
	err = call->renews ? ash_error_ok() : svc_target_check_open(svc->st, vol->id);
	if (ash_failed(&err)) {
		svc_call_error(call, &err);
		return;
	}
	body.volume = vol->id;
	body.node = vol->node;
	body.size = vol->size;
	body.epoch = call->epoch;
	body.serial = vol->serial;
	body.read_only = call->read_only || m->read_only;
	reply.r_case = PB__REPLY__R_OPEN_VOLUME;
	reply.open_volume = &body;
	svc_call_reply(call, &reply);
}

static void poll_open(struct svc_call *call)
{
	if (all_know(call) &&
	    (call->renews || !svc_target_check_open(call->svc->st, call->volume).code))
		answer_open(call);
}

static void wait_for_servers(struct svc_call *call)
{
	const struct mdm_state *st = call->svc->st;
	const Pb__Volume *vol = mdm_volume(st, call->volume);

	call->wait_sds =
		ash_xcalloc(st->table[PB__KIND__KIND_DEVICE].count + 1, sizeof(*call->wait_sds));
	MDM_EACH(st, PB__KIND__KIND_DEVICE, Pb__Device, dev)
		if (vol && MDM_STORED_IN(st, vol, dev->pool) && dev->incarnation &&
		    (!call->wait_count || call->wait_sds[call->wait_count - 1] != dev->sds))
			call->wait_sds[call->wait_count++] = dev->sds;
	call->deadline_ns = svc_now(call->svc) + SVC_OPEN_MS * SVC_MS;
	call->poll = poll_open;
	call->give_up = answer_open;
	poll_open(call);
}

static void on_opened(struct mdm_service *svc, void *arg, int result, const struct mdm_result *res)
{
	struct svc_call *call = arg;

	if (!svc_call_passed(call, result, res))
		return;
	call->epoch = res->epoch;
	if (call->session)
		late_opens_note_own(call->session, res->epoch);
	wait_for_servers(call);
}

static void confirm_sharing(struct mdm_session *s, uint64_t id, const Pb__OpenVolume *r)
{
	Pb__Command cmd = PB__COMMAND__INIT;
	Pb__CmdOpen c = PB__CMD_OPEN__INIT;
	struct ash_error err;

	c.volume = r->volume_id;
	c.sdc = s->sdc;
	c.renews = r->renews;
	c.confirms_version = r->confirms_version;
	cmd.c_case = PB__COMMAND__C_OPEN;
	cmd.open = &c;
	/* Without the feature no SDC is unaware, so the check keeps the field out of the log. */
	err = mdm_check(s->svc->st, &cmd);
	if (ash_failed(&err))
		svc_reply_error(s, id, &err);
	else
		svc_call_propose(svc_call_new(s, id), &cmd, svc_call_done);
}

/* Every release reconnects and repeats the open. */
static void refuse_overtaken(struct mdm_session *s, uint64_t id, const Pb__Volume *vol)
{
	struct ash_error err = ash_error_make(
		ASH_E_STALE, "volume \"%s\" was opened on another connection of this client",
		vol->name);

	ASH_COVER("open_is_overtaken");
	svc_trace(s->svc, ASH_LOG_NOTICE, "event=open_overtaken volume=%s sdc=%s", vol->name,
		  mdm_name(s->svc->st, PB__KIND__KIND_SDC, s->sdc));
	svc_reply_error(s, id, &err);
	s->svc->port->close(s->svc->port, s);
}

void svc_open_volume(struct mdm_session *s, uint64_t id, const Pb__OpenVolume *r)
{
	struct mdm_service *svc = s->svc;
	const Pb__Volume *vol = volume_named(s, r);
	Pb__Command cmd = PB__COMMAND__INIT;
	Pb__CmdOpen c = PB__CMD_OPEN__INIT;
	struct ash_error err = ash_error_ok();
	struct locate_result found;
	const Pb__Mapping *m;
	struct svc_call *call;

	if (s->role != SVC_SDC || !s->sdc || (r->sdc && r->sdc != s->sdc))
		err = ash_error_make(ASH_E_STALE, "register as that SDC first");
	else if (!vol)
		err = ash_error_make(ASH_E_NOT_FOUND,
				     "there is no volume \"%s\"; see `ashlar volume list`",
				     r->volume);
	if (!ash_failed(&err) && r->confirms_version) {
		confirm_sharing(s, id, r);
		return;
	}
	c.volume = vol ? vol->id : 0;
	c.sdc = s->sdc;
	c.renews = r->renews;
	c.legacy_client = (mdm_gate_features(svc->st) & ~s->features & ASH_GATE_REACTORS) != 0;
	c.fixed_layout = (mdm_gate_features(svc->st) & ~s->features & ASH_GATE_LAYOUT) != 0;
	c.can_encrypt =
		mdm_gate_enabled(svc->st, ASH_GATE_ENCRYPTION) && encryption_is_supported(s);
	c.assign_serial = r->needs_serial && vol && !*vol->serial &&
			  mdm_gate_enabled(svc->st, ASH_GATE_SERIALS);
	cmd.c_case = PB__COMMAND__C_OPEN;
	cmd.open = &c;
	if (!ash_failed(&err))
		err = mdm_check(svc->st, &cmd);
	if (!ash_failed(&err) && !r->renews)
		err = svc_target_check_open(svc->st, c.volume);
	if (!ash_failed(&err) && !r->renews)
		err = encryption_check_open(s);
	if (ash_failed(&err)) {
		svc_reply_error(s, id, &err);
		return;
	}
	m = mdm_find_mapping(svc->st, vol->id, s->sdc);
	if (late_opens_is_overtaken(s, m)) {
		refuse_overtaken(s, id, vol);
		return;
	}
	if (mdm_gate_enabled(svc->st, ASH_GATE_LOCALITY)) {
		locate_client(s, m->location, &found);
		c.location = &found.location;
	}
	call = svc_call_new(s, id);
	call->volume = vol->id;
	call->read_only = r->read_only;
	call->renews = r->renews != 0;
	late_opens_note_proposal(call, m);
	svc_call_propose(call, &cmd, on_opened);
}
