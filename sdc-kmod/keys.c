// SPDX-License-Identifier: GPL-2.0-only
/* The key of each SDS. Keys outlive the agent, so reconnecting needs neither it nor an MDM. */
#include "kmod_int.h"

#include <linux/slab.h>
#include <linux/string.h>

#define ENTRIES_MAX 16384u

struct key_entry {
	struct list_head link;
	u64 sds;
	struct ash_auth_keys keys;
};

/* Changes are also serialized by the control device's lock. */
static DEFINE_SPINLOCK(entries_lock);
static LIST_HEAD(entries);
static u32 entry_count, version;

static struct key_entry *find(u64 sds)
{
	struct key_entry *e;

	list_for_each_entry(e, &entries, link)
		if (e->sds == sds)
			return e;
	return NULL;
}

int ask_keys_set(const struct ash_ctl_keys *in)
{
	struct key_entry *known = find(in->sds), *e;
	struct ash_auth_keys keys;

	if (!in->sds || in->reserved || in->flags & ~ASH_CTL_KEYS_REQUIRED ||
	    (in->generation[1] && in->generation[1] >= in->generation[0]))
		return -EINVAL;
	memset(&keys, 0, sizeof(keys));
	memcpy(keys.offer.generation, in->generation, sizeof(keys.offer.generation));
	memcpy(keys.key, in->key, sizeof(keys.key));
	keys.offer.credential = in->credential;
	keys.required = in->flags & ASH_CTL_KEYS_REQUIRED;
	if (known && !memcmp(&known->keys, &keys, sizeof(keys)))
		return 0;
	if (!known && entry_count == ENTRIES_MAX)
		return -ENOSPC;
	e = known ?: kzalloc(sizeof(*e), GFP_KERNEL);
	if (!e)
		return -ENOMEM;
	spin_lock(&entries_lock);
	e->sds = in->sds;
	memcpy(&e->keys, &keys, sizeof(keys));
	if (!known) {
		entry_count++;
		list_add_tail(&e->link, &entries);
	}
	WRITE_ONCE(version, version + 1);
	spin_unlock(&entries_lock);
	ask_workers_notify(ASK_EV_TICK);
	return 0;
}

void ask_keys_get(struct ask_link *link, struct ash_auth_keys *ret_keys)
{
	const struct key_entry *e;

	memset(ret_keys, 0, sizeof(*ret_keys));
	spin_lock(&entries_lock);
	e = find(link->owner->sds);
	if (e)
		*ret_keys = e->keys;
	link->keys_version = version;
	spin_unlock(&entries_lock);
}

bool ask_keys_outdated(struct ask_link *link)
{
	struct ash_auth_keys keys;

	if (link->keys_version == READ_ONCE(version))
		return false;
	ask_keys_get(link, &keys);
	return ash_handshake_outdated(&link->handshake, &keys);
}

void ask_keys_exit(void)
{
	struct key_entry *e, *next;

	list_for_each_entry_safe(e, next, &entries, link)
		kfree_sensitive(e);
	INIT_LIST_HEAD(&entries);
	entry_count = 0;
}
