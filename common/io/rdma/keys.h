/* SPDX-License-Identifier: MIT */
/* The outstanding keys of one connection, by request tag. Allocates only in key_table_init(). */
#ifndef ASHLAR_COMMON_IO_RDMA_KEYS_H
#define ASHLAR_COMMON_IO_RDMA_KEYS_H

#include <stdbool.h>
#include <stdint.h>

struct remote_key {
	uint64_t tag, address;
	uint32_t key, bytes;
	uint8_t op; /* of the request */
};

struct key_table {
	struct key_entry *entries, *unused, **buckets;
	uint32_t capacity;
};

/* Return: 0; -ENOMEM, after which key_table_done() is still needed. */
int key_table_init(struct key_table *table, uint32_t capacity);
void key_table_done(struct key_table *table);
/* Return: 0; -ENOSPC the table is full; -EEXIST the tag is in use. */
int key_table_add(struct key_table *table, const struct remote_key *key);
/* Removes the key of the request with this tag and operation, if there is one. */
bool key_table_take(struct key_table *table, uint64_t tag, uint8_t op, struct remote_key *ret_key);

#endif
