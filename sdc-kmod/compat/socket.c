// SPDX-License-Identifier: GPL-2.0-only
/* Socket settings that differ between kernels. */
#include "kmod_int.h"

#include <linux/ipv6.h>
#include <net/ip.h>
#include <net/sock.h>

#include "compat/found.h"

/* Older kernels conclude the same from __GFP_MEMALLOC in sk_allocation. */
void ask_sock_avoid_task_frag(struct sock *sk)
{
#ifdef ASK_HAS_TASK_FRAG
	sk->sk_use_task_frag = false;
#endif
}

void ask_sock_set_tos(struct sock *sk, u8 tos)
{
	ip_sock_set_tos(sk, tos);
	if (IS_ENABLED(CONFIG_IPV6) && sk->sk_family == AF_INET6)
		inet6_sk(sk)->tclass = tos;
}
