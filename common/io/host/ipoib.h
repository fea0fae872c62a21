/* SPDX-License-Identifier: MIT */
/*
 * By default, every interface answers ARP for all of a host's addresses. With two IPoIB ports in
 * one partition, peers then reach the wrong port, whose RDMA CM rejects them. Any thread.
 */
#ifndef ASHLAR_COMMON_IO_HOST_IPOIB_H
#define ASHLAR_COMMON_IO_HOST_IPOIB_H

/**
 * ash_ipoib_check() - log event=ipoib_arp_settings for each IPoIB interface that shares its
 * partition with another and lacks arp_ignore=1 (or 2) or arp_announce=2.
 * @root: the directory that holds sys and proc; "" for this host.
 * Return: the number of such interfaces.
 */
unsigned ash_ipoib_check(const char *root);

#endif
