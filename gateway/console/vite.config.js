// SPDX-License-Identifier: MIT
const gateway = process.env.ASHLAR_GATEWAY;

export default {
  // The gateway serves one flat directory, and its content security policy forbids inlined assets.
  build: { assetsDir: "", assetsInlineLimit: 0, emptyOutDir: true },
  server: { proxy: gateway && { "/ashlar": gateway } },
};
