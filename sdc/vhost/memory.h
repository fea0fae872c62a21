/* SPDX-License-Identifier: MIT */
/* A guest's memory as mapped into this process, and the dirty log of a live migration. */
#ifndef ASHLAR_SDC_VHOST_MEMORY_H
#define ASHLAR_SDC_VHOST_MEMORY_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "sdc/vhost/protocol.h"

#define VHOST_REGIONS_MAX 256u

/* Part of a file that the hypervisor shares. Zeroed: nothing is mapped. */
struct vhost_mapping {
	uint8_t *data;
	uint64_t size;
	void *base; /* of the whole pages around it */
	size_t base_size;
};

/* Replaces what @map held. @fd stays the caller's. Return: 0 or -errno, with @map unchanged. */
int vhost_map(struct vhost_mapping *map, int fd, uint64_t offset, uint64_t size);
void vhost_unmap(struct vhost_mapping *map);

struct vhost_region {
	uint64_t guest_address, user_address;
	struct vhost_mapping map;
};

/* Zeroed: empty. */
struct vhost_memory {
	struct vhost_region *region;
	unsigned count;
	struct vhost_region recent; /* a copy of the one last used, or zeroed */
	struct vhost_mapping log;   /* one bit per guest page */
	bool logging;
	bool log_overflow; /* a dirty page lay beyond the log */
};

/* Return: 0; -ENOSPC too many; -EEXIST overlaps another; or the error of vhost_map(). */
int vhost_memory_add(struct vhost_memory *mem, const struct vhost_region_desc *desc, int fd);
/* No I/O may refer to a region that is removed. Return: 0 or -ENOENT. */
int vhost_memory_remove(struct vhost_memory *mem, const struct vhost_region_desc *desc);
/* Removes all regions, and keeps the log. */
void vhost_memory_clear(struct vhost_memory *mem);

/* Makes the region that holds @address the recent one. Return: false if there is none. */
bool vhost_memory_find(struct vhost_memory *mem, uint64_t address);

/* Translates a guest-physical address, and sets how much follows in its region. NULL: not RAM. */
static inline uint8_t *vhost_memory_guest(struct vhost_memory *mem, uint64_t address,
					  uint64_t *ret_bytes)
{
	const struct vhost_region *r = &mem->recent;

	if (address - r->guest_address >= r->map.size && !vhost_memory_find(mem, address))
		return NULL;
	*ret_bytes = r->map.size - (address - r->guest_address);
	return r->map.data + (address - r->guest_address);
}

/* Translates a range of the hypervisor's address space. NULL unless one region holds all of it. */
void *vhost_memory_user(const struct vhost_memory *mem, uint64_t address, uint64_t bytes);

void vhost_memory_log(struct vhost_memory *mem, const void *at, size_t bytes);

/* Call after the last store to guest memory: the hypervisor may copy the page at once. */
static inline void vhost_memory_dirty(struct vhost_memory *mem, const void *at, size_t bytes)
{
	if (mem->logging)
		vhost_memory_log(mem, at, bytes);
}

#endif
