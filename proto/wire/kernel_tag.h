/* SPDX-License-Identifier: GPL-2.0-only OR MIT */
/*
 * A client identifies its running kernel in the upper half of HELLO's features, which SDSs before
 * 0.5.0 ignore. Different tags prove different kernels. 0 means unknown. Replies carry no tag.
 */
#ifndef ASHLAR_PROTO_WIRE_KERNEL_TAG_H
#define ASHLAR_PROTO_WIRE_KERNEL_TAG_H

#define ASH_KERNEL_TAG_SHIFT 32
#define ASH_KERNEL_TAG_MASK (~0ULL << ASH_KERNEL_TAG_SHIFT)

#endif
