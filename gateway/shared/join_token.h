/* SPDX-License-Identifier: MIT */
/* The security status, and new join tokens. Both functions set the error response when they fail.
 */
#ifndef ASHLAR_GATEWAY_SHARED_JOIN_TOKEN_H
#define ASHLAR_GATEWAY_SHARED_JOIN_TOKEN_H

#include "common/tls/token.h"
#include "gateway/request.h"

/* Only @hash goes to the MDM. @rotating: the token is valid only until the CA rotation ends. */
struct gw_join_token {
	char text[ASH_TOKEN_TEXT];
	uint8_t hash[ASH_DIGEST_BYTES];
	bool rotating;
};

/* reply->security is set; free the reply with ash_pb_free(). */
Pb__Reply *gw_security_status(struct gw_request *r);
bool gw_join_token_generate(struct gw_request *r, enum ash_identity_kind kind,
			    struct gw_join_token *ret_token);

#endif
