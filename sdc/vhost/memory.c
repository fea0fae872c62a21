// SPDX-License-Identifier: MIT
#include "sdc/vhost/memory.h"

#include <errno.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <sys/param.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/base/clean.h"

#define FILE_BYTES_MAX (1ull << 56)

int vhost_map(struct vhost_mapping *map, int fd, uint64_t offset, uint64_t size)
{
	uint64_t page, skip, length;
	struct stat st;
	void *base;

	if (fstat(fd, &st))
		return -errno;
	/* Touching a page beyond the end of a file raises SIGBUS. */
	if (!size || size > FILE_BYTES_MAX || offset > FILE_BYTES_MAX ||
	    (S_ISREG(st.st_mode) && offset + size > (uint64_t)st.st_size))
		return -EINVAL;
	page = MAX((uint64_t)st.st_blksize, (uint64_t)getpagesize()); /* huge on hugetlbfs */
	skip = offset % page;
	length = roundup(skip + size, page);
	base = mmap(NULL, length, PROT_READ | PROT_WRITE, MAP_SHARED | MAP_NORESERVE, fd,
		    (off_t)(offset - skip));
	if (base == MAP_FAILED)
		return -errno;
	/* This process locks its future mappings, but a guest must stay swappable, and its data
	 * does not belong in our core dumps. */
	munlock(base, length);
	madvise(base, length, MADV_DONTDUMP);
	vhost_unmap(map);
	*map = (struct vhost_mapping){(uint8_t *)base + skip, size, base, length};
	return 0;
}

void vhost_unmap(struct vhost_mapping *map)
{
	if (map->base)
		munmap(map->base, map->base_size);
	*map = (struct vhost_mapping){0};
}

int vhost_memory_add(struct vhost_memory *mem, const struct vhost_region_desc *desc, int fd)
{
	struct vhost_region added = {desc->guest_address, desc->user_address, {0}};
	int err;

	if (mem->count == VHOST_REGIONS_MAX)
		return -ENOSPC;
	if (desc->size > UINT64_MAX - MAX(desc->guest_address, desc->user_address))
		return -EINVAL;
	for (unsigned i = 0; i < mem->count; i++) {
		const struct vhost_region *r = &mem->region[i];

		if (desc->guest_address < r->guest_address + r->map.size &&
		    r->guest_address < desc->guest_address + desc->size)
			return -EEXIST;
	}
	err = vhost_map(&added.map, fd, desc->file_offset, desc->size);
	if (err)
		return err;
	mem->region = ash_xrealloc(mem->region, (mem->count + 1) * sizeof(*mem->region));
	mem->region[mem->count++] = added;
	return 0;
}

int vhost_memory_remove(struct vhost_memory *mem, const struct vhost_region_desc *desc)
{
	for (unsigned i = 0; i < mem->count; i++) {
		struct vhost_region *r = &mem->region[i];

		if (r->guest_address != desc->guest_address || r->map.size != desc->size)
			continue;
		vhost_unmap(&r->map);
		*r = mem->region[--mem->count];
		mem->recent = (struct vhost_region){0};
		return 0;
	}
	return -ENOENT;
}

void vhost_memory_clear(struct vhost_memory *mem)
{
	while (mem->count)
		vhost_unmap(&mem->region[--mem->count].map);
	free(mem->region);
	mem->region = NULL;
	mem->recent = (struct vhost_region){0};
}

bool vhost_memory_find(struct vhost_memory *mem, uint64_t address)
{
	for (unsigned i = 0; i < mem->count; i++) {
		if (address - mem->region[i].guest_address < mem->region[i].map.size) {
			mem->recent = mem->region[i];
			return true;
		}
	}
	return false;
}

void *vhost_memory_user(const struct vhost_memory *mem, uint64_t address, uint64_t bytes)
{
	for (unsigned i = 0; i < mem->count; i++) {
		const struct vhost_region *r = &mem->region[i];
		uint64_t at = address - r->user_address;

		if (at < r->map.size && bytes <= r->map.size - at)
			return r->map.data + at;
	}
	return NULL;
}

static void log_pages(struct vhost_memory *mem, uint64_t address, uint64_t bytes)
{
	uint64_t last = (address + bytes - 1) / VHOST_LOG_PAGE_BYTES;

	if (last / 8 >= mem->log.size) {
		mem->log_overflow = true;
		return;
	}
	for (uint64_t page = address / VHOST_LOG_PAGE_BYTES; page <= last; page++)
		__atomic_fetch_or(&mem->log.data[page / 8], 1u << page % 8, __ATOMIC_RELEASE);
}

/* A merged range may span regions whose mappings happen to be adjacent. */
void vhost_memory_log(struct vhost_memory *mem, const void *at, size_t bytes)
{
	for (unsigned i = 0; i < mem->count; i++) {
		const struct vhost_region *r = &mem->region[i];
		uintptr_t start = (uintptr_t)r->map.data;
		uintptr_t from = MAX((uintptr_t)at, start);
		uintptr_t to = MIN((uintptr_t)at + bytes, start + r->map.size);

		if (from < to)
			log_pages(mem, r->guest_address + (from - start), to - from);
	}
}
