/* SPDX-License-Identifier: MIT */
/* The outermost control messages, for headers that only pass pointers to them. */
#ifndef ASHLAR_PROTO_MGMT_ENVELOPE_H
#define ASHLAR_PROTO_MGMT_ENVELOPE_H

typedef struct Pb__Request Pb__Request;
typedef struct Pb__Reply Pb__Reply;
typedef struct Pb__Push Pb__Push;

#endif
