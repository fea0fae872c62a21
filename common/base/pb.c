// SPDX-License-Identifier: MIT
#include "common/base/pb.h"

#include <protobuf-c/protobuf-c.h>

#include "common/base/clean.h"

static void *repack(const ProtobufCMessage *m, ProtobufCAllocator *memory)
{
	uint8_t *packed = memory->alloc(NULL, protobuf_c_message_get_packed_size(m) + 1);
	void *copy = NULL;

	if (packed)
		copy = protobuf_c_message_unpack(m->descriptor, memory,
						 protobuf_c_message_pack(m, packed), packed);
	free(packed);
	return copy;
}

static void *alloc_or_null(void *arg, size_t bytes)
{
	return malloc(bytes);
}

static void *alloc_or_exit(void *arg, size_t bytes)
{
	return ash_xrealloc(NULL, bytes);
}

static void release(void *arg, void *p)
{
	free(p);
}

void *ash_pb_try_clone(const void *message)
{
	return repack(message, &(ProtobufCAllocator){.alloc = alloc_or_null, .free = release});
}

void *ash_pb_clone(const void *message)
{
	void *copy;

	if (!message)
		return NULL;
	copy = repack(message, &(ProtobufCAllocator){.alloc = alloc_or_exit, .free = release});
	if (!copy)
		abort();
	return copy;
}

void ash_pb_free(void *message)
{
	protobuf_c_message_free_unpacked(message, NULL);
}
