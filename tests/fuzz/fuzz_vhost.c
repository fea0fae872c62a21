// SPDX-License-Identifier: MIT
/*
 * A vhost-user-blk device between a hostile guest and a hypervisor that sends anything. The input
 * is a script. Guest memory is two small regions with a hole between them, so that most small
 * numbers are addresses near an edge.
 */
#include <errno.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/param.h>
#include <unistd.h>

#include "sdc/vhost/device.h"
#include "tests/fuzz/fuzz.h"

#include <linux/virtio_config.h>

#define REGION_BYTES 0x4000u
#define SECOND_AT 0x8000u
#define RAM_BYTES (SECOND_AT + REGION_BYTES)
#define VOLUME_BYTES (1u << 20)
#define QUEUES 2u
#define RING 8u
#define JOURNAL_BYTES (QUEUES * roundup(sizeof(struct vhost_journal), 64))
#define FILE_BYTES (1u << 16)
#define PENDING_MAX 4096u

enum { RAM, JOURNAL, LOG, FILES };

static int file[FILES];
static uint8_t *shared[FILES];

static struct {
	const uint8_t *at, *end;
	struct sdc_export exp;
	struct vhost_poll_set set;
	struct vhost_device dev;
	uint64_t features;
	struct sdc_io *pending[PENDING_MAX];
	unsigned pending_count, kicks_watched;
} w;

static void take(void *to, size_t bytes)
{
	size_t have = MIN(bytes, (size_t)(w.end - w.at));

	memset(to, 0, bytes);
	memcpy(to, w.at, have);
	w.at += have;
}

static uint64_t number(size_t bytes)
{
	uint64_t value = 0;

	take(&value, bytes);
	return value;
}

/* ------------------------------------------------------------ the volume */

static bool is_guest_memory(const struct iovec *iov)
{
	size_t covered = 0;

	for (unsigned i = 0; i < w.dev.mem.count; i++) {
		const struct vhost_mapping *m = &w.dev.mem.region[i].map;
		uintptr_t from = MAX((uintptr_t)iov->iov_base, (uintptr_t)m->data);
		uintptr_t to =
			MIN((uintptr_t)iov->iov_base + iov->iov_len, (uintptr_t)m->data + m->size);

		covered += from < to ? to - from : 0;
	}
	return covered == iov->iov_len;
}

static void submit(void *backend, struct sdc_io *io)
{
	FUZZ_CHECK(!w.exp.withdrawn && w.pending_count < PENDING_MAX);
	FUZZ_CHECK(io->offset <= VOLUME_BYTES && io->bytes <= VOLUME_BYTES - io->offset);
	for (unsigned i = 0; i < w.pending_count; i++)
		FUZZ_CHECK(w.pending[i] != io);
	w.pending[w.pending_count++] = io;
}

/* The memory must still be the guest's when the request ends. */
static void complete(unsigned index, int status)
{
	struct sdc_io *io = w.pending[index];
	uint64_t bytes = 0;

	w.pending[index] = w.pending[--w.pending_count];
	for (unsigned i = 0; i < io->iovcnt; i++) {
		FUZZ_CHECK(is_guest_memory(&io->iov[i]));
		bytes += io->iov[i].iov_len;
		if (io->kind == SDC_READ)
			memset(io->iov[i].iov_base, (int)(io->offset >> 9), io->iov[i].iov_len);
	}
	FUZZ_CHECK(bytes == (io->kind == SDC_READ || io->kind == SDC_WRITE ? io->bytes : 0));
	io->done(io, status);
}

static const struct sdc_export_ops export_ops = {.submit = submit};

/* ------------------------------------------------------------ the hypervisor */

static void *watch_kick(struct vhost_device *dev, struct vhost_queue *q, int fd)
{
	close(fd);
	w.kicks_watched++;
	return q;
}

static void unwatch_kick(struct vhost_device *dev, void *handle)
{
	FUZZ_CHECK(w.kicks_watched--);
}

static void ignore(struct vhost_device *dev)
{
}

static void report(struct vhost_device *dev, int level, const char *event, const char *details)
{
	FUZZ_CHECK(*details);
}

static const struct vhost_device_ops device_ops = {watch_kick, unwatch_kick, ignore, ignore,
						   report};

/* A device that waits must be waiting for something. */
static void complete_one(void)
{
	FUZZ_CHECK(w.pending_count);
	complete(0, 0);
}

static bool deliver(struct vhost_message *msg, unsigned fds, int fd)
{
	enum vhost_outcome outcome;
	const char *why;

	while (msg->fd_count < fds)
		msg->fd[msg->fd_count++] = dup(fd);
	while ((outcome = vhost_device_handle(&w.dev, msg, &why)) == VHOST_WAIT)
		complete_one();
	FUZZ_CHECK((outcome == VHOST_REFUSED) == (why != NULL));
	FUZZ_CHECK(msg->header.size <= sizeof(msg->payload));
	vhost_message_close_fds(msg);
	return outcome != VHOST_REFUSED;
}

static void send_valid(uint32_t request, int fd, union vhost_payload payload)
{
	struct vhost_message msg = {.header = {request, VHOST_VERSION, sizeof(payload)},
				    .payload = payload};

	FUZZ_CHECK(deliver(&msg, fd >= 0, fd));
}

#define SEND(request, fd, ...) send_valid(request, fd, (union vhost_payload){__VA_ARGS__})

static uint64_t ring_at(unsigned queue)
{
	return queue ? RAM_BYTES - 0x200 : 0;
}

static void attach(void)
{
	sdc_export_offer(&w.exp);
	vhost_device_init(&w.dev, &w.exp, &w.set, &device_ops);
	w.dev.wait_for_space = true;
	/* The journal of another volume would end the connection at once. */
	memset(shared[JOURNAL] + sizeof(struct vhost_journal), 0, sizeof(w.exp.identity));
	SEND(VHOST_SET_FEATURES, -1, .u64 = w.features);
	SEND(VHOST_SET_LOG_BASE, file[LOG], .log = {2, 0});
	SEND(VHOST_SET_INFLIGHT_FD, file[JOURNAL], .inflight = {JOURNAL_BYTES, 0, QUEUES, RING});
	for (uint64_t at = 0; at < RAM_BYTES; at += SECOND_AT)
		SEND(VHOST_ADD_MEM_REG, file[RAM], .slot.region = {at, REGION_BYTES, at, at});
	for (uint32_t q = 0; q < QUEUES; q++) {
		uint64_t at = ring_at(q);

		SEND(VHOST_SET_VRING_NUM, -1, .state = {q, RING});
		SEND(VHOST_SET_VRING_ADDR, -1, .address = {q, 0, at, at + 0x100, at + 0x80, 0});
		SEND(VHOST_SET_VRING_KICK, file[LOG], .u64 = q);
	}
}

static void detach(void)
{
	vhost_device_detach(&w.dev);
	while (!vhost_device_drain(&w.dev, VHOST_DRAIN_EXIT))
		complete_one();
	vhost_device_done(&w.dev);
	FUZZ_CHECK(!w.pending_count && !w.kicks_watched && !sdc_export_in_use(&w.exp));
	FUZZ_CHECK(ash_list_empty(&w.set.polled) && ash_list_empty(&w.set.completed));
}

/* Return: false if the device hung up. */
static bool send_anything(void)
{
	struct vhost_message msg = {0};
	unsigned fds = number(1) % 3;

	msg.header.request = number(1) % (VHOST_REQUESTS + 1);
	msg.header.flags = VHOST_VERSION ^ number(1) % 16;
	msg.header.size = number(1) % 80;
	take(&msg.payload, msg.header.size);
	return deliver(&msg, fds, file[number(1) % FILES]);
}

/* ------------------------------------------------------------ the guest */

static void scribble(uint8_t *memory)
{
	size_t at = number(2), bytes = number(1) % 32;

	take(memory + at, MIN(bytes, FILE_BYTES - at));
}

/* A well-formed header, then descriptors that may or may not be. */
static void offer_request(void)
{
	uint8_t *ring = shared[RAM] + ring_at(number(1) % QUEUES);
	struct vring_avail *avail = (void *)(ring + 0x80);
	struct vring_desc *table = (void *)ring;
	uint16_t head = number(1) % RING, at = head;
	struct virtio_blk_outhdr *header = (void *)(shared[RAM] + 0x400 + 64 * head);

	header->type = number(1) % 16;
	header->sector = number(2);
	table[at] = (struct vring_desc){0x400 + 64 * head, sizeof(*header), 0, 0};
	for (unsigned more = number(1) % 4; more; more--) {
		table[at].flags |= VRING_DESC_F_NEXT;
		at = table[at].next = (at + 1) % RING;
		table[at].addr = number(2);
		table[at].len = (uint32_t)number(2);
		table[at].flags = number(1) % 8;
	}
	avail->ring[avail->idx++ % RING] = head;
}

static void turn(void)
{
	for (unsigned i = 0; i < w.dev.queue_end; i++)
		if (w.dev.queue[i] && w.dev.queue[i]->kick)
			vhost_queue_kick(w.dev.queue[i]);
	vhost_poll_set_poll(&w.set);
	vhost_poll_set_publish(&w.set);
	vhost_poll_set_arm(&w.set);
	FUZZ_CHECK(!vhost_poll_set_has_work(&w.set) || !ash_list_empty(&w.set.polled));
}

static void step(void)
{
	static const int results[] = {0, 0, -EIO, -ENOSPC};
	unsigned choice;

	switch (number(1) % 9) {
	case 0:
		offer_request();
		break;
	case 1:
		turn();
		break;
	case 2:
		choice = (unsigned)number(1);
		if (w.pending_count)
			complete(choice / 4 % w.pending_count, results[choice % 4]);
		break;
	case 3:
		scribble(shared[RAM]);
		break;
	case 4:
		scribble(shared[JOURNAL]);
		break;
	case 5:
		vhost_device_tick(&w.dev);
		break;
	case 6:
		sdc_export_withdraw(&w.exp, "unmapped");
		break;
	case 7:
		if (send_anything())
			break;
		__attribute__((fallthrough));
	default:
		detach();
		attach();
	}
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	unsigned options;

	for (unsigned i = 0; i < FILES; i++) {
		if (!shared[i]) {
			file[i] = memfd_create("fuzz", MFD_CLOEXEC);
			FUZZ_CHECK(file[i] >= 0 && !ftruncate(file[i], FILE_BYTES));
			shared[i] = mmap(NULL, FILE_BYTES, PROT_READ | PROT_WRITE, MAP_SHARED,
					 file[i], 0);
		}
		lseek(file[i], 0, SEEK_SET); /* it may be passed as an eventfd */
		memset(shared[i], 0, FILE_BYTES);
	}
	w.at = data;
	w.end = data + size;
	options = (unsigned)number(1);
	w.features = VHOST_BIT(VIRTIO_F_VERSION_1) |
		     (options & 1 ? VHOST_BIT(VIRTIO_RING_F_EVENT_IDX) : 0) |
		     (options & 2 ? VHOST_BIT(VHOST_F_LOG_ALL) : 0);
	sdc_export_init(&w.exp, options & 4 ? "a-name-of-more-than-20-bytes" : "v", &export_ops,
			NULL);
	sdc_export_update(&w.exp, VOLUME_BYTES, options & 8);
	w.exp.identity.volume = 1;
	w.exp.features = options & 16 ? UINT64_MAX : 0;
	vhost_poll_set_init(&w.set);
	attach();
	while (w.at < w.end)
		step();
	detach();
	return 0;
}
