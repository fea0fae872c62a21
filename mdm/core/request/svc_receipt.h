/* SPDX-License-Identifier: MIT */
/* Requests with an idempotency key. See mdm/core/state/receipts.h. */
#ifndef ASHLAR_MDM_CORE_REQUEST_SVC_RECEIPT_H
#define ASHLAR_MDM_CORE_REQUEST_SVC_RECEIPT_H

#include "mdm/core/request/request.h"

/*
 * Answers a receipt query, a repeat, or a key that cannot be accepted. Otherwise returns false, and
 * the commands proposed for the request carry its receipt.
 */
bool svc_receipt_answers(struct mdm_session *s, const Pb__Request *req);

#endif
