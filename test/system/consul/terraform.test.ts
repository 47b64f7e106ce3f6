import { randomBytes } from "node:crypto";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { describe, expect } from "vitest";
import type { StartCluster } from "../../support/process/hosts.ts";
import { HOSTS } from "../../support/process/hosts.ts";
import { call } from "../../support/process/http.ts";
import type { Sandbox } from "../../support/process/sandbox-test.ts";
import { test } from "../../support/process/sandbox-test.ts";
import { holdUntil, isMissing, linesOfDocs, openStore, Program } from "./support/programs.ts";

/** Built-in resources alone, so that no provider is downloaded. */
const RESOURCES = `
variable "command" { default = "true" }
resource "terraform_data" "text" {
  input = sensitive(file("text"))
  provisioner "local-exec" { command = var.command }
}
output "text" {
  value     = terraform_data.text.output
  sensitive = true
}
`;

async function openProject(sandbox: Sandbox, start: StartCluster, name: string, ...settings: string[]) {
  const store = await openStore(sandbox, start, "ABC");
  const program = new Program(sandbox, name, store);
  const write = (file: string, text: string) => writeFileSync(join(program.folder, file), text);
  write("main.tf", linesOfDocs("Terraform and OpenTofu", store) + RESOURCES);
  await program.run("init", ...settings.map((setting) => `-backend-config=${setting}`));
  return {
    program,
    write,
    keys: async () => JSON.parse((await call(`${store.node.url}/v1/kv/?keys`)).text) as string[],
    stored: () => program.run("output", "-raw", "text"),
    async apply(text: string) {
      write("text", text);
      await program.run("apply", "-auto-approve");
    },
  };
}

for (const name of ["terraform", "tofu"]) {
  describe.skipIf(isMissing(name)).concurrent.for(HOSTS)(`${name} on %s`, ([, start]) => {
    test("the Terraform backend locks the state against a second run, separates workspaces, and supports destroy", async ({
      sandbox,
    }) => {
      const { program, write, keys, stored, apply } = await openProject(sandbox, start, name);
      write("text", "first");
      const first = program.start("apply", "-auto-approve", `-var=command=${holdUntil("end")}`);
      await first.line(/local-exec\): held$/);
      await expect(program.run("apply", "-auto-approve")).rejects.toThrow(/Error acquiring the state lock/);
      write("end", "");
      expect((await first.ended()).code).toBe(0);

      await program.run("workspace", "new", "other");
      await apply("second");
      expect(await stored()).toBe("second");
      await program.run("destroy", "-auto-approve");
      await program.run("workspace", "select", "default");
      await program.run("workspace", "delete", "other");
      expect(await stored()).toBe("first");
      expect(await keys()).toEqual(["terraform/shop"]);
    });

    test.for(["gzip=false", "gzip=true"])(
      "the Terraform backend stores a 3 MB state in chunks, %s",
      async (setting, { sandbox }) => {
        const { keys, stored, apply } = await openProject(sandbox, start, name, setting);
        // The Terraform state contains this value three times: as input, result and output.
        const large = randomBytes(750_000).toString("base64");
        await apply(large);
        expect((await keys()).filter((key) => key.includes("/tfstate.")).length).toBeGreaterThan(3);
        expect((await stored()) === large).toBe(true);
        await apply("small");
        expect(await keys()).toEqual(["terraform/shop"]);
      },
    );
  });
}
