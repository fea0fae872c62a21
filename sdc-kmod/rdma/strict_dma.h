/* SPDX-License-Identifier: GPL-2.0-only */
/*
 * Test builds only: tests/vm/checks includes this in every file. Soft-RoCE accesses memory
 * directly, which hides DMA mistakes. Here the device gets a separate copy of each mapping, as with
 * bounce buffers: a missing sync or a wrong direction corrupts data, and KASAN reports any access
 * by the device after the unmap.
 */
#ifndef ASHLAR_SDC_KMOD_RDMA_STRICT_DMA_H
#define ASHLAR_SDC_KMOD_RDMA_STRICT_DMA_H

#include <linux/slab.h>
#include <rdma/ib_verbs.h>

#undef pr_fmt

/* Fills the page before the copy, which keeps the original's offset in its page. */
struct strict_mapping {
	void *cpu;
	size_t bytes;
	enum dma_data_direction direction;
};

static inline struct strict_mapping *strict_find(u64 address, size_t bytes,
						 enum dma_data_direction direction)
{
	struct strict_mapping *mapping = (void *)(address & PAGE_MASK) - PAGE_SIZE;

	WARN_ON(mapping->direction != direction || bytes > mapping->bytes);
	return mapping;
}

static inline void strict_for_device(u64 address, size_t bytes, enum dma_data_direction direction)
{
	struct strict_mapping *mapping = strict_find(address, bytes, direction);

	if (direction == DMA_TO_DEVICE)
		memcpy((void *)address, mapping->cpu, bytes);
	else
		memset((void *)address, 0xdb, bytes);
}

static inline void strict_for_cpu(u64 address, size_t bytes, enum dma_data_direction direction)
{
	struct strict_mapping *mapping = strict_find(address, bytes, direction);

	if (direction == DMA_FROM_DEVICE)
		memcpy(mapping->cpu, (void *)address, bytes);
}

static inline u64 strict_map(void *cpu, size_t bytes, enum dma_data_direction direction)
{
	size_t offset = PAGE_SIZE + offset_in_page(cpu);
	struct strict_mapping *mapping = alloc_pages_exact(offset + bytes, GFP_NOIO);

	*mapping = (struct strict_mapping){cpu, bytes, direction};
	strict_for_device((u64)mapping + offset, bytes, direction);
	return (u64)mapping + offset;
}

static inline void strict_unmap(u64 address, size_t bytes, enum dma_data_direction direction)
{
	struct strict_mapping *mapping = strict_find(address, bytes, direction);

	WARN_ON(bytes != mapping->bytes);
	strict_for_cpu(address, bytes, direction);
	free_pages_exact(mapping, address + bytes - (u64)mapping);
}

static inline int strict_map_sg(struct scatterlist *sg, int count,
				enum dma_data_direction direction)
{
	for (int i = 0; i < count; i++, sg = sg_next(sg)) {
		sg_dma_address(sg) = strict_map(sg_virt(sg), sg->length, direction);
		sg_dma_len(sg) = sg->length;
	}
	return count;
}

static inline void strict_unmap_sg(struct scatterlist *sg, int count,
				   enum dma_data_direction direction)
{
	for (int i = 0; i < count; i++, sg = sg_next(sg))
		strict_unmap(sg_dma_address(sg), sg->length, direction);
}

#define ib_dma_map_single(device, ...) strict_map(__VA_ARGS__)
#define ib_dma_unmap_single(device, ...) strict_unmap(__VA_ARGS__)
#define ib_dma_map_sg(device, ...) strict_map_sg(__VA_ARGS__)
#define ib_dma_unmap_sg(device, ...) strict_unmap_sg(__VA_ARGS__)
#define ib_dma_sync_single_for_cpu(device, ...) strict_for_cpu(__VA_ARGS__)
#define ib_dma_sync_single_for_device(device, ...) strict_for_device(__VA_ARGS__)

#endif
