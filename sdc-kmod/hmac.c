// SPDX-License-Identifier: GPL-2.0-only
/* HMAC for handshakes. The transform is allocated at load time: reconnects run under reclaim. */
#include "kmod_int.h"

#include <crypto/algapi.h>
#include <crypto/hash.h>
#include <linux/mutex.h>

static DEFINE_MUTEX(hmac_lock); /* the key is part of the transform */
static struct crypto_shash *hmac;

bool ash_hmac_sha256(const u8 key[ASH_AUTH_KEY_BYTES], const void *data, size_t bytes,
		     u8 ret_mac[ASH_AUTH_PROOF_BYTES])
{
	int err;

	mutex_lock(&hmac_lock);
	err = crypto_shash_setkey(hmac, key, ASH_AUTH_KEY_BYTES);
	if (!err)
		err = crypto_shash_tfm_digest(hmac, data, bytes, ret_mac);
	mutex_unlock(&hmac_lock);
	return !err;
}

bool ash_equal_constant_time(const void *a, const void *b, size_t bytes)
{
	return !crypto_memneq(a, b, bytes);
}

int ask_hmac_init(void)
{
	hmac = crypto_alloc_shash("hmac(sha256)", 0, 0);
	if (IS_ERR(hmac))
		pr_err("hmac(sha256) is unavailable; enable CRYPTO_HMAC and CRYPTO_SHA256\n");
	return PTR_ERR_OR_ZERO(hmac);
}

void ask_hmac_exit(void)
{
	crypto_free_shash(hmac);
}
