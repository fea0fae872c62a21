// SPDX-License-Identifier: MIT
/* When a store that fails to open behind a write-back cache is salvaged. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "sds/core/device/dev_cache.h"
#include "tests/unit/sds/side.h"

/* The SSD has returned garbage and no error, so the cache knows of no loss. */
static void only_an_order_for_this_incarnation_salvages(void **state)
{
	struct side *x = side_new(0);
	struct ash_map_device *device;
	struct sds_dev *dev = &x->dev;
	struct wire client;

	client_init(&client, x);
	device = (struct ash_map_device *)ash_map_device(x->s.map, MINE);
	device->incarnation = 2;
	dev_cache_init(&dev->cache);
	dev->cache.ssd = sds_dcache_new(x->s.port, simdisk_handle(x->disk), &dev->cache.retired);
	assert_false(dev_cache_lost_data(dev));
	device->cache.abandon = 1;
	assert_false(dev_cache_lost_data(dev));

	device->cache.abandon = 2;
	assert_true(dev_cache_lost_data(dev));
	assert_true(dev_cache_try_salvage(dev));
	assert_true(dev->cache.salvages);
	assert_false(dev_cache_try_salvage(dev)); /* once */
	sds_dcache_forget(dev->cache.ssd);
	side_free(x);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(only_an_order_for_this_incarnation_salvages),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
