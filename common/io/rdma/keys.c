// SPDX-License-Identifier: MIT
#include "common/io/rdma/keys.h"

#include <errno.h>
#include <stdlib.h>

#include "common/shared/chunk_pg.h"

struct key_entry {
	struct remote_key key;
	struct key_entry *next;
};

int key_table_init(struct key_table *table, uint32_t capacity)
{
	*table = (struct key_table){0};
	if (!capacity)
		return 0;
	table->entries = calloc(capacity, sizeof(struct key_entry));
	table->buckets = calloc(capacity, sizeof(struct key_entry *));
	if (!table->entries || !table->buckets)
		return -ENOMEM;
	for (uint32_t i = 0; i + 1 < capacity; i++)
		table->entries[i].next = &table->entries[i + 1];
	table->unused = table->entries;
	table->capacity = capacity;
	return 0;
}

void key_table_done(struct key_table *table)
{
	free(table->entries);
	free(table->buckets);
}

/* Return: the link to the tag's entry, or the end of its chain. */
static struct key_entry **find(struct key_table *table, uint64_t tag)
{
	struct key_entry **link = &table->buckets[ash_mix64(tag) % table->capacity];

	while (*link && (*link)->key.tag != tag)
		link = &(*link)->next;
	return link;
}

int key_table_add(struct key_table *table, const struct remote_key *key)
{
	struct key_entry *entry = table->unused, **link;

	if (!entry)
		return -ENOSPC;
	link = find(table, key->tag);
	if (*link)
		return -EEXIST;
	table->unused = entry->next;
	*entry = (struct key_entry){.key = *key};
	*link = entry;
	return 0;
}

bool key_table_take(struct key_table *table, uint64_t tag, uint8_t op, struct remote_key *ret_key)
{
	struct key_entry *entry, **link;

	if (!table->capacity)
		return false;
	link = find(table, tag);
	entry = *link;
	if (!entry || entry->key.op != op)
		return false;
	*ret_key = entry->key;
	*link = entry->next;
	entry->next = table->unused;
	table->unused = entry;
	return true;
}
