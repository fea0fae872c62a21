/* SPDX-License-Identifier: GPL-2.0-only */
/*
 * What differs between kernels. Only the files of this folder know of it; which kind of kernel it
 * is they learn from found.h, which compat/find makes.
 */
#ifndef ASHLAR_SDC_KMOD_COMPAT_H
#define ASHLAR_SDC_KMOD_COMPAT_H

#include <linux/blk-mq.h>

/* Calls ask_disk_opened(), ask_disk_closed() and ask_disk_freed(). */
extern const struct block_device_operations ask_disk_ops;

/*
 * A disk with a queue of its own and the limits of a volume, not yet visible. Return: as
 * blk_mq_alloc_disk().
 */
struct gendisk *ask_disk_alloc(struct blk_mq_tag_set *set, void *queuedata);
struct attribute_group;
/* As device_add_disk(), without its leak for a disk that has read queues. */
int ask_disk_add(struct gendisk *disk, const struct attribute_group **groups);

/* The tag set flag that enables request merging; 0 where merging is always on. */
unsigned int ask_merge_flag(void);

/* The sending task may be in a page fault inside another socket's send, which uses the fragment. */
struct sock;
void ask_sock_avoid_task_frag(struct sock *sk);
/* For IPv4 and IPv6, before the socket connects. */
void ask_sock_set_tos(struct sock *sk, u8 tos);
/* Under rcu_read_lock(). The socket that would accept a connection to @address, or NULL. */
struct sockaddr_storage;
struct sock *ask_tcp_listener(const struct sockaddr_storage *address);

/* Cancels it, and waits for its function. */
struct timer_list;
void ask_timer_stop(struct timer_list *timer);

struct shrinker;
struct shrink_control;
typedef unsigned long ask_shrink_fn(struct shrinker *shrinker, struct shrink_control *sc);
/* Return: a registered shrinker, or NULL without memory. */
struct shrinker *ask_shrinker_new(ask_shrink_fn *count, ask_shrink_fn *scan);
void ask_shrinker_free(struct shrinker *shrinker);
/* From a shrinker: counts freed pages as progress of the current reclaim. */
void ask_account_reclaimed(unsigned long pages);

#endif
