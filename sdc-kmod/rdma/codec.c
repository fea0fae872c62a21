// SPDX-License-Identifier: GPL-2.0-only
/* The envelope codec that user space runs too. */
#include "common/shared/rdma_codec.c"
