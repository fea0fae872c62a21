/* SPDX-License-Identifier: GPL-2.0-only OR MIT */
/*
 * Path probes. A connection with ASH_QUEUE_PROBE in HELLO's queue number carries only PINGs. Their
 * payload, of any contents, is longer than a jumbo frame, and so is that of the reply.
 */
#ifndef ASHLAR_PROTO_WIRE_PROBE_H
#define ASHLAR_PROTO_WIRE_PROBE_H

#define ASH_FEATURE_PROBE 0x100ULL /* HELLO: a PING may carry ASH_PROBE_BYTES */
#define ASH_QUEUE_PROBE 0x2000U
#define ASH_PROBE_BYTES 16384U

#endif
