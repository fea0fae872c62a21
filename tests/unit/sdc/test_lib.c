// SPDX-License-Identifier: MIT
/* libashlar and `ashlar nbd` over real sockets, against a toy system. */
#include <errno.h>
#include <ev.h>
#include <pthread.h>
#include <semaphore.h>
#include <setjmp.h>
#include <signal.h>
#include <stdarg.h>
#include <stdatomic.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/wait.h>
#include <unistd.h>

#include <cmocka.h>
#include <libnbd.h>

#include "common/base/list.h"
#include "common/base/prng.h"
#include "sdc/lib/ashlar.h"
#include "sdc/nbd/nbd.h"
#include "tests/unit/sdc/await.h"
#include "tests/unit/sdc/toy.h"

#define SIZE (64u << 20)

static struct toy *toy;
static char mdms[32];
static struct ash_cluster *cluster;
static struct ash_volume *volume;

static struct ash_cluster *connect_to(void)
{
	struct ash_connect_opts opts = {.mdms = mdms, .guid = TOY_GUID};
	struct ash_cluster *c = NULL;
	char why[ASH_MESSAGE_BYTES] = "";

	if (ash_connect(&opts, &c, why))
		fail_msg("%s", why);
	return c;
}

static struct ash_volume *open_v1(struct ash_cluster *c)
{
	struct ash_volume *v = NULL;
	char why[ASH_MESSAGE_BYTES] = "";

	if (ash_open(c, "v1", 0, 20000, &v, why))
		fail_msg("%s", why);
	return v;
}

static int setup(void **state)
{
	toy = toy_new(SIZE, mdms);
	cluster = connect_to();
	volume = open_v1(cluster);
	return 0;
}

static int teardown(void **state)
{
	if (volume)
		assert_int_equal(ash_close(volume), 0);
	ash_disconnect(cluster);
	toy_free(toy);
	volume = NULL;
	cluster = NULL;
	return 0;
}

static void fill(uint8_t *p, size_t n, uint64_t seed)
{
	struct ash_prng r;

	ash_prng_seed(&r, seed);
	for (size_t i = 0; i + 8 <= n; i += 8)
		memcpy(p + i, (uint64_t[]){ash_prng_next(&r)}, 8);
}

static void test_waiting_calls(void **state)
{
	uint8_t *a = malloc(8 << 20), *b = malloc(8 << 20);
	struct ash_volume_info info;
	struct ash_extent *ext;
	size_t n;

	ash_volume_info(volume, &info);
	assert_int_equal(info.size_bytes, SIZE);
	assert_true(info.needs_flush);
	fill(a, 8 << 20, 1);
	assert_int_equal(ash_pwrite(volume, a, 8 << 20, 512, 0), 0);
	assert_int_equal(ash_flush(volume), 0);
	assert_int_equal(ash_pread(volume, b, 8 << 20, 512), 0);
	assert_memory_equal(a, b, 8 << 20);
	assert_int_equal(ash_discard(volume, 0, 1 << 20), 0);
	assert_int_equal(ash_write_zeroes(volume, 1 << 20, 4096, ASH_NO_UNMAP), 0);
	assert_int_equal(ash_pread(volume, b, 1 << 20, 4096), 0);
	for (int i = 0; i < 1 << 20; i++)
		assert_int_equal(b[i], 0);
	assert_int_equal(ash_block_status(volume, 0, SIZE, &ext, &n), 0);
	assert_int_equal(n, 3);
	assert_int_equal(ext[0].bytes, (1 << 20) + 4096);
	assert_false(ext[0].data);
	assert_true(ext[1].data);
	free(ext);
	assert_int_equal(ash_pread(volume, b, 512, SIZE), -EINVAL);
	free(a);
	free(b);
}

static void test_unknown_volume(void **state)
{
	struct ash_volume *v;
	char why[ASH_MESSAGE_BYTES];

	assert_int_equal(ash_open(cluster, "v2", 0, 5000, &v, why), -ENOENT);
	assert_string_equal(why, "no such volume");
}

/* Several threads, each with many I/Os in flight on its own part. */
#define THREADS 4
#define DEPTH 16
#define ROUNDS 300

struct slot {
	struct ash_aio aio;
	struct iovec iov;
	struct worker *worker;
	uint8_t *data;
	uint64_t seed;
	unsigned rounds;
	bool reading;
};

struct worker {
	pthread_t thread;
	unsigned index;
	struct slot slot[DEPTH];
	pthread_mutex_t lock;
	pthread_cond_t cond;
	unsigned over, bad;
};

static void slot_next(struct slot *s);

static void slot_done(struct ash_aio *aio, int status)
{
	struct slot *s = ash_container_of(aio, struct slot, aio);
	struct worker *w = s->worker;
	uint8_t want[65536];

	w->bad += status != 0;
	if (s->reading) {
		fill(want, aio->bytes, s->seed);
		w->bad += memcmp(want, s->data, aio->bytes & ~7ull) != 0;
	}
	s->reading = !s->reading;
	if (--s->rounds) {
		slot_next(s); /* from the library's thread */
		return;
	}
	pthread_mutex_lock(&w->lock);
	w->over++;
	pthread_cond_signal(&w->cond);
	pthread_mutex_unlock(&w->lock);
}

static void slot_next(struct slot *s)
{
	unsigned i = (unsigned)(s - s->worker->slot);

	if (!s->reading) {
		s->seed++;
		s->aio.bytes = 512 * (1 + s->seed * 7919 % 128);
		fill(s->data, s->aio.bytes, s->seed);
	} else {
		memset(s->data, 0, s->aio.bytes);
	}
	s->iov = (struct iovec){s->data, s->aio.bytes};
	s->aio.kind = s->reading ? ASH_AIO_READ : ASH_AIO_WRITE;
	s->aio.offset = ((uint64_t)s->worker->index * DEPTH + i) * (128 << 10);
	s->aio.iov = &s->iov;
	s->aio.iovcnt = 1;
	s->aio.done = slot_done;
	ash_aio_submit(volume, &s->aio);
}

static void *worker_main(void *arg)
{
	struct worker *w = arg;

	for (int i = 0; i < DEPTH; i++) {
		w->slot[i].worker = w;
		w->slot[i].rounds = ROUNDS;
		w->slot[i].seed = (uint64_t)w->index << 32 | (uint64_t)i << 16;
		w->slot[i].data = aligned_alloc(4096, 65536);
		slot_next(&w->slot[i]);
	}
	pthread_mutex_lock(&w->lock);
	while (w->over < DEPTH)
		pthread_cond_wait(&w->cond, &w->lock);
	pthread_mutex_unlock(&w->lock);
	for (int i = 0; i < DEPTH; i++)
		free(w->slot[i].data);
	return NULL;
}

static void run_workers(void)
{
	static struct worker w[THREADS];

	memset(w, 0, sizeof(w));
	for (unsigned i = 0; i < THREADS; i++) {
		w[i].index = i;
		pthread_mutex_init(&w[i].lock, NULL);
		pthread_cond_init(&w[i].cond, NULL);
		pthread_create(&w[i].thread, NULL, worker_main, &w[i]);
	}
	for (unsigned i = 0; i < THREADS; i++) {
		pthread_join(w[i].thread, NULL);
		assert_int_equal(w[i].bad, 0);
	}
}

static void test_many_threads_at_once(void **state)
{
	run_workers();
}

static void test_an_unreliable_server_is_not_noticed(void **state)
{
	struct ash_client_stats s;

	toy_trouble(toy, 20, 100, 50, 0);
	run_workers();
	toy_trouble(toy, 0, 0, 0, 0);
	assert_int_equal(ash_client_stats(cluster, &s), 0);
	assert_true(s.retries > 0 && s.reconnects > 0 && s.checksum_errors > 0);
}

/* A thread that is held up where it wakes the library's: what it has handed over may run before. */
static struct {
	sem_t here, go_on, done;
	atomic_bool left;
	bool too_late; /* what it was to wake is gone */
	struct ash_aio aio;
	struct iovec iov;
	uint8_t data[512];
} late;
static _Thread_local bool is_late;
static _Atomic(struct ev_loop *) destroyed; /* the last one */

void __real_ev_loop_destroy(struct ev_loop *loop);
void __wrap_ev_loop_destroy(struct ev_loop *loop);

void __wrap_ev_loop_destroy(struct ev_loop *loop)
{
	atomic_store(&destroyed, loop);
	__real_ev_loop_destroy(loop);
}

void __real_ev_async_send(struct ev_loop *loop, ev_async *w);
void __wrap_ev_async_send(struct ev_loop *loop, ev_async *w);

void __wrap_ev_async_send(struct ev_loop *loop, ev_async *w)
{
	struct timespec end;

	if (is_late) {
		sem_post(&late.here);
		clock_gettime(CLOCK_REALTIME, &end);
		end.tv_sec++;
		sem_timedwait(&late.go_on, &end);
		atomic_store(&late.left, true);
		late.too_late = atomic_load(&destroyed) == loop;
		if (late.too_late)
			return;
	}
	__real_ev_async_send(loop, w);
}

static void late_done(struct ash_aio *aio, int status)
{
	sem_post(&late.done);
}

static void *late_main(void *arg)
{
	is_late = true;
	ash_aio_submit(volume, &late.aio);
	return NULL;
}

/* An I/O may have ended before the call that submitted it in another thread has returned: that is
 * enough for a program to close everything. */
static void test_the_end_waits_for_who_submits(void **state)
{
	struct ash_client_stats s;
	pthread_t thread;

	sem_init(&late.here, 0, 0);
	sem_init(&late.go_on, 0, 0);
	sem_init(&late.done, 0, 0);
	late.iov = (struct iovec){late.data, 512};
	late.aio = (struct ash_aio){.kind = ASH_AIO_READ,
				    .bytes = 512,
				    .iov = &late.iov,
				    .iovcnt = 1,
				    .done = late_done};
	assert_int_equal(pthread_create(&thread, NULL, late_main, NULL), 0);
	await(&late.here, "nothing wakes the library's thread");
	assert_int_equal(ash_client_stats(cluster, &s), 0); /* this does */
	await(&late.done, "the read does not end");
	assert_int_equal(ash_close(volume), 0);
	volume = NULL;
	ash_disconnect(cluster);
	cluster = NULL;
	assert_true(atomic_load(&late.left));
	sem_post(&late.go_on);
	pthread_join(thread, NULL);
}

static void *late_disconnect(void *arg)
{
	is_late = true;
	ash_disconnect(cluster);
	return NULL;
}

/* The library's thread is woken by something else, and does as it was told. */
static void test_the_end_waits_for_who_tells_of_it(void **state)
{
	struct ash_cluster *other;
	pthread_t thread;

	assert_int_equal(ash_close(volume), 0);
	volume = NULL;
	sem_init(&late.here, 0, 0);
	sem_init(&late.go_on, 0, 0);
	atomic_store(&destroyed, NULL);
	assert_int_equal(pthread_create(&thread, NULL, late_disconnect, NULL), 0);
	await(&late.here, "nothing wakes the library's thread");
	other = connect_to();
	assert_int_equal(ash_close(open_v1(other)), 0); /* all get a new map */
	pthread_join(thread, NULL);
	cluster = NULL;
	assert_false(late.too_late);
	ash_disconnect(other);
}

static struct {
	struct ash_aio aio;
	struct iovec iov;
	uint8_t data[512];
} early, later;

static void *submit_early(void *arg)
{
	ash_aio_submit(volume, &early.aio);
	return NULL;
}

static void one_written(struct ash_aio *aio, int status)
{
	sem_post(aio->arg);
}

/* On the library's thread, which cannot take what the other one hands over meanwhile. */
static void submit_both(struct ash_aio *aio, int status)
{
	pthread_t thread;

	pthread_create(&thread, NULL, submit_early, NULL);
	pthread_join(thread, NULL);
	ash_aio_submit(volume, &later.aio);
}

static void test_overlapping_writes_of_two_threads_keep_their_order(void **state)
{
	struct ash_aio first = {.kind = ASH_AIO_FLUSH, .done = submit_both};
	uint8_t back[512];
	sem_t written;

	sem_init(&written, 0, 0);
	memset(early.data, 'e', 512);
	memset(later.data, 'l', 512);
	early.iov = (struct iovec){early.data, 512};
	later.iov = (struct iovec){later.data, 512};
	early.aio = later.aio = (struct ash_aio){.kind = ASH_AIO_WRITE,
						 .bytes = 512,
						 .iovcnt = 1,
						 .done = one_written,
						 .arg = &written};
	early.aio.iov = &early.iov;
	later.aio.iov = &later.iov;
	ash_aio_submit(volume, &first);
	await(&written, "the first write does not end");
	await(&written, "the second write does not end");
	sem_destroy(&written);
	assert_int_equal(ash_pread(volume, back, 512, 0), 0);
	assert_memory_equal(back, later.data, 512);
}

/* Reads and writes of lists of pieces, all at once. */
#define LISTS 40u
#define LIST_BYTES (512u << 10)

static struct listed {
	struct ash_aio aio;
	struct iovec iov[2];
	uint8_t data[LIST_BYTES];
	int status;
} listed[LISTS];

static void listed_done(struct ash_aio *aio, int status)
{
	ash_container_of(aio, struct listed, aio)->status = status;
	sem_post(aio->arg);
}

/* On the library's thread, so that all are sent before the first answer is there. */
static void submit_lists(struct ash_aio *aio, int status)
{
	for (unsigned i = 0; i < LISTS; i++) {
		struct listed *l = &listed[i];

		fill(l->data, LIST_BYTES, i);
		l->iov[0] = (struct iovec){l->data, 4096};
		l->iov[1] = (struct iovec){l->data + 4096, LIST_BYTES - 4096};
		l->aio = (struct ash_aio){.kind = i < LISTS / 2 ? ASH_AIO_READ : ASH_AIO_WRITE,
					  .offset = i * LIST_BYTES,
					  .bytes = LIST_BYTES,
					  .iov = l->iov,
					  .iovcnt = 2,
					  .done = listed_done,
					  .arg = aio->arg};
		ash_aio_submit(volume, &l->aio);
	}
}

/* Each needs a buffer of the library's, and there are fewer. What is written keeps its until the
 * server confirms it, and that comes behind the answers to the reads. */
static void test_lists_of_pieces_get_through_with_few_buffers(void **state)
{
	struct ash_aio first = {.kind = ASH_AIO_FLUSH, .done = submit_lists};
	uint8_t *all = malloc(LISTS * LIST_BYTES);
	sem_t done;

	sem_init(&done, 0, 0);
	first.arg = &done;
	fill(all, LISTS * LIST_BYTES, 3);
	assert_int_equal(ash_pwrite(volume, all, LISTS * LIST_BYTES, 0, 0), 0);
	ash_aio_submit(volume, &first);
	for (unsigned i = 0; i < LISTS; i++)
		await(&done, "reads and writes wait for each other's buffers");
	sem_destroy(&done);
	assert_int_equal(ash_pread(volume, all, LISTS * LIST_BYTES, 0), 0);
	for (unsigned i = 0; i < LISTS; i++) {
		assert_int_equal(listed[i].status, 0);
		assert_memory_equal(listed[i].data, all + i * LIST_BYTES, LIST_BYTES);
	}
	free(all);
}

static void on_volume_changed(void *arg)
{
	sem_post(arg);
}

static void test_a_second_client_takes_the_volume(void **state)
{
	struct ash_cluster *c = connect_to();
	struct ash_volume_info info;
	struct ash_volume *v;
	uint8_t b[512] = {1};
	sem_t changed;

	sem_init(&changed, 0, 0);
	assert_int_equal(ash_volume_watch(volume, on_volume_changed, &changed), 0);
	v = open_v1(c);
	assert_int_equal(ash_pwrite(v, b, 512, 0, 0), 0);
	assert_int_equal(ash_pwrite(volume, b, 512, 0, 0), -ESHUTDOWN);
	ash_volume_info(volume, &info);
	assert_true(info.dead);
	await(&changed, "the first one is not told that it has lost the volume");
	assert_int_equal(ash_volume_watch(volume, NULL, NULL), 0);
	sem_destroy(&changed);
	ash_close(v);
	ash_disconnect(c);
}

static void test_wrong_options_are_named(void **state)
{
	struct ash_connect_opts opts = {.guid = "5", .mdms = "127.0.0.1:1"};
	char why[ASH_MESSAGE_BYTES] = "", name[80];
	struct ash_cluster *c = NULL;
	struct ash_volume *v = NULL;

	assert_int_equal(ash_connect(&opts, &c, why), -EINVAL);
	assert_non_null(strstr(why, "\"5\""));
	opts.guid = TOY_GUID;
	opts.mdms = "127.0.0.1:x";
	assert_int_equal(ash_connect(&opts, &c, why), -EINVAL);
	assert_non_null(strstr(why, "127.0.0.1:x"));
	opts = (struct ash_connect_opts){.sdc_name = "sdc1", .mdms = "127.0.0.1:1"};
	assert_int_equal(ash_connect(&opts, &c, why), -EHOSTUNREACH);
	assert_non_null(strstr(why, "127.0.0.1:1"));
	assert_int_equal(ash_connect(&opts, &c, NULL), -EHOSTUNREACH);
	assert_null(c);
	memset(name, 'v', sizeof(name));
	name[79] = '\0';
	assert_int_equal(ash_open(cluster, name, 0, 1000, &v, why), -EINVAL);
	assert_non_null(strstr(why, "63"));
	assert_null(v);
}

static sem_t was_inside;

static void refused(struct ash_aio *aio, int status)
{
	*(int *)aio->arg = status;
	sem_post(&was_inside);
}

static void test_kinds_that_do_not_exist_are_refused(void **state)
{
	static const uint8_t kinds[] = {0, 6, 7, 255};
	uint8_t b[4096];
	struct iovec iov = {b, sizeof(b)};

	sem_init(&was_inside, 0, 0);
	for (size_t i = 0; i < sizeof(kinds); i++) {
		int status = 1;
		struct ash_aio aio = {.kind = kinds[i],
				      .bytes = sizeof(b),
				      .iov = &iov,
				      .iovcnt = 1,
				      .done = refused,
				      .arg = &status};

		ash_aio_submit(volume, &aio);
		await(&was_inside, "an I/O of no kind does not end");
		assert_int_equal(status, -EINVAL);
	}
	sem_destroy(&was_inside);
}

static int deadlocks;

static void calls_from_inside(struct ash_aio *aio, int status)
{
	uint8_t b[512];

	deadlocks += ash_flush(volume) == -EDEADLK;
	deadlocks += ash_pread(volume, b, 512, 0) == -EDEADLK;
	deadlocks += ash_close(volume) == -EDEADLK;
	sem_post(&was_inside);
}

static void test_waiting_inside_a_callback_is_refused(void **state)
{
	struct ash_aio aio = {.kind = ASH_AIO_FLUSH, .done = calls_from_inside};

	sem_init(&was_inside, 0, 0);
	ash_aio_submit(volume, &aio);
	await(&was_inside, "a flush does not end");
	sem_destroy(&was_inside);
	assert_int_equal(deadlocks, 3);
}

/* ------------------------------------------------------------ on the caller's thread */

static struct ash_cluster *lend_a_thread(void)
{
	struct ash_connect_opts opts = {.mdms = mdms, .guid = TOY_GUID, .polled = 1};
	struct ash_cluster *c = NULL;
	char why[ASH_MESSAGE_BYTES] = "";

	if (ash_connect(&opts, &c, why))
		fail_msg("%s", why);
	return c;
}

static void in_a_child(struct ash_aio *aio, int status)
{
	deadlocks += status == -EDEADLK;
}

/* It has neither the library's thread nor connections of its own. The parent notices nothing. */
static void use_in_a_child(void)
{
	struct ash_aio aio = {.kind = ASH_AIO_FLUSH, .done = in_a_child};
	struct ash_client_stats s;
	int status = -1;
	pid_t pid = fork();

	assert_true(pid >= 0);
	if (!pid) {
		deadlocks = 0;
		alarm(AWAIT_S);
		deadlocks += ash_flush(volume) == -EDEADLK;
		deadlocks += ash_client_stats(cluster, &s) == -EDEADLK;
		deadlocks += ash_poll(cluster, 0) == -EDEADLK;
		deadlocks += ash_close(volume) == -EDEADLK;
		ash_aio_submit(volume, &aio);
		ash_disconnect(cluster);
		_exit(deadlocks);
	}
	assert_int_equal(waitpid(pid, &status, 0), pid);
	assert_true(WIFEXITED(status));
	assert_int_equal(WEXITSTATUS(status), 5);
	assert_int_equal(ash_flush(volume), 0);
}

static void test_a_child_process_is_refused(void **state)
{
	use_in_a_child();
	assert_int_equal(ash_close(volume), 0);
	ash_disconnect(cluster);
	cluster = lend_a_thread();
	volume = open_v1(cluster);
	use_in_a_child();
}

struct polled {
	struct ash_aio aio;
	struct iovec iov;
	uint8_t data[4096];
	struct ash_cluster *cluster;
	pthread_t thread;
	unsigned left;
	int bad;
};

static void polled_done(struct ash_aio *aio, int status)
{
	struct polled *p = aio->arg;
	struct ash_client_stats s;

	p->bad += status != 0 || !pthread_equal(pthread_self(), p->thread);
	p->bad += ash_poll(p->cluster, 0) != -EDEADLK;
	p->bad += ash_client_stats(p->cluster, &s) != -EDEADLK;
	if (--p->left)
		ash_aio_submit(volume, aio);
}

static void test_a_program_lends_its_thread(void **state)
{
	static struct polled p[8];
	uint8_t a[4096], b[4096];
	int ended = 0, n;

	assert_int_equal(ash_poll(cluster, 0), -EINVAL); /* it has a thread */
	assert_int_equal(ash_close(volume), 0);
	ash_disconnect(cluster);
	cluster = lend_a_thread();
	volume = open_v1(cluster);
	toy_trouble(toy, 20, 100, 50, 0);
	for (unsigned i = 0; i < 8; i++) {
		p[i] = (struct polled){
			.cluster = cluster, .thread = pthread_self(), .left = 100 + i};
		fill(p[i].data, 4096, i);
		p[i].iov = (struct iovec){p[i].data, 4096};
		p[i].aio = (struct ash_aio){.kind = ASH_AIO_WRITE,
					    .offset = 4096 * i,
					    .bytes = 4096,
					    .iov = &p[i].iov,
					    .iovcnt = 1,
					    .done = polled_done,
					    .arg = &p[i]};
		ash_aio_submit(volume, &p[i].aio);
	}
	/* A call that waits does the others' work, too, and they are told of afterwards. */
	assert_int_equal(ash_pread(volume, b, 4096, 1 << 20), 0);
	for (; ended < 8 * 100 + 28; ended += n) {
		n = ash_poll(cluster, AWAIT_S * 1000);
		assert_true(n > 0);
	}
	assert_int_equal(ended, 8 * 100 + 28);
	for (unsigned i = 0; i < 8; i++) {
		assert_int_equal(p[i].bad, 0);
		fill(a, 4096, i);
		assert_int_equal(ash_pread(volume, b, 4096, 4096 * i), 0);
		assert_memory_equal(a, b, 4096);
	}
	assert_int_equal(ash_poll(cluster, 0), 0);
	assert_int_equal(ash_poll(cluster, 20), 0);
}

static void *read_elsewhere(void *arg)
{
	uint8_t b[512];

	*(int *)arg = ash_poll(cluster, 0) == -EINVAL ? ash_pread(volume, b, 512, 0) : -1;
	sem_post(&was_inside);
	return NULL;
}

static void test_other_threads_are_served_by_the_lent_one(void **state)
{
	int result = -1;
	pthread_t thread;

	assert_int_equal(ash_close(volume), 0);
	ash_disconnect(cluster);
	cluster = lend_a_thread();
	volume = open_v1(cluster);
	sem_init(&was_inside, 0, 0);
	assert_int_equal(pthread_create(&thread, NULL, read_elsewhere, &result), 0);
	while (sem_trywait(&was_inside))
		assert_true(ash_poll(cluster, 10) >= 0);
	pthread_join(thread, NULL);
	sem_destroy(&was_inside);
	assert_int_equal(result, 0);
}

/* ------------------------------------------------------------ the NBD program */

struct program {
	pid_t pid;
	char path[64];
	FILE *log;
	pthread_t reader;
	atomic_bool ready; /* it says that it listens */
	atomic_bool back;  /* and that a volume that was lost is served again */
	sem_t told;	   /* one of them, or it has ended */
};

/* Passes on what the program says, to its end: it must not be held up by a full pipe. */
static void *read_log(void *arg)
{
	struct program *p = arg;
	char line[2100];

	while (fgets(line, sizeof(line), p->log)) {
		fputs(line, stderr);
		if (strstr(line, "event=export_back"))
			p->back = true;
		else if (strstr(line, "event=nbd_ready"))
			p->ready = true;
		else
			continue;
		sem_post(&p->told);
	}
	sem_post(&p->told);
	return NULL;
}

static void start_nbd(struct program *p, uint32_t io_timeout_ms)
{
	const char *volumes[] = {"v1"};
	struct ash_nbd_opts opts = {.service = {.volumes = volumes,
						.volume_count = 1,
						.mdms = mdms,
						.guid = TOY_GUID,
						.io_timeout_ms = io_timeout_ms},
				    .socket_path = p->path};
	int fd[2];

	snprintf(p->path, sizeof(p->path), "/tmp/ashlar-test-%d.sock", (int)getpid());
	assert_int_equal(pipe(fd), 0);
	p->pid = fork();
	if (p->pid == 0) {
		dup2(fd[1], STDERR_FILENO);
		close(fd[0]);
		close(fd[1]);
		_exit(ash_nbd_main(&opts));
	}
	close(fd[1]);
	p->log = fdopen(fd[0], "r");
	sem_init(&p->told, 0, 0);
	assert_int_equal(pthread_create(&p->reader, NULL, read_log, p), 0);
	await(&p->told, "the NBD server does not come up");
	assert_true(p->ready);
}

/* Return: its exit status. */
static int end_nbd(struct program *p)
{
	int status = -1;

	kill(p->pid, SIGTERM);
	assert_int_equal(waitpid(p->pid, &status, 0), p->pid);
	pthread_join(p->reader, NULL);
	fclose(p->log);
	sem_destroy(&p->told);
	return status;
}

static void test_nbd_program_serves_until_it_is_told_to_end(void **state)
{
	uint8_t *a = malloc(1 << 20), *b = malloc(1 << 20);
	struct nbd_handle *h = nbd_create();
	static struct program p; /* of its reader too, should the test fail */
	int status;

	start_nbd(&p, 0);
	nbd_set_export_name(h, "v1");
	assert_int_equal(nbd_connect_unix(h, p.path), 0);
	toy_trouble(toy, 20, 100, 50, 0);
	for (unsigned i = 0; i < 200; i++) {
		fill(a, 1 << 20, i);
		assert_int_equal(nbd_pwrite(h, a, 1 << 20, (uint64_t)i % 60 << 20, 0), 0);
		assert_int_equal(nbd_pread(h, b, 1 << 20, (uint64_t)i % 60 << 20, 0), 0);
		assert_memory_equal(a, b, 1 << 20);
	}
	assert_int_equal(nbd_flush(h, 0), 0);
	nbd_shutdown(h, 0);
	nbd_close(h);
	status = end_nbd(&p);
	assert_true(WIFEXITED(status) && WEXITSTATUS(status) == 0);
	assert_int_equal(access(p.path, F_OK), -1);
	free(a);
	free(b);
}

/* The open that is to bring it back succeeds, but the answer does not come in time. */
static void test_nbd_program_does_not_take_itself_for_another(void **state)
{
	struct nbd_handle *h = nbd_create();
	static struct program p;
	uint8_t b[512];
	int status;

	start_nbd(&p, 300);
	assert_int_equal(nbd_connect_unix(h, p.path), 0);
	toy_open_unheard(toy, 1);
	toy_trouble(toy, 0, 0, 0, 10000);
	assert_int_equal(nbd_pread(h, b, sizeof(b), 0, 0), -1);
	nbd_close(h);
	toy_trouble(toy, 0, 0, 0, 0);
	await(&p.told, "the volume is neither served again nor given up");
	assert_true(p.back);
	status = end_nbd(&p);
	assert_true(WIFEXITED(status) && WEXITSTATUS(status) == 0);
}

#define T(name) cmocka_unit_test_setup_teardown(name, setup, teardown)

int main(void)
{
	const struct CMUnitTest tests[] = {
		T(test_waiting_calls),
		T(test_unknown_volume),
		T(test_many_threads_at_once),
		T(test_an_unreliable_server_is_not_noticed),
		T(test_the_end_waits_for_who_submits),
		T(test_the_end_waits_for_who_tells_of_it),
		T(test_overlapping_writes_of_two_threads_keep_their_order),
		T(test_lists_of_pieces_get_through_with_few_buffers),
		T(test_a_second_client_takes_the_volume),
		T(test_wrong_options_are_named),
		T(test_kinds_that_do_not_exist_are_refused),
		T(test_waiting_inside_a_callback_is_refused),
		T(test_a_child_process_is_refused),
		T(test_a_program_lends_its_thread),
		T(test_other_threads_are_served_by_the_lent_one),
		T(test_nbd_program_serves_until_it_is_told_to_end),
		T(test_nbd_program_does_not_take_itself_for_another),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
