import { cloudflareTest } from "@cloudflare/vitest-plugin";
import { defineConfig } from "vitest/config";

export default defineConfig({
  plugins: [
    cloudflareTest({
      wrangler: { configPath: "./wrangler.toml" },
      miniflare: {
        bindings: {
          ADMIN_TOKEN: "test-token",
          PASSWORDS: "ann:ann-password,bob:bob-password,cy:cy-password",
          SIGNING_KEY: "test-key",
        },
      },
    }),
  ],
  // Longer than the 10 s for which a call retries the group's members.
  test: { testTimeout: 20_000 },
});
