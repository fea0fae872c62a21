// SPDX-License-Identifier: GPL-2.0-only
/* The cluster's traffic classes. A link keeps the one that it was opened with. */
#include "kmod_int.h"

static u8 rdma_tos, tcp_tos;

int ask_marking_set(const struct ash_ctl_marking *in)
{
	if (in->tcp_dscp > 63 || in->reserved)
		return -EINVAL;
	if (in->rdma_class == rdma_tos && in->tcp_dscp << 2 == tcp_tos)
		return 0;
	WRITE_ONCE(rdma_tos, in->rdma_class);
	WRITE_ONCE(tcp_tos, (u8)(in->tcp_dscp << 2));
	ask_workers_notify(ASK_EV_TICK);
	return 0;
}

u8 ask_marking_tos(u8 transport)
{
	return transport == ASH_TRANSPORT_RDMA ? READ_ONCE(rdma_tos) : READ_ONCE(tcp_tos);
}
