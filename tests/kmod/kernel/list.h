/* SPDX-License-Identifier: MIT */
/* Lists, which check themselves as the kernel's do with CONFIG_DEBUG_LIST. */
#ifndef ASHLAR_TESTS_KMOD_KERNEL_LIST_H
#define ASHLAR_TESTS_KMOD_KERNEL_LIST_H

#include <assert.h>

#include "tests/kmod/kernel/base.h"

struct list_head {
	struct list_head *next, *prev;
};

#define LIST_HEAD(name) struct list_head name = {&(name), &(name)}
#define LIST_GONE ((struct list_head *)0x100) /* where one points that was taken out */

static inline void INIT_LIST_HEAD(struct list_head *l)
{
	l->next = l->prev = l;
}

static inline int list_empty(const struct list_head *head)
{
	return head->next == head;
}

static inline bool list_is_last(const struct list_head *l, const struct list_head *head)
{
	return l->next == head;
}

/* Behind @prev. */
static inline void list_add(struct list_head *l, struct list_head *prev)
{
	struct list_head *next = prev->next;

	assert(next->prev == prev && l != prev && l != next);
	l->next = next;
	l->prev = prev;
	next->prev = prev->next = l;
}

static inline void list_add_tail(struct list_head *l, struct list_head *head)
{
	list_add(l, head->prev);
}

static inline void list_del_init(struct list_head *l)
{
	assert(l->next != LIST_GONE && l->next->prev == l && l->prev->next == l);
	l->next->prev = l->prev;
	l->prev->next = l->next;
	INIT_LIST_HEAD(l);
}

static inline void list_del(struct list_head *l)
{
	list_del_init(l);
	l->next = l->prev = LIST_GONE;
}

static inline void list_move_tail(struct list_head *l, struct list_head *head)
{
	list_del_init(l);
	list_add_tail(l, head);
}

/* All of @from behind @prev. */
static inline void list_splice_init(struct list_head *from, struct list_head *prev)
{
	struct list_head *next = prev->next;

	if (list_empty(from))
		return;
	from->next->prev = prev;
	prev->next = from->next;
	from->prev->next = next;
	next->prev = from->prev;
	INIT_LIST_HEAD(from);
}

static inline void list_splice_tail_init(struct list_head *from, struct list_head *head)
{
	list_splice_init(from, head->prev);
}

#define list_first_entry(head, type, member) container_of((head)->next, type, member)
#define list_first_entry_or_null(head, type, member)                                               \
	(list_empty(head) ? NULL : list_first_entry(head, type, member))
#define list_next_entry(at, member) container_of((at)->member.next, __typeof__(*(at)), member)
#define list_for_each_entry(at, head, member)                                                      \
	for (at = list_first_entry(head, __typeof__(*at), member); &at->member != (head);          \
	     at = list_next_entry(at, member))
#define list_for_each_entry_safe(at, after, head, member)                                          \
	for (at = list_first_entry(head, __typeof__(*at), member),                                 \
	    after = list_next_entry(at, member);                                                   \
	     &at->member != (head); at = after, after = list_next_entry(after, member))

/* ------------------------------------------------------------ lists that many add to, and one
 * empties */

struct llist_node {
	struct llist_node *next;
};

struct llist_head {
	struct llist_node *first;
};

static inline void init_llist_head(struct llist_head *head)
{
	head->first = NULL;
}

#define llist_empty(head) (!(head)->first)

/* Return: it was empty. */
static inline bool llist_add(struct llist_node *l, struct llist_head *head)
{
	l->next = head->first;
	head->first = l;
	return !l->next;
}

static inline struct llist_node *llist_del_all(struct llist_head *head)
{
	struct llist_node *all = head->first;

	head->first = NULL;
	return all;
}

static inline struct llist_node *llist_reverse_order(struct llist_node *l)
{
	struct llist_node *turned = NULL, *next;

	for (; l; l = next) {
		next = l->next;
		l->next = turned;
		turned = l;
	}
	return turned;
}

/* The entry at a node; of no node: NULL. */
#define llist_entry_or_null(node, type, member) ((node) ? container_of(node, type, member) : NULL)
#define llist_for_each_entry_safe(at, after, node, member)                                         \
	for (at = llist_entry_or_null(node, __typeof__(*at), member);                              \
	     at && (after = llist_entry_or_null(at->member.next, __typeof__(*at), member), true);  \
	     at = after)

#endif
