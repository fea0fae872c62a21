// SPDX-License-Identifier: MIT
/*
 * An engine for fio that plays hypervisor and guest for a vhost-user-blk server:
 *
 *     fio --name=j --ioengine=external:build/fio/vhost.so --socket=/run/v1.sock --iodepth=32
 *
 * Like Linux's driver it uses indirect descriptors and event indexes, and sleeps until an
 * interrupt. Like QEMU it has the server keep a journal. It omits the cost of virtualization.
 */
#include <errno.h>
#include <linux/virtio_blk.h>
#include <linux/virtio_config.h>
#include <linux/virtio_ring.h>
#include <poll.h>
#include <sys/eventfd.h>
#include <sys/mman.h>
#include <sys/socket.h>
#include <sys/un.h>

#include <fio.h>
#include <optgroup.h>

#include "sdc/vhost/protocol.h"

#define RING 256u
#define SEGMENTS 126u
#define PAGE 4096u

struct options {
	void *td; /* fio takes no option at offset 0 */
	char *socket;
	unsigned int scatter;
};

static struct fio_option options[] = {
	{.name = "socket",
	 .lname = "vhost-user socket",
	 .type = FIO_OPT_STR_STORE,
	 .off1 = offsetof(struct options, socket),
	 .help = "Path of the server's socket; one job per socket",
	 .category = FIO_OPT_C_ENGINE},
	{.name = "scatter",
	 .lname = "vhost-user scatter",
	 .type = FIO_OPT_BOOL,
	 .off1 = offsetof(struct options, scatter),
	 .help = "Pass buffers as non-adjacent pages, like a guest's page cache",
	 .category = FIO_OPT_C_ENGINE},
	{.name = NULL},
};

/* One per io_u; its index is the head descriptor. */
struct slot {
	struct vring_desc table[SEGMENTS + 2];
	struct virtio_blk_outhdr header;
	struct virtio_blk_discard_write_zeroes range;
	uint8_t status;
};

/* Guest memory is this, then fio's buffers. Guest addresses equal ours. */
struct shared {
	_Alignas(PAGE) uint8_t rings[3 * PAGE];
	struct slot slot[RING];
};

struct job {
	int socket, kick, call;
	struct shared *shared;
	size_t shared_bytes;
	struct vring ring;
	uint16_t offered, published, seen;
	struct io_u *io_u[RING], *event[RING];
};

/* Sends one message and reads its reply into @payload. @fd is sent unless -1, and received. */
static int call(const struct job *j, uint32_t request, union vhost_payload *payload, uint32_t bytes,
		int *fd)
{
	struct vhost_header header = {request, VHOST_VERSION | VHOST_FLAG_NEED_REPLY, bytes};
	struct iovec iov[] = {{&header, sizeof(header)}, {payload, bytes}};
	union {
		struct cmsghdr header;
		char bytes[CMSG_SPACE(sizeof(int))];
	} control = {{CMSG_LEN(sizeof(int)), SOL_SOCKET, SCM_RIGHTS}};
	struct msghdr m = {.msg_iov = iov, .msg_iovlen = 2, .msg_control = &control};

	memcpy(CMSG_DATA(&control.header), fd, sizeof(int));
	m.msg_controllen = *fd < 0 ? 0 : sizeof(control);
	if (sendmsg(j->socket, &m, MSG_NOSIGNAL) < 0)
		return -1;
	iov[1].iov_len = sizeof(*payload);
	m.msg_controllen = sizeof(control);
	if (recvmsg(j->socket, &m, MSG_CMSG_CLOEXEC) < (ssize_t)sizeof(header))
		return -1;
	if (m.msg_controllen)
		memcpy(fd, CMSG_DATA(&control.header), sizeof(int));
	return 0;
}

#define SEND(j, request, fd, member, ...)                                                          \
	call(j, request, &(union vhost_payload){.member = __VA_ARGS__},                            \
	     sizeof(((union vhost_payload *)NULL)->member), &(int){fd})

static int handshake(struct job *j, const char *path, uint64_t *ret_bytes)
{
	struct sockaddr_un address = {.sun_family = AF_UNIX};
	union vhost_payload config = {.config.size = sizeof(*ret_bytes)};
	const uint64_t protocol = VHOST_BIT(VHOST_PF_REPLY_ACK) | VHOST_BIT(VHOST_PF_CONFIG) |
				  VHOST_BIT(VHOST_PF_INFLIGHT_SHMFD) |
				  VHOST_BIT(VHOST_PF_CONFIGURE_MEM_SLOTS);
	const uint64_t features = VHOST_BIT(VIRTIO_F_VERSION_1) | VHOST_BIT(VIRTIO_BLK_F_FLUSH) |
				  VHOST_BIT(VIRTIO_RING_F_INDIRECT_DESC) |
				  VHOST_BIT(VIRTIO_RING_F_EVENT_IDX) |
				  VHOST_BIT(VHOST_F_PROTOCOL_FEATURES);

	snprintf(address.sun_path, sizeof(address.sun_path), "%s", path);
	j->socket = socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0);
	if (j->socket < 0 || connect(j->socket, (struct sockaddr *)&address, sizeof(address)) ||
	    SEND(j, VHOST_SET_PROTOCOL_FEATURES, -1, u64, protocol) ||
	    SEND(j, VHOST_SET_FEATURES, -1, u64, features) ||
	    call(j, VHOST_GET_CONFIG, &config, 12 + sizeof(*ret_bytes), &(int){-1}))
		return -1;
	memcpy(ret_bytes, config.config.data, sizeof(*ret_bytes));
	*ret_bytes *= 512;
	return 0;
}

static int engine_setup(struct thread_data *td)
{
	const struct options *o = td->eo;
	struct job *j = calloc(1, sizeof(*j));

	td->io_ops_data = j;
	td->o.use_thread = 1;
	if (!j || !o->socket || td->o.iodepth > RING) {
		log_err("fio: vhost: give socket=PATH and an iodepth of at most %u\n", RING);
		return 1;
	}
	j->kick = eventfd(0, EFD_CLOEXEC);
	j->call = eventfd(0, EFD_CLOEXEC);
	if (!td->files_index) {
		add_file(td, o->socket, 0, 0);
		td->o.nr_files = td->o.nr_files ?: 1;
		td->o.open_files++;
	}
	if (handshake(j, o->socket, &td->files[0]->real_file_size)) {
		log_err("fio: vhost: no server accepts us on %s\n", o->socket);
		return 1;
	}
	return 0;
}

static int start_queue(struct job *j, int memory)
{
	union vhost_payload journal = {.inflight = {.queues = 1, .queue_size = RING}};
	const uintptr_t base = (uintptr_t)j->shared;
	int fd = -1, err;

	vring_init(&j->ring, RING, j->shared->rings, PAGE);
	err = call(j, VHOST_GET_INFLIGHT_FD, &journal, sizeof(journal.inflight), &fd) ||
	      call(j, VHOST_SET_INFLIGHT_FD, &journal, sizeof(journal.inflight), &fd) ||
	      SEND(j, VHOST_ADD_MEM_REG, memory, slot, {0, {base, j->shared_bytes, base, 0}}) ||
	      SEND(j, VHOST_SET_VRING_NUM, -1, state, {0, RING}) ||
	      SEND(j, VHOST_SET_VRING_ADDR, -1, address,
		   {0, 0, base, (uintptr_t)j->ring.used, (uintptr_t)j->ring.avail, 0}) ||
	      SEND(j, VHOST_SET_VRING_KICK, j->kick, u64, 0) ||
	      SEND(j, VHOST_SET_VRING_CALL, j->call, u64, 0) ||
	      SEND(j, VHOST_SET_VRING_ENABLE, -1, state, {0, 1});
	if (fd >= 0)
		close(fd);
	return err;
}

static int engine_iomem_alloc(struct thread_data *td, size_t bytes)
{
	struct job *j = td->io_ops_data;
	int memory = memfd_create("guest", MFD_CLOEXEC), err;

	if (memory < 0)
		return 1;
	j->shared_bytes = sizeof(*j->shared) + bytes;
	j->shared = mmap(NULL, j->shared_bytes, PROT_READ | PROT_WRITE, MAP_SHARED, memory, 0);
	err = j->shared == MAP_FAILED || ftruncate(memory, (off_t)j->shared_bytes) ||
	      start_queue(j, memory);
	close(memory);
	td->orig_buffer = (char *)(j->shared + 1);
	return err;
}

static void engine_iomem_free(struct thread_data *td)
{
	munmap(td->orig_buffer - sizeof(struct shared),
	       sizeof(struct shared) + td->orig_buffer_size);
}

static void engine_cleanup(struct thread_data *td)
{
	struct job *j = td->io_ops_data;

	if (!j)
		return;
	close(j->socket);
	close(j->kick);
	close(j->call);
	free(j);
	td->io_ops_data = NULL;
}

/* ---------------------------------------------------------------- I/O */

static unsigned append(struct slot *slot, unsigned at, const void *data, uint32_t bytes,
		       uint16_t flags)
{
	slot->table[at] = (struct vring_desc){(uintptr_t)data, bytes, flags, at + 1};
	return at + 1;
}

/* Scattered pieces go in reverse order, so fio's verification does not apply to them. */
static unsigned append_data(struct slot *slot, unsigned at, const struct io_u *io_u, bool scatter)
{
	uint16_t flags = VRING_DESC_F_NEXT | (io_u->ddir == DDIR_READ ? VRING_DESC_F_WRITE : 0);
	uint32_t left = (uint32_t)io_u->xfer_buflen, piece = scatter ? PAGE : left;

	while (left / piece >= SEGMENTS)
		piece *= 2;
	while (left) {
		piece = piece < left ? piece : left;
		left -= piece;
		at = append(slot, at, (const char *)io_u->xfer_buf + left, piece, flags);
	}
	return at;
}

static enum fio_q_status engine_queue(struct thread_data *td, struct io_u *io_u)
{
	struct job *j = td->io_ops_data;
	struct slot *slot = &j->shared->slot[io_u->index];
	unsigned n = append(slot, 0, &slot->header, sizeof(slot->header), VRING_DESC_F_NEXT);

	fio_ro_check(td, io_u);
	slot->header = (struct virtio_blk_outhdr){VIRTIO_BLK_T_FLUSH, 0, 0};
	if (io_u->ddir == DDIR_TRIM) {
		slot->header.type = VIRTIO_BLK_T_DISCARD;
		slot->range.sector = io_u->offset / 512;
		slot->range.num_sectors = (uint32_t)(io_u->xfer_buflen / 512);
		n = append(slot, n, &slot->range, sizeof(slot->range), VRING_DESC_F_NEXT);
	} else if (ddir_rw(io_u->ddir)) {
		slot->header.type = io_u->ddir == DDIR_READ ? VIRTIO_BLK_T_IN : VIRTIO_BLK_T_OUT;
		slot->header.sector = io_u->offset / 512;
		n = append_data(slot, n, io_u, ((struct options *)td->eo)->scatter);
	}
	n = append(slot, n, &slot->status, 1, VRING_DESC_F_WRITE);
	j->ring.desc[io_u->index] = (struct vring_desc){
		(uintptr_t)slot->table, n * sizeof(slot->table[0]), VRING_DESC_F_INDIRECT, 0};
	j->ring.avail->ring[j->offered++ % RING] = (uint16_t)io_u->index;
	j->io_u[io_u->index] = io_u;
	return FIO_Q_QUEUED;
}

static int engine_commit(struct thread_data *td)
{
	struct job *j = td->io_ops_data;
	const __virtio16 *event = (void *)&j->ring.used->ring[RING];
	uint16_t old = j->published;

	j->published = j->offered;
	__atomic_store_n(&j->ring.avail->idx, j->offered, __ATOMIC_SEQ_CST);
	if (vring_need_event(__atomic_load_n(event, __ATOMIC_SEQ_CST), j->offered, old))
		eventfd_write(j->kick, 1);
	return 0;
}

static bool has_completions(const struct job *j)
{
	return __atomic_load_n(&j->ring.used->idx, __ATOMIC_SEQ_CST) != j->seen;
}

/* Return: false if the server is gone. */
static bool await_completion(struct job *j)
{
	struct pollfd fds[] = {{j->call, POLLIN, 0}, {j->socket, POLLIN, 0}};
	eventfd_t count;

	__atomic_store_n(&vring_used_event(&j->ring), j->seen, __ATOMIC_SEQ_CST);
	while (!has_completions(j) && !fds[1].revents)
		if (poll(fds, 2, -1) > 0 && fds[0].revents)
			eventfd_read(j->call, &count);
	return has_completions(j);
}

static int engine_getevents(struct thread_data *td, unsigned int min, unsigned int max,
			    const struct timespec *timeout)
{
	struct job *j = td->io_ops_data;
	unsigned n = 0;

	while (n < max && (n < min || has_completions(j))) {
		uint32_t head;

		if (!has_completions(j) && !await_completion(j))
			return -ECONNRESET;
		head = j->ring.used->ring[j->seen++ % RING].id % RING;
		j->io_u[head]->error = j->shared->slot[head].status ? EIO : 0;
		j->event[n++] = j->io_u[head];
	}
	return (int)n;
}

static struct io_u *engine_event(struct thread_data *td, int event)
{
	return ((struct job *)td->io_ops_data)->event[event];
}

static int engine_file(struct thread_data *td, struct fio_file *f)
{
	return 0;
}

struct ioengine_ops ioengine = {
	.name = "vhost",
	.version = FIO_IOOPS_VERSION,
	.flags = FIO_DISKLESSIO | FIO_NOEXTEND | FIO_NO_OFFLOAD,
	.setup = engine_setup,
	.cleanup = engine_cleanup,
	.iomem_alloc = engine_iomem_alloc,
	.iomem_free = engine_iomem_free,
	.queue = engine_queue,
	.commit = engine_commit,
	.getevents = engine_getevents,
	.event = engine_event,
	.open_file = engine_file,
	.close_file = engine_file,
	.invalidate = engine_file,
	.options = options,
	.option_struct_size = sizeof(struct options),
};
