/* SPDX-License-Identifier: MIT */
/*
 * For daemons that the kernel may have to wait for before it has memory again: on a host that has
 * volumes of its own, what is written to make room goes through them.
 */
#ifndef ASHLAR_COMMON_IO_HOST_MEMORY_H
#define ASHLAR_COMMON_IO_HOST_MEMORY_H

#include <stdint.h>

/* As the units have them, OOMScoreAdjust=. What a host can miss least has the lowest. */
#define ASH_OOM_AGENT (-1000)
#define ASH_OOM_SDS (-950)
#define ASH_OOM_DAEMON (-900)

/**
 * ash_memory_secure() - what this process has in memory stays there, others are killed first when
 * there is none left, and what the kernel allocates for it never waits for I/O.
 * @oom_score: -1000 (never killed) to 1000; a lower one that it has already stays.
 *
 * To be called at the beginning, before there are threads: they inherit it. It needs
 * CAP_SYS_RESOURCE, and gives that up afterwards unless it is root. Who is not allowed to goes on
 * without, with one line in the log.
 */
void ash_memory_secure(int oom_score);

/* Bytes of physical memory, or the lowest cgroup v2 limit on this process if that is less. */
uint64_t ash_memory_limit(void);

#endif
