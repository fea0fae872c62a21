/* SPDX-License-Identifier: MIT */
/* Bitmaps, and arrays with gaps. */
#ifndef ASHLAR_TESTS_KMOD_KERNEL_TABLES_H
#define ASHLAR_TESTS_KMOD_KERNEL_TABLES_H

#include "tests/kmod/kernel/base.h"

#define BITS_PER_LONG 64
#define BITS_TO_LONGS(bits) (((bits) + BITS_PER_LONG - 1) / BITS_PER_LONG)

static inline bool test_bit(u32 bit, const unsigned long *map)
{
	return map[bit / BITS_PER_LONG] >> bit % BITS_PER_LONG & 1;
}

static inline void __set_bit(u32 bit, unsigned long *map)
{
	map[bit / BITS_PER_LONG] |= 1ul << bit % BITS_PER_LONG;
}

#define set_bit __set_bit

static inline void clear_bit(u32 bit, unsigned long *map)
{
	map[bit / BITS_PER_LONG] &= ~(1ul << bit % BITS_PER_LONG);
}

static inline bool __test_and_set_bit(u32 bit, unsigned long *map)
{
	bool was = test_bit(bit, map);

	__set_bit(bit, map);
	return was;
}

#define for_each_set_bit(bit, map, bits)                                                           \
	for ((bit) = 0; (bit) < (bits); (bit)++)                                                   \
		if (test_bit(bit, map))

static inline void bitmap_or(unsigned long *to, const unsigned long *a, const unsigned long *b,
			     u32 bits)
{
	for (u32 i = 0; i < BITS_TO_LONGS(bits); i++)
		to[i] = a[i] | b[i];
}

static inline void bitmap_and(unsigned long *to, const unsigned long *a, const unsigned long *b,
			      u32 bits)
{
	for (u32 i = 0; i < BITS_TO_LONGS(bits); i++)
		to[i] = a[i] & b[i];
}

static inline void bitmap_zero(unsigned long *map, u32 bits)
{
	memset(map, 0, BITS_TO_LONGS(bits) * sizeof(*map));
}

#define XARRAY_SLOTS 64 /* more than a test has devices */
#define XA_PRESENT 0

struct xarray {
	void *slot[XARRAY_SLOTS];
};

#define DEFINE_XARRAY(name) struct xarray name
#define xa_lock(xa) ((void)(xa))
#define xa_unlock(xa) ((void)(xa))
#define xa_destroy(xa) ((void)(xa))
#define xa_err(old) ((void)(old), 0)
#define xa_for_each(xa, index, entry)                                                              \
	for (index = 0; index < XARRAY_SLOTS; index++)                                             \
		if ((entry = (xa)->slot[index]))

static inline void *xa_load(const struct xarray *xa, unsigned long index)
{
	return index < XARRAY_SLOTS ? xa->slot[index] : NULL;
}

static inline void *xa_store(struct xarray *xa, unsigned long index, void *entry, gfp_t flags)
{
	void *old = xa_load(xa, index);

	if (index >= XARRAY_SLOTS)
		abort();
	xa->slot[index] = entry;
	return old;
}

static inline void *xa_find_after(const struct xarray *xa, unsigned long *index, unsigned long most,
				  int filter)
{
	for (unsigned long i = *index + 1; i < XARRAY_SLOTS && i <= most; i++)
		if (xa->slot[i]) {
			*index = i;
			return xa->slot[i];
		}
	return NULL;
}

#endif
