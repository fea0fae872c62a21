// SPDX-License-Identifier: GPL-2.0-only
/* Installed as ashlar_rdma when the transport does not compile; see ../dkms-make. */
#include <linux/module.h>

static int __init asr_init(void)
{
	pr_err("ashlar_rdma: the RDMA transport did not compile for this kernel; see DKMS's make.log\n");
	return -EOPNOTSUPP;
}

module_init(asr_init);
MODULE_DESCRIPTION("RDMA transport for Ashlar volumes (disabled)");
MODULE_INFO(disabled, "yes");
MODULE_INFO(rdma_stack, ASR_STACK);
MODULE_LICENSE("GPL");
