// SPDX-License-Identifier: MIT
/* Growing a device renumbers the entries behind its extent table, which stubs and shards survive.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "common/base/crc.h"
#include "sds/core/store/sealing/store_seal.h"
#include "sds/shell/grow.h"
#include "tests/unit/sds/filedisk.h"

#define SHARD_BLOCKS 200U

static struct filedisk f;
static _Alignas(ASH_BLOCK_BYTES) uint8_t data[SHARD_BLOCKS * ASH_BLOCK_BYTES];

static void stub_done(struct sds_store_op *op, int status)
{
	filedisk_on_result(&f, status);
}

static void shard_done(struct sds_shard_op *op, int status)
{
	filedisk_on_result(&f, status);
}

static void run_shard(unsigned kind, uint64_t chunk)
{
	struct sds_shard_op op = {.kind = (uint8_t)kind,
				  .key = {.layer = 1, .chunk = chunk, .seal = 100 + chunk},
				  .blocks = SHARD_BLOCKS,
				  .checksum = ash_crc32c(data, sizeof(data)),
				  .data = data,
				  .buf_index = -1,
				  .done = shard_done};

	sds_store_shard_submit(f.store, &op);
	assert_int_equal(filedisk_wait(&f), 0);
}

static void seal(uint64_t chunk)
{
	struct sds_stub stub = {.visible = {1}, .seal = 100 + chunk, .k = 1};
	struct sds_store_op op = {.kind = SDS_STORE_STUB,
				  .node = sds_twin(1),
				  .chunk = chunk,
				  .stub = &stub,
				  .buf_index = -1,
				  .done = stub_done};

	memset(data, 1 + (int)chunk, sizeof(data));
	run_shard(SDS_SHARD_PUT, chunk);
	sds_store_submit(f.store, &op);
	assert_int_equal(filedisk_wait(&f), 0);
}

static void expect_sealed(uint64_t chunk)
{
	struct sds_stub stub;

	assert_true(sds_store_stub(f.store, 1, chunk, &stub));
	assert_int_equal(stub.seal, 100 + chunk);
	run_shard(SDS_SHARD_READ, chunk);
	assert_int_equal(data[sizeof(data) - 1], 1 + chunk);
}

static void stubs_and_shards_survive_growth(void **state)
{
	const struct sds_label label = {.device = 1, .pool = 1, .device_uuid = {1}};
	char path[] = "/tmp/ashlar-grow-XXXXXX";

	close(mkstemp(path));
	assert_int_equal(filedisk_init(&f, path, SDS_DEVICE_MIN_BYTES, false), 0);
	sds_store_format(&f.port, &f.disk, &label, filedisk_on_result, &f);
	assert_int_equal(filedisk_wait(&f), 0);
	assert_int_equal(filedisk_open_store(&f), 0);
	seal(0);
	seal(1);
	sds_store_close(f.store, filedisk_on_result, &f);
	assert_int_equal(filedisk_wait(&f), 0);
	filedisk_done(&f);

	assert_int_equal(truncate(path, 2 * SDS_DEVICE_MIN_BYTES), 0);
	assert_int_equal(sds_grow(path).code, ASH_OK);
	assert_int_equal(filedisk_init(&f, path, 0, false), 0);
	unlink(path);
	assert_int_equal(filedisk_open_store(&f), 0);
	assert_true(sds_store_label(f.store)->extents > SDS_DEVICE_MIN_BYTES / ASH_CHUNK_BYTES);
	seal(2);
	filedisk_forget(&f);
	assert_int_equal(filedisk_open_store(&f), 0);
	for (uint64_t chunk = 0; chunk < 3; chunk++)
		expect_sealed(chunk);
	filedisk_forget(&f);
	filedisk_done(&f);
}

int main(void)
{
	const struct CMUnitTest tests[] = {cmocka_unit_test(stubs_and_shards_survive_growth)};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
