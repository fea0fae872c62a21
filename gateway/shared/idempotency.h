/* SPDX-License-Identifier: MIT */
/* The idempotency key of one HTTP request, as the MDM gets it. See docs/internals/api.md. */
#ifndef ASHLAR_GATEWAY_SHARED_IDEMPOTENCY_H
#define ASHLAR_GATEWAY_SHARED_IDEMPOTENCY_H

#include <jansson.h>
#include <stdbool.h>

#include "common/base/identity.h"
#include "proto/mgmt/ashlar.pb-c.h"

#define GW_IDEMPOTENCY_HEADER "Idempotency-Key"
#define GW_REPLAYED_HEADER "Idempotent-Replayed"
#define GW_IDEMPOTENCY_KEY_MAX 255

/**
 * struct gw_idempotency - all zeros without a key.
 * @sent: a change has been sent, whatever its outcome.
 * @replayed: an earlier HTTP request had made one of the changes.
 * @subject: if not 0, it identifies the next change instead of its position.
 * @done: successful changes, by their kind.
 */
struct gw_idempotency {
	bool given, sent, replayed;
	uint64_t subject;
	Pb__Idempotency pb;
	uint8_t fingerprint[ASH_REQUEST_HASH_BYTES];
	uint16_t done[61];
};

/*
 * @request: everything that identifies the HTTP request. @has_password makes its fingerprint as
 * expensive to guess as a stored password. @caller is the id of a gateway-local user, or 0.
 * Return: 0; -EINVAL unless @key is 1 to 255 printable ASCII characters; -ENOMEM.
 */
int gw_idempotency_init(struct gw_idempotency *k, const char *key, const json_t *request,
			bool has_password, uint64_t caller);
/* The step that @req would be if it were sent next; 0 if it is sent without the key. */
uint32_t gw_idempotency_step(const struct gw_idempotency *k, const Pb__Request *req);
/* @step is 0 for a query that named none. */
void gw_idempotency_note_success(struct gw_idempotency *k, uint32_t step, const Pb__Reply *reply);

#endif
