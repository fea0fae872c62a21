// SPDX-License-Identifier: MIT
#include "sdc/vhost/blk.h"

#include <linux/virtio_config.h>
#include <string.h>
#include <sys/param.h>

#include "proto/wire/wire.h"

#define BLOCK_SECTORS (ASH_BLOCK_BYTES / ASH_SECTOR_BYTES)
#define RANGE_SECTORS_MAX ((1u << 30) / ASH_SECTOR_BYTES) /* of a discard or write-zeroes */

uint64_t vhost_blk_features(const struct sdc_export *exp)
{
	return VHOST_BIT(VIRTIO_F_VERSION_1) | VHOST_BIT(VIRTIO_F_ANY_LAYOUT) |
	       VHOST_BIT(VIRTIO_RING_F_INDIRECT_DESC) | VHOST_BIT(VIRTIO_RING_F_EVENT_IDX) |
	       VHOST_BIT(VIRTIO_BLK_F_SEG_MAX) | VHOST_BIT(VIRTIO_BLK_F_BLK_SIZE) |
	       VHOST_BIT(VIRTIO_BLK_F_TOPOLOGY) | VHOST_BIT(VIRTIO_BLK_F_FLUSH) |
	       VHOST_BIT(VIRTIO_BLK_F_MQ) | VHOST_BIT(VIRTIO_BLK_F_DISCARD) |
	       VHOST_BIT(VIRTIO_BLK_F_WRITE_ZEROES) |
	       (exp->read_only ? VHOST_BIT(VIRTIO_BLK_F_RO) : 0);
}

void vhost_blk_config(const struct sdc_export *exp, struct virtio_blk_config *ret_config)
{
	*ret_config = (struct virtio_blk_config){
		.capacity = htole64(exp->size_bytes / ASH_SECTOR_BYTES),
		.seg_max = htole32(VHOST_SEGMENTS_MAX),
		.blk_size = htole32(ASH_SECTOR_BYTES),
		.physical_block_exp = __builtin_ctz(BLOCK_SECTORS),
		.min_io_size = htole16(BLOCK_SECTORS),
		.wce = 1,
		.num_queues = htole16(VHOST_QUEUES_MAX),
		.max_discard_sectors = htole32(RANGE_SECTORS_MAX),
		.max_discard_seg = htole32(1),
		.discard_sector_alignment = htole32(BLOCK_SECTORS),
		.max_write_zeroes_sectors = htole32(RANGE_SECTORS_MAX),
		.max_write_zeroes_seg = htole32(1),
		.write_zeroes_may_unmap = 1,
	};
}

/* A driver may split a request into buffers anywhere, even inside the header. */
struct span {
	struct iovec *iov;
	unsigned count;
};

static uint64_t span_bytes(struct span s)
{
	uint64_t bytes = 0;

	for (unsigned i = 0; i < s.count; i++)
		bytes += s.iov[i].iov_len;
	return bytes;
}

/* Copies the first @bytes out of guest memory and drops them. Return: false if there are fewer. */
static inline bool span_pull(struct span *s, void *to, size_t bytes)
{
	while (bytes && s->count) {
		size_t part = MIN(bytes, s->iov->iov_len);

		to = mempcpy(to, s->iov->iov_base, part);
		bytes -= part;
		s->iov->iov_base = (uint8_t *)s->iov->iov_base + part;
		s->iov->iov_len -= part;
		if (!s->iov->iov_len) {
			s->iov++;
			s->count--;
		}
	}
	__asm__ volatile("" ::: "memory"); /* the compiler must not read the guest's copy again */
	return !bytes;
}

const char *vhost_blk_frame(struct vhost_blk_command *cmd)
{
	struct vhost_chain *chain = &cmd->chain;
	struct iovec *last;

	if (chain->count == chain->readable)
		return "a request has no room for its status";
	last = &chain->iov[chain->count - 1];
	cmd->status = (uint8_t *)last->iov_base + --last->iov_len;
	chain->count -= !last->iov_len;
	cmd->result = &chain->iov[chain->readable];
	cmd->result_count = 0;
	cmd->result_bytes = 0;
	return NULL;
}

static int get_id(struct vhost_blk_command *cmd, const char *serial, struct span out)
{
	for (; cmd->result_count < out.count && cmd->result_bytes < VIRTIO_BLK_ID_BYTES;
	     cmd->result_count++) {
		struct iovec *iov = &out.iov[cmd->result_count];

		iov->iov_len = MIN(iov->iov_len, VIRTIO_BLK_ID_BYTES - cmd->result_bytes);
		memcpy(iov->iov_base, serial + cmd->result_bytes, iov->iov_len);
		cmd->result_bytes += (uint32_t)iov->iov_len;
	}
	return VIRTIO_BLK_S_OK;
}

static int set_range(struct sdc_io *io, const struct sdc_export *exp, uint64_t sector,
		     uint64_t bytes)
{
	io->offset = sector * ASH_SECTOR_BYTES;
	io->bytes = bytes;
	if (sector > UINT64_MAX / ASH_SECTOR_BYTES || bytes >= UINT32_MAX ||
	    sdc_export_check(exp, io->kind, io->offset, bytes))
		return VIRTIO_BLK_S_IOERR;
	return VHOST_BLK_SUBMIT;
}

static int decode_transfer(struct sdc_io *io, const struct sdc_export *exp, uint64_t sector,
			   struct span data)
{
	io->iov = data.iov;
	io->iovcnt = data.count;
	return set_range(io, exp, sector, span_bytes(data));
}

static int decode_range(struct sdc_io *io, const struct sdc_export *exp, struct span in)
{
	uint32_t known = io->kind == SDC_DISCARD ? 0 : VIRTIO_BLK_WRITE_ZEROES_FLAG_UNMAP;
	struct virtio_blk_discard_write_zeroes range;

	if (!span_pull(&in, &range, sizeof(range)))
		return VIRTIO_BLK_S_IOERR;
	if (in.count || le32toh(range.flags) & ~known)
		return VIRTIO_BLK_S_UNSUPP;
	if (le32toh(range.num_sectors) > RANGE_SECTORS_MAX)
		return VIRTIO_BLK_S_IOERR;
	io->no_unmap = io->kind == SDC_WRITE_ZEROES && !range.flags;
	return set_range(io, exp, le64toh(range.sector),
			 (uint64_t)le32toh(range.num_sectors) * ASH_SECTOR_BYTES);
}

int vhost_blk_decode(struct vhost_blk_command *cmd, const struct sdc_export *exp,
		     const char serial[VIRTIO_BLK_ID_BYTES], struct sdc_io *io)
{
	struct vhost_chain *chain = &cmd->chain;
	struct span in = {chain->iov, chain->readable};
	struct span out = {chain->iov + chain->readable, chain->count - chain->readable};
	struct virtio_blk_outhdr header;
	int status;

	if (chain->too_long || !span_pull(&in, &header, sizeof(header)))
		return VIRTIO_BLK_S_IOERR;
	io->no_unmap = false;
	io->iovcnt = 0;
	switch (le32toh(header.type)) {
	case VIRTIO_BLK_T_IN:
		io->kind = SDC_READ;
		status = decode_transfer(io, exp, le64toh(header.sector), out);
		if (status == VHOST_BLK_SUBMIT) {
			cmd->result_count = out.count;
			cmd->result_bytes = (uint32_t)io->bytes;
		}
		return status;
	case VIRTIO_BLK_T_OUT:
		io->kind = SDC_WRITE;
		return decode_transfer(io, exp, le64toh(header.sector), in);
	case VIRTIO_BLK_T_FLUSH:
		io->kind = SDC_FLUSH;
		return VHOST_BLK_SUBMIT;
	case VIRTIO_BLK_T_DISCARD:
		io->kind = SDC_DISCARD;
		return decode_range(io, exp, in);
	case VIRTIO_BLK_T_WRITE_ZEROES:
		io->kind = SDC_WRITE_ZEROES;
		return decode_range(io, exp, in);
	case VIRTIO_BLK_T_GET_ID:
		return get_id(cmd, serial, out);
	default:
		return VIRTIO_BLK_S_UNSUPP;
	}
}

uint32_t vhost_blk_finish(struct vhost_blk_command *cmd, struct vhost_memory *mem, uint8_t status)
{
	*cmd->status = status;
	if (mem->logging) {
		/* A failed read may have filled part of its buffers too. */
		for (unsigned i = 0; i < cmd->result_count; i++)
			vhost_memory_log(mem, cmd->result[i].iov_base, cmd->result[i].iov_len);
		vhost_memory_log(mem, cmd->status, 1);
	}
	return status == VIRTIO_BLK_S_OK ? cmd->result_bytes + 1 : 1;
}
