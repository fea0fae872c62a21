// SPDX-License-Identifier: GPL-2.0-only
/*
 * The share of an adapter's memory regions that all links together may hold. mlx4 has a fixed
 * translation table for about twice the host's RAM, and rounds each region up to a power of two.
 * Once the table is full, no user of the adapter can create a queue.
 */
#include "rdma_int.h"

#include <linux/log2.h>
#include <linux/mm.h>
#include <linux/slab.h>

/* A link gets at most this fraction of the rest, so that late links get some keys too. */
#define LINK_SHARE 16

struct asr_budget {
	struct list_head node;
	struct ib_device *device;
	unsigned long keys, entries;
	unsigned int links;
};

static LIST_HEAD(budgets);
static DEFINE_MUTEX(budgets_lock);

static struct asr_budget *budget_of(struct ib_device *device)
{
	struct asr_budget *budget;

	list_for_each_entry(budget, &budgets, node)
		if (budget->device == device)
			return budget;
	budget = kzalloc(sizeof(*budget), ASK_GFP);
	if (budget) {
		budget->device = device;
		list_add(&budget->node, &budgets);
	}
	return budget;
}

static unsigned long entries_per_key(const struct asr_link *link)
{
	return roundup_pow_of_two(max(link->config.key_pages, 1u));
}

static unsigned long keys_left(const struct asr_link *link)
{
	const struct asr_budget *budget = link->budget;
	unsigned long keys = link->config.adapter_keys ?: link->device->attrs.max_mr / 2;
	unsigned long entries = totalram_pages() * (PAGE_SIZE / ASR_KEY_PAGE_BYTES) / 2;

	keys -= min(keys, budget->keys);
	entries -= min(entries, budget->entries);
	return link->config.adapter_keys ? keys : min(keys, entries / entries_per_key(link));
}

int asr_budget_take(struct asr_link *link)
{
	mutex_lock(&budgets_lock);
	link->budget = budget_of(link->device);
	if (link->budget) {
		link->budget_keys = min_t(unsigned long, link->config.keys,
					  DIV_ROUND_UP(keys_left(link), LINK_SHARE));
		link->config.keys = link->budget_keys;
		link->budget->keys += link->budget_keys;
		link->budget->entries += link->budget_keys * entries_per_key(link);
		link->budget->links++;
		this_cpu_add(asr_counters[ASR_KEYS_HELD], link->budget_keys);
	}
	mutex_unlock(&budgets_lock);
	return link->budget ? 0 : -ENOMEM;
}

void asr_budget_return(struct asr_link *link)
{
	struct asr_budget *budget = link->budget;

	if (!budget)
		return;
	mutex_lock(&budgets_lock);
	budget->keys -= link->budget_keys;
	budget->entries -= link->budget_keys * entries_per_key(link);
	this_cpu_sub(asr_counters[ASR_KEYS_HELD], link->budget_keys);
	if (!--budget->links) {
		list_del(&budget->node);
		kfree(budget);
	}
	mutex_unlock(&budgets_lock);
}
