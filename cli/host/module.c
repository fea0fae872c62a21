// SPDX-License-Identifier: MIT
/* Checks that the kernel client's module can be built and loaded. */
#include <glob.h>
#include <stdlib.h>
#include <string.h>
#include <sys/utsname.h>
#include <unistd.h>

#include "cli/host/host.h"
#include "common/base/clean.h"
#include "common/io/host/kernels.h"
#include "server/link/module.h"

#define DKMS_RECORD "/var/lib/dkms/ashlar-sdc/" ASHLAR_VERSION
#define RUN_INSTALL "as root run `/usr/libexec/ashlar/kernel-module install`"
#define SECURE_BOOT "/sys/firmware/efi/efivars/SecureBoot-8be4df61-93ca-11d2-aa0d-00e098032b8c"
#define ENROLLED_KEYS "/sys/firmware/efi/mok-variables/MokListRT"
#define KEYS_MAX_BYTES (256u << 10)
#define EFI_ATTRIBUTE_BYTES 4

/* A module that was built elsewhere needs no tools on this host. */
static enum host_state without_tools(void)
{
	return access("/sys/module/ashlar_sdc", F_OK) ? HOST_FAILED : HOST_WARNING;
}

/* The rule of BUILD_EXCLUSIVE_KERNEL in dkms.conf. */
static bool is_supported(const char *release)
{
	return strverscmp(release, "6.1") >= 0 ||
	       (!strncmp(release, "5.14.", 5) && strstr(release, ".el9"));
}

struct host_result host_check_kernel_headers(void)
{
	static const char *const install[] = {
		[HOST_DEBIAN] = "as root, run `apt install linux-headers-",
		[HOST_PROXMOX] =
			"as root, run `apt install proxmox-default-headers proxmox-headers-",
		[HOST_RED_HAT] = "as root, run `dnf install kernel-devel-",
		[HOST_OTHER] = "install the headers of Linux `",
	};
	struct utsname system = {0};
	char path[128], remedy[200];

	uname(&system);
	if (!is_supported(system.release))
		return host_result(HOST_FAILED,
				   "boot Linux 6.1 or later (on Ubuntu 22.04, "
				   "linux-generic-hwe-22.04), or attach volumes with NVMe/TCP",
				   "the module does not support Linux %s", system.release);
	snprintf(path, sizeof(path), "/lib/modules/%s/build/Makefile", system.release);
	if (!access(path, F_OK))
		return host_result(HOST_OK, NULL, "installed for Linux %s", system.release);
	snprintf(remedy, sizeof(remedy), "%s%s`", install[host_family()], system.release);
	return host_result(without_tools(), remedy, "not installed for Linux %s", system.release);
}

/* Registered but not built: an upgrade has left the previous release's module in place. */
static bool is_outdated(const char *kernel)
{
	char path[160];

	snprintf(path, sizeof(path), DKMS_RECORD "/%s", kernel);
	return !access(DKMS_RECORD, F_OK) && access(path, F_OK);
}

/* A failed build does not fail the package's installation, so it is reported here. */
static struct host_result check_build(void)
{
	static const char remedy[] = "with the kernel's headers installed, " RUN_INSTALL;
	struct utsname system = {0};
	char newer[160];

	uname(&system);
	if (access("/usr/src/ashlar-sdc-" ASHLAR_VERSION, F_OK))
		return host_result(HOST_OK, NULL, "installed");
	if (!ash_kernel_has_module(system.release))
		return host_result(without_tools(), remedy, "the module is not built for Linux %s",
				   system.release);
	if (ash_kernels_without_module(newer, sizeof(newer)))
		return host_result(HOST_FAILED, remedy,
				   "the module is not built for Linux %s, which a reboot may start",
				   newer);
	if (is_outdated(system.release))
		return host_result(HOST_WARNING, remedy, "Linux %s has an older release's module",
				   system.release);
	return host_result(HOST_OK, NULL, "installed");
}

struct host_result host_check_rdma_module(void)
{
	glob_t adapters;

	if (server_module_run("check-transport").code == ASH_E_STATE)
		return host_result(HOST_FAILED, RUN_INSTALL ", or set ASHLAR_TRANSPORT=auto",
				   "the transport is rdma, but ashlar_rdma is not built for the "
				   "running kernel or a newer one");
	if (glob("/sys/class/infiniband/*", 0, NULL, &adapters))
		return host_result(HOST_OK, NULL, "no adapter");
	globfree(&adapters);
	if (!access("/sys/module/ashlar_rdma", F_OK))
		return host_result(HOST_OK, NULL, "ashlar_rdma is loaded");
	if (access("/sys/module/ashlar_sdc", F_OK))
		return host_result(HOST_OK, NULL, "the kernel client is not loaded");
	return host_result(HOST_WARNING,
			   RUN_INSTALL
			   " and `systemctl start ashlar-sdc-module`; after an upgrade, reboot",
			   "ashlar_rdma is not loaded, so the kernel client cannot use RDMA");
}

struct host_result host_check_dkms(void)
{
	static const char *const install[] = {
		[HOST_DEBIAN] = "as root, run `apt install dkms`",
		[HOST_PROXMOX] = "as root, run `apt install dkms`",
		[HOST_RED_HAT] = "enable EPEL, then as root run `dnf install dkms`",
		[HOST_OTHER] = "install dkms",
	};

	if (access("/usr/sbin/dkms", F_OK) && access("/usr/bin/dkms", F_OK))
		return host_result(without_tools(), install[host_family()], "not installed");
	return check_build();
}

static bool needs_signature(void)
{
	char text[128];

	if (host_read(SECURE_BOOT, text, sizeof(text)) > EFI_ATTRIBUTE_BYTES &&
	    text[EFI_ATTRIBUTE_BYTES] == 1)
		return true;
	if (host_read("/sys/kernel/security/lockdown", text, sizeof(text)) &&
	    !strstr(text, "[none]"))
		return true;
	return host_read("/sys/module/module/parameters/sig_enforce", text, sizeof(text)) &&
	       *text == 'Y';
}

/* The certificate with which DKMS signs modules. Ubuntu has its own. */
static const char *dkms_certificate(void)
{
	static const char ubuntu[] = "/var/lib/shim-signed/mok/MOK.der";

	return access(ubuntu, F_OK) ? "/var/lib/dkms/mok.pub" : ubuntu;
}

struct host_result host_check_secure_boot(void)
{
	ash_auto_free char *keys = ash_xcalloc(1, KEYS_MAX_BYTES);
	const char *path = dkms_certificate();
	char certificate[8192], remedy[200];
	size_t bytes, keys_bytes;

	if (!needs_signature())
		return host_result(HOST_OK, NULL, "the kernel accepts unsigned modules");
	if (!access("/sys/module/ashlar_sdc", F_OK))
		return host_result(HOST_OK, NULL, "modules must be signed; ashlar_sdc is loaded");
	bytes = host_read(path, certificate, sizeof(certificate));
	keys_bytes = host_read(ENROLLED_KEYS, keys, KEYS_MAX_BYTES);
	if (bytes && memmem(keys, keys_bytes, certificate, bytes))
		return host_result(HOST_OK, NULL, "modules must be signed; DKMS's key is enrolled");
	snprintf(remedy, sizeof(remedy),
		 "after DKMS has built the module, run `mokutil --import %s` as root and reboot; "
		 "or sign the module with an enrolled key and load it",
		 path);
	if (!keys_bytes)
		return host_result(HOST_WARNING, remedy,
				   "modules must be signed, and the enrolled keys cannot be read");
	return host_result(HOST_FAILED, remedy,
			   "modules must be signed, and DKMS's key is not enrolled");
}
