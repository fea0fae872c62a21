// SPDX-License-Identifier: MIT
#include "gateway/shared/join_token.h"

#include <string.h>

Pb__Reply *gw_security_status(struct gw_request *r)
{
	struct ash_error err = ash_error_make(ASH_E_INTERNAL, "Incomplete reply from the MDM");
	Pb__Request req = PB__REQUEST__INIT;
	Pb__Ping empty = PB__PING__INIT;
	Pb__Reply *reply;

	req.r_case = PB__REQUEST__R_SECURITY_STATUS;
	req.security_status = &empty;
	reply = gw_call(r, &req, &err);
	if (reply && reply->r_case == PB__REPLY__R_SECURITY)
		return reply;
	ash_pb_free(reply);
	gw_fail_mdm(r, &err);
	return NULL;
}

bool gw_join_token_generate(struct gw_request *r, enum ash_identity_kind kind,
			    struct gw_join_token *ret_token)
{
	Pb__Reply *reply = gw_security_status(r);
	struct ash_token token = {.kind = kind};
	const Pb__SecurityStatus *s;

	if (!reply)
		return false;
	s = reply->security;
	ash_cert_fingerprint(s->ca_certificate.data, s->ca_certificate.len, token.ca_fingerprint);
	for (size_t i = 0; i < s->n_mdm_addresses; i++)
		snprintf(token.mdms + strlen(token.mdms), sizeof(token.mdms) - strlen(token.mdms),
			 "%s%s", i ? "," : "", s->mdm_addresses[i]);
	ret_token->rotating = s->phase == PB__TRUST_PHASE__TRUST_ACCEPT;
	ash_pb_free(reply);
	ash_crypto_random(token.secret, sizeof(token.secret));
	ash_crypto_sha256(token.secret, sizeof(token.secret), ret_token->hash);
	ash_token_format(&token, ret_token->text);
	return true;
}
