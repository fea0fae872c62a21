// SPDX-License-Identifier: MIT
/* The agent of the kernel client, between the core in its fake world and a module that is ours. */
#include <errno.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "common/base/gate.h"
#include "common/io/host/kernel_tag.h"
#include "proto/uapi/ashlar_ctl.h"
#include "sdc/agent/agent.h"
#include "tests/unit/sdc/fake.h"

int __wrap_ioctl(int fd, unsigned long cmd, ...);

static struct fake f;
static struct agent *agent;
static struct ash_ctl_volume dev; /* the only one; volume 0: none */
static bool held;		  /* somebody has it open */
static unsigned made, revived;	  /* a device; an epoch for what waited in one that lives */
static uint32_t version;	  /* of the module */
static bool refuses_tags;
static uint32_t tag_told;
static uint64_t sdc_told;		   /* to it */
static bool multipath;			   /* the module knows the address commands */
static struct ash_ctl_addresses addresses; /* the last that it got */
static uint64_t exclusive_told;
static const struct ash_marking marking;
static int exclusive_error; /* errno of ASH_CTL_EXCLUSIVE */

static int fails(int code)
{
	errno = code;
	return -1;
}

static int map(struct ash_ctl_volume *v)
{
	if (dev.volume)
		return fails(EEXIST);
	assert_int_equal(sdc_told, one_sdc); /* else servers refuse its I/O */
	dev = *v;
	made++;
	return 0;
}

static int update(const struct ash_ctl_volume *v)
{
	uint32_t dead = dev.flags & ASH_CTL_VOL_DEAD;

	if (!dev.volume)
		return fails(ENOENT);
	revived += v->epoch > dev.epoch && !dead;
	dev = *v;
	dev.flags |= dead;
	return 0;
}

static int unmap(void)
{
	if (!dev.volume || held)
		return fails(held ? EBUSY : ENOENT);
	dev = (struct ash_ctl_volume){0};
	return 0;
}

static int list(struct ash_ctl_list *l)
{
	struct ash_ctl_state *s = (void *)(uintptr_t)l->states;

	l->count = dev.volume != 0;
	if (l->count && l->room)
		*s = (struct ash_ctl_state){.v = dev, .openers = held};
	return 0;
}

/* A module that does not know of pools of devices refuses them. */
static int devices(const struct ash_ctl_devices *in)
{
	const struct ash_ctl_device *d = (const void *)(uintptr_t)in->devices;

	for (uint32_t i = 0; i < in->count; i++)
		if ((d[i].pool != 0) != (version > ASH_CTL_VERSION_MIN))
			return fails(EINVAL);
	return 0;
}

static int told_system(const struct ash_ctl_system *sys)
{
	if (sdc_told && sdc_told != sys->sdc && dev.volume)
		return fails(EBUSY);
	if (refuses_tags && sys->kernel_tag)
		return fails(EINVAL);
	tag_told = sys->kernel_tag;
	sdc_told = sys->sdc;
	return 0;
}

int __wrap_ioctl(int fd, unsigned long cmd, ...)
{
	va_list args;
	void *arg;

	va_start(args, cmd);
	arg = va_arg(args, void *);
	va_end(args);
	switch (cmd) {
	case ASH_CTL_INFO:
		*(struct ash_ctl_info *)arg = (struct ash_ctl_info){.version = version};
		return 0;
	case ASH_CTL_SYSTEM:
		return told_system(arg);
	case ASH_CTL_DEVICES:
		return devices(arg);
	case ASH_CTL_MAP:
		return map(arg);
	case ASH_CTL_UPDATE:
		return update(arg);
	case ASH_CTL_UNMAP:
		return unmap();
	case ASH_CTL_LIST:
		return list(arg);
	case ASH_CTL_PATHS:
		return multipath ? 0 : fails(ENOTTY);
	case ASH_CTL_ADDRESSES:
		addresses = *(struct ash_ctl_addresses *)arg;
		return multipath ? 0 : fails(ENOTTY);
	case ASH_CTL_EXCLUSIVE:
		if (exclusive_error)
			return fails(exclusive_error);
		exclusive_told = ((struct ash_ctl_exclusive *)arg)->mapping_version;
		return 0;
	default:
		return 0; /* pools, rows */
	}
}

/* A device of a former agent waits, and its host has heard of the map as it is now. */
static int setup(void **state)
{
	fake_init(&f, 1);
	f.features |= *state ? *(const uint64_t *)*state : 0;
	exclusive_told = 0;
	exclusive_error = 0;
	fake_sdc(&f, NULL);
	fake_run(&f, FAKE_SEC, NULL);
	f.epoch = f.version;
	dev = (struct ash_ctl_volume){.volume = ONE_VOLUME, .node = ONE_NODE, .epoch = f.epoch};
	held = true;
	made = revived = 0;
	sdc_told = 0;
	multipath = true;
	addresses.count = 0;
	version = ASH_CTL_VERSION;
	return 0;
}

/* As main.c does, but in smaller steps than a message takes. */
static void run(uint64_t ns)
{
	for (uint64_t end = f.now + ns; f.now < end;) {
		fake_run(&f, f.latency_ns / 2, NULL);
		agent_turn(agent);
		agent_tick(agent);
	}
}

/* Unmapped, it goes, and the core has nothing open when it ends. */
static int teardown(void **state)
{
	held = f.mapped = false;
	fake_commit(&f, true);
	run(FAKE_SEC);
	assert_int_equal(dev.volume, 0);
	agent_free(agent);
	fake_done(&f);
	one_sdc = ONE_SDC;
	return 0;
}

static void test_a_device_goes_on_under_a_new_agent(void **state)
{
	fake_commit(&f, true);
	fake_run(&f, FAKE_SEC, NULL);
	agent = agent_new(0, f.sdc, 0, ASH_MODE_TCP, TLS_OLD_MODULE, &marking);
	run(FAKE_SEC);
	assert_int_equal(f.opens, 0); /* nor has anybody lost the volume */
	assert_int_equal(dev.epoch, f.epoch);
	assert_int_equal(dev.size, f.size);
	assert_false(dev.flags & ASH_CTL_VOL_DEAD);
	assert_int_equal(made, 0);
}

/* Somebody else has had its volume. What waits in the device must not come on top of his data. */
static void is_given_up(void)
{
	fake_run(&f, FAKE_SEC, NULL);
	agent = agent_new(0, f.sdc, 0, ASH_MODE_TCP, TLS_OLD_MODULE, &marking);
	run(FAKE_SEC);
	assert_int_equal(revived, 0);
	assert_true(dev.flags & ASH_CTL_VOL_DEAD);
	held = false;
	run(FAKE_SEC);
	assert_int_equal(made, 1);
	assert_int_equal(revived, 0);
	assert_int_equal(dev.epoch, f.epoch);
	assert_false(dev.flags & ASH_CTL_VOL_DEAD);
}

static void test_a_device_whose_volume_was_mapped_anew_is_given_up(void **state)
{
	fake_commit(&f, true); /* unmapped, and used elsewhere */
	fake_commit(&f, true);
	f.created = f.epoch = f.version;
	is_given_up();
}

static void test_a_device_whose_volume_was_opened_by_others_is_given_up(void **state)
{
	fake_commit(&f, true);
	f.epoch = f.version;
	is_given_up();
}

/* The agent before ended when the MDM knew of the new epoch, and the device did not. */
static void test_a_device_whose_epoch_was_being_renewed_goes_on(void **state)
{
	f.renewed = f.epoch;
	fake_commit(&f, true);
	f.epoch = f.version;
	fake_run(&f, FAKE_SEC, NULL);
	agent = agent_new(0, f.sdc, 0, ASH_MODE_TCP, TLS_OLD_MODULE, &marking);
	run(FAKE_SEC);
	assert_int_equal(f.opens, 0);
	assert_int_equal(dev.epoch, f.epoch);
	assert_false(dev.flags & ASH_CTL_VOL_DEAD);
	assert_int_equal(made, 0);
}

/* The renewal of the agent before and its retry reach the MDM only now. */
static void test_a_device_follows_the_late_renewals_of_a_dead_agent(void **state)
{
	test_a_device_goes_on_under_a_new_agent(state);
	f.renewed = f.epoch;
	for (unsigned retry = 0; retry < 2; retry++) {
		fake_commit(&f, true);
		f.epoch = f.version;
		run(FAKE_SEC);
		assert_false(dev.flags & ASH_CTL_VOL_DEAD);
		assert_int_equal(dev.epoch, f.epoch);
	}
	assert_int_equal(f.opens, 0);
	/* Another process opens the volume, and renews that open. */
	fake_commit(&f, false);
	f.renewed = f.version;
	fake_commit(&f, true);
	f.epoch = f.version;
	run(FAKE_SEC);
	assert_true(dev.flags & ASH_CTL_VOL_DEAD);
}

/* Its old device goes when nobody has it open any more; only then the module takes the number. */
static void test_an_sdc_that_was_added_again_gets_its_devices_back(void **state)
{
	test_a_device_goes_on_under_a_new_agent(state);
	f.mapped = false;
	f.removed = true;
	one_sdc += 7;
	fake_commit(&f, true);
	run(FAKE_SEC);
	f.mapped = true;
	fake_commit(&f, true);
	f.created = f.epoch = f.version;
	run(FAKE_SEC);
	assert_int_equal(made, 0);
	held = false;
	run(FAKE_SEC);
	assert_int_equal(made, 1);
	assert_false(dev.flags & ASH_CTL_VOL_DEAD);
}

/* Another one may have its name by now. */
static void test_a_volume_that_was_just_renamed(void **state)
{
	f.renamed = true;
	test_a_device_goes_on_under_a_new_agent(state);
}

static void test_a_module_of_the_release_before(void **state)
{
	version = ASH_CTL_VERSION_MIN;
	test_a_device_goes_on_under_a_new_agent(state);
}

static void test_the_module_gets_the_kernel_tag(void **state)
{
	assert_int_equal(setenv("ASHLAR_KERNEL_ID", "one", 1), 0);
	test_a_device_goes_on_under_a_new_agent(state);
	assert_int_not_equal(tag_told, 0);
	assert_int_equal(tag_told, ash_kernel_tag());
}

static void test_a_client_in_a_vm_sends_only_a_configured_tag(void **state)
{
	assert_int_equal(unsetenv("ASHLAR_KERNEL_ID"), 0);
	assert_int_equal(ash_client_kernel_tag(true), 0);
	assert_int_equal(ash_client_kernel_tag(false), ash_kernel_tag());
	assert_int_equal(setenv("ASHLAR_KERNEL_ID", "one", 1), 0);
	assert_int_not_equal(ash_client_kernel_tag(true), 0);
}

static void test_a_module_that_refuses_kernel_tags(void **state)
{
	assert_int_equal(setenv("ASHLAR_KERNEL_ID", "one", 1), 0);
	refuses_tags = true;
	test_a_device_goes_on_under_a_new_agent(state);
	refuses_tags = false;
	assert_int_equal(tag_told, 0);
}

static void test_the_module_gets_addresses_and_transport(void **state)
{
	test_a_device_goes_on_under_a_new_agent(state);
	assert_int_equal(addresses.count, 1);
	assert_int_equal(addresses.mode, ASH_MODE_TCP);
	assert_int_equal(addresses.address[0].port, FAKE_PORT);
}

static void test_a_module_without_multipath(void **state)
{
	multipath = false;
	test_a_device_goes_on_under_a_new_agent(state);
	assert_int_equal(addresses.count, 0);
}

static void share(void)
{
	f.unaware = f.shared = true;
	fake_commit(&f, true);
	run(3 * FAKE_SEC);
}

static void test_sharing_is_confirmed_only_when_the_module_knows(void **state)
{
	test_a_device_goes_on_under_a_new_agent(state);
	assert_int_not_equal(exclusive_told, 0);
	exclusive_error = ENOENT;
	share();
	assert_true(f.unaware);
	exclusive_error = 0;
	run(3 * FAKE_SEC);
	assert_int_equal(exclusive_told, 0);
	assert_false(f.unaware);
}

static void test_sharing_is_confirmed_for_a_module_that_flushes_all_pgs(void **state)
{
	exclusive_error = ENOTTY;
	test_a_device_goes_on_under_a_new_agent(state);
	share();
	assert_false(f.unaware);
}

static void test_no_mapping_is_exclusive_before_the_upgrade(void **state)
{
	test_a_device_goes_on_under_a_new_agent(state);
	assert_int_equal(exclusive_told, 0);
}

int main(void)
{
	uint64_t upgraded = ASH_GATE_CONFIRMED_SHARING;
	const struct CMUnitTest tests[] = {
		cmocka_unit_test_prestate_setup_teardown(
			test_sharing_is_confirmed_only_when_the_module_knows, setup, teardown,
			&upgraded),
		cmocka_unit_test_prestate_setup_teardown(
			test_sharing_is_confirmed_for_a_module_that_flushes_all_pgs, setup,
			teardown, &upgraded),
		cmocka_unit_test_setup_teardown(test_no_mapping_is_exclusive_before_the_upgrade,
						setup, teardown),
		cmocka_unit_test_setup_teardown(test_the_module_gets_addresses_and_transport, setup,
						teardown),
		cmocka_unit_test(test_a_client_in_a_vm_sends_only_a_configured_tag),
		cmocka_unit_test_setup_teardown(test_the_module_gets_the_kernel_tag, setup,
						teardown),
		cmocka_unit_test_setup_teardown(test_a_module_that_refuses_kernel_tags, setup,
						teardown),
		cmocka_unit_test_setup_teardown(test_a_module_without_multipath, setup, teardown),
		cmocka_unit_test_setup_teardown(test_a_device_goes_on_under_a_new_agent, setup,
						teardown),
		cmocka_unit_test_setup_teardown(test_a_module_of_the_release_before, setup,
						teardown),
		cmocka_unit_test_setup_teardown(test_a_volume_that_was_just_renamed, setup,
						teardown),
		cmocka_unit_test_setup_teardown(
			test_a_device_whose_volume_was_mapped_anew_is_given_up, setup, teardown),
		cmocka_unit_test_setup_teardown(test_a_device_whose_epoch_was_being_renewed_goes_on,
						setup, teardown),
		cmocka_unit_test_setup_teardown(
			test_a_device_follows_the_late_renewals_of_a_dead_agent, setup, teardown),
		cmocka_unit_test_setup_teardown(
			test_an_sdc_that_was_added_again_gets_its_devices_back, setup, teardown),
		cmocka_unit_test_setup_teardown(
			test_a_device_whose_volume_was_opened_by_others_is_given_up, setup,
			teardown),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
