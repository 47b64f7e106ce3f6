import { cloudflareTest } from "@cloudflare/vitest-plugin";
import { defineConfig } from "vitest/config";

const inWorkerd = (name: string) => ({
  root: `workers/${name}`,
  plugins: [cloudflareTest({ wrangler: { configPath: "wrangler.jsonc" } })],
  test: { name, testTimeout: 60_000 },
});

export default defineConfig({
  test: {
    projects: [
      "examples/seats",
      inWorkerd("objects"),
      inWorkerd("backups"),
      inWorkerd("backup-recipe"),
      { test: { name: "node", dir: "node", testTimeout: 60_000 } },
    ],
  },
});
