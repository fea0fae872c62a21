/* SPDX-License-Identifier: MIT */
/* Who sends a request. */
#ifndef ASHLAR_MDM_CORE_PRINCIPAL_H
#define ASHLAR_MDM_CORE_PRINCIPAL_H

#include "common/base/identity.h"
#include "common/base/role.h"
#include "mdm/core/state/hooks.h"

/* A request needs any one of the rights in its row of the permission table. */
enum mdm_right {
	MDM_ANYBODY = 1 << 0,
	MDM_AUTHENTICATED = 1 << 1,
	MDM_AS_SDS = 1 << 2,
	MDM_AS_SDC = 1 << 3,
	MDM_AS_MDM = 1 << 4,
	MDM_READ = 1 << 5,
	MDM_FRONTEND = 1 << 6,
	MDM_BACKEND = 1 << 7,
	MDM_ADMINISTER = 1 << 8,
	MDM_SECURE = 1 << 9,
	MDM_SUPERUSER = 1 << 10,
	MDM_DRILL = 1 << 11, /* built-in faults */
	MDM_AS_AGENT = 1 << 12,
	MDM_AS_ASSIGNABLE = 1 << 13, /* an SDS, MDM or gateway with its own credentials */
	MDM_AS_SDR = 1 << 15,
	/* A tenant's principal has these instead of the rights of its role. */
	MDM_TENANT_READ = 1 << 16,
	MDM_TENANT_CHANGE = 1 << 17,
};

/**
 * struct mdm_idempotency - a request's pb.Idempotency, bound to its principal.
 * @given: false if it has none.
 * @request: the number of its snapshot or revert, else 0.
 */
struct mdm_idempotency {
	bool given;
	uint32_t step;
	uint64_t owner, receipt, attempt, request;
	uint8_t fingerprint[ASH_REQUEST_HASH_BYTES];
	char memo[96];
};

/**
 * struct mdm_principal - recomputed for each request, so that changes apply at once.
 * @via: name of the gateway that acts for the user, or empty.
 * @user, @session, @expires_unix_s: of a valid login, else 0.
 * @api_key: id of a valid API key, else 0. It sets @expires_unix_s too.
 * @tenant: 0 for the operator.
 * @problem: why its credentials give it no rights, or NULL.
 * @audited: the commands proposed for this request are audited.
 */
struct mdm_principal {
	enum ash_identity_kind kind;
	enum ash_user_role role;
	unsigned rights;
	char name[64], via[64], source[MDM_IP_TEXT];
	uint64_t user, session, api_key, expires_unix_s, tenant;
	const char *problem;
	bool audited;
	struct mdm_idempotency idempotency;
};

#endif
