// SPDX-License-Identifier: GPL-2.0-only
/*
 * A memory reserve for the daemons that writeback depends on.
 *
 * A process cannot use the kernel's reserves. Once all reclaimable pages are dirty, an SDS on this
 * host would wait in the allocator for the writeback that waits for it. So the module holds pages,
 * and a shrinker releases them only to reclaim that may not start I/O, as after PR_SET_IO_FLUSHER.
 */
#include "kmod_int.h"

#include <linux/mm.h>
#include <linux/module.h>
#include <linux/nodemask.h>
#include <linux/shrinker.h>
#include <linux/workqueue.h>

#define SHARE_OF_RAM 256
#define DEFAULT_MIN_MIB 8
#define DEFAULT_MAX_MIB 128
#define MIB_PAGES (1UL << (20 - PAGE_SHIFT))
#define REFILL_DELAY (HZ / 10)
/* __GFP_IO keeps the refill from drawing on the reserve itself. */
#define REFILL_GFP (GFP_NOFS | __GFP_NORETRY | __GFP_NOWARN)

static int reserve_mib = -1;
module_param(reserve_mib, int, 0444);
MODULE_PARM_DESC(reserve_mib, "Memory held for local daemons (default: 1/256 of RAM, 8 to 128)");

static DEFINE_SPINLOCK(pages_lock);
static LIST_HEAD(pages);
static struct ask_reserve_pages counts;
static struct shrinker *shrinker;
static struct workqueue_struct *refill_queue;
static struct delayed_work refill_work;

struct ask_reserve_pages ask_reserve_pages(void)
{
	return (struct ask_reserve_pages){READ_ONCE(counts.held), READ_ONCE(counts.released)};
}

/* Spread over the nodes, since a daemon may be bound to any of them. */
static bool add_page(void)
{
	static int node;
	struct page *page;

	node = next_node_in(node, node_states[N_MEMORY]);
	page = alloc_pages_node(node, REFILL_GFP, 0);
	if (!page)
		return false;
	spin_lock(&pages_lock);
	list_add_tail(&page->lru, &pages);
	WRITE_ONCE(counts.held, counts.held + 1);
	spin_unlock(&pages_lock);
	return true;
}

static bool release_page(void)
{
	struct page *page;

	spin_lock(&pages_lock);
	page = list_first_entry_or_null(&pages, struct page, lru);
	if (page) {
		list_del(&page->lru);
		WRITE_ONCE(counts.held, counts.held - 1);
		WRITE_ONCE(counts.released, counts.released + 1);
	}
	spin_unlock(&pages_lock);
	if (page)
		__free_page(page);
	return page;
}

/* A run does not chase pages that are released meanwhile, which a daemon has yet to allocate. */
static void refill(struct work_struct *work)
{
	unsigned long missing = reserve_mib * MIB_PAGES - READ_ONCE(counts.held);

	for (; missing && add_page(); missing--)
		cond_resched();
	if (missing)
		queue_delayed_work(refill_queue, &refill_work, REFILL_DELAY);
}

static unsigned long count_pages(struct shrinker *s, struct shrink_control *sc)
{
	return sc->gfp_mask & __GFP_IO ? 0 : READ_ONCE(counts.held);
}

static unsigned long scan_pages(struct shrinker *s, struct shrink_control *sc)
{
	unsigned long released = 0;

	while (released < sc->nr_to_scan && release_page())
		released++;
	ask_account_reclaimed(released);
	queue_delayed_work(refill_queue, &refill_work, REFILL_DELAY);
	return released ?: SHRINK_STOP;
}

bool ask_memory_exhausted(void)
{
	struct page *page = alloc_page(GFP_NOWAIT | __GFP_NOMEMALLOC | __GFP_NOWARN);

	if (page)
		__free_page(page);
	return !page;
}

int ask_reserve_init(void)
{
	long ram_mib = totalram_pages() / MIB_PAGES;

	if (reserve_mib == -1)
		reserve_mib = clamp_val(ram_mib / SHARE_OF_RAM, DEFAULT_MIN_MIB, DEFAULT_MAX_MIB);
	if (reserve_mib < 0 || reserve_mib > ram_mib / 4) {
		pr_err("reserve_mib=%d is out of range (0 to %ld)\n", reserve_mib, ram_mib / 4);
		return -EINVAL;
	}
	refill_queue = alloc_ordered_workqueue("ashlar_reserve", WQ_MEM_RECLAIM);
	if (!refill_queue)
		return -ENOMEM;
	INIT_DELAYED_WORK(&refill_work, refill);
	shrinker = ask_shrinker_new(count_pages, scan_pages);
	if (!shrinker) {
		destroy_workqueue(refill_queue);
		return -ENOMEM;
	}
	queue_delayed_work(refill_queue, &refill_work, 0);
	flush_delayed_work(&refill_work);
	return 0;
}

void ask_reserve_exit(void)
{
	ask_shrinker_free(shrinker);
	cancel_delayed_work_sync(&refill_work);
	destroy_workqueue(refill_queue);
	while (release_page())
		cond_resched();
}
