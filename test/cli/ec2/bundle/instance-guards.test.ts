import { describe, expect, test } from "vitest";
import { hasTool } from "../../../support/process/find-tool.ts";
import { BootMachine } from "../support/boot-machine.ts";
import {
  expectMounted,
  expectRefused,
  loseFirstBlock,
  MIB,
  NOISE,
  patched,
  ZEROS,
} from "../support/boot-volumes.ts";

/** These tests check what an instance's scripts refuse to format, overwrite or delete. */

const CAN_RUN = process.platform === "linux" && hasTool("mkfs.ext4");

describe.runIf(CAN_RUN)("the boot script", { tags: "long" }, () => {
  test("mounts a file system as it is, and keeps the other lines of fstab", () => {
    using machine = new BootMachine(ZEROS);
    machine.shell('mkfs.ext4 -qF "$volume"; echo "UUID=1 / xfs defaults 0 0" >etc/fstab');
    expectMounted(machine);
    expect(machine.shell("head -n 1 etc/fstab")).toBe("UUID=1 / xfs defaults 0 0");
  });

  test("does not take another node's volume", () => {
    using machine = new BootMachine(ZEROS);
    machine.shell('mv "$volume" "$volume"0; ln "$volume"0 dev/sdf');
    const { status, output } = machine.run("RAFT_PATIENCE_SECONDS=0 opt/raft-lite/boot");
    expect([status, output]).toEqual([1, expect.stringContaining("is not attached")]);
  });

  test("does not format a marked volume whose mkfs has finished", () => {
    using machine = new BootMachine(ZEROS);
    machine.replace("mkfs.ext4", 'real "$@"; exit 1');
    expect(machine.boot().status).toBe(1);
    expect(machine.boot()).toEqual({ status: 0, output: expect.not.stringContaining("making") });
  });

  test.for(["at once", "after an interruption"])(
    "does not format a volume that lost its first block, if it was first mounted %s",
    (when) => {
      using machine = new BootMachine(NOISE);
      if (when !== "at once") {
        machine.replace("mkfs.ext4", 'real "$@"; exit 1');
        expect(machine.boot().status).toBe(1);
        machine.restore("mkfs.ext4");
      }
      expect(machine.boot().status).toBe(0);
      machine.shell(loseFirstBlock);
      expectRefused(machine);
    },
  );

  test.for([
    ["zeros with one other byte", patched(ZEROS, { [MIB - 1]: "01" })],
    ["noise with one sector of zeros", patched(NOISE, { [MIB - 512]: "00".repeat(512) })],
    ["noise, and then zeros", Buffer.from(NOISE).fill(0, MIB / 2)],
    ["zeros, and then noise", Buffer.from(NOISE).fill(0, 0, 4096)],
    [
      "zeros, and a signature at its end",
      patched(ZEROS, { [4 * MIB - 1024]: Buffer.from("Intel Raid ISM Cfg Sig. ").toString("hex") }),
    ],
    ["one random block, repeated", Buffer.alloc(4 * MIB, NOISE.subarray(0, 4096))],
    ["all byte values in turn", Buffer.from(ZEROS.map((_, at) => at))],
    ["less than a MiB of zeros", ZEROS.subarray(0, MIB - 512)],
    ["less than a MiB of noise", NOISE.subarray(0, MIB - 512)],
  ] as const)("refuses a volume that reads as %s", ([, content]) => {
    using machine = new BootMachine(content);
    expectRefused(machine);
  });

  test.for([
    ["at once", "exit 1"],
    ["half way", 'real "$@" | head -n 1024; exit 1'],
  ] as const)("refuses a volume whose read fails %s", ([, failing]) => {
    using machine = new BootMachine(ZEROS);
    machine.replace("od", failing);
    expectRefused(machine);
  });

  test.for([
    ["gzip", "1f8b0800"],
    ["xz", "fd377a585a00"],
    ["zstd", "28b52ffd"],
    ["bzip2", "425a6839"],
    ["zip", "504b0304"],
    ["7z", "377abcaf271c"],
    ["lz4", "04224d18"],
    ["lzip", "4c5a4950"],
    ["rar", "526172211a07"],
    ["OpenSSL", "53616c7465645f5f"],
    ["age", "6167652d656e63"],
    ["OpenPGP with a passphrase", "8c0d0409"],
    ["OpenPGP with an ECDH key", "845e03000102030405060712"],
    ["OpenPGP with an RSA key", "85010c03"],
  ] as const)("refuses noise that begins like a file of %s", ([, header]) => {
    using machine = new BootMachine(patched(NOISE, { 0: header }));
    // Judging a MiB takes most of a boot's time.
    machine.replace("od", '[[ $* == *-N1M* ]] || real "$@"');
    machine.replace("awk", "echo noise");
    expectRefused(machine);
  });
});

describe.runIf(CAN_RUN)("the scripts of a release", { tags: "long" }, () => {
  const RELEASES = "opt/raft-lite/releases";

  /** Returns a machine that runs the release `old` and still has `older`, and the installation of the release `new`. */
  function updating() {
    const machine = new BootMachine(new Uint8Array());
    for (const name of ["getent", "useradd", "chown", "dnf", "journalctl", "curl"]) machine.replace(name, "");
    machine.replace("install", '[ "$1" = -d ] || real "$@"');
    const install = machine.add("install.sh", `${RELEASES}/new`);
    machine.shell(`
      mkdir -p ${RELEASES}/{old,older} var/lib/raft-lite/node
      echo data >var/lib/raft-lite/node/log
      for file in ${RELEASES}/{old,new}/{node,raft-lite,raft-lite.service,fetch}; do cp bin/curl $file; done
      ln -s ~/${RELEASES}/old opt/raft-lite/current
      echo RAFT_PATIENCE_SECONDS=0 >>etc/raft-lite/node.env`);
    const state = () =>
      machine
        .shell(`basename $(readlink opt/raft-lite/current); ls ${RELEASES}; cat var/lib/raft-lite/node/log`)
        .split("\n")
        .join(" ");
    return { machine, install, state };
  }

  test("an installation keeps the data and the release before it", () => {
    const { machine, install, state } = updating();
    using _ = machine;
    expect([install().status, state()]).toEqual([0, "new new old data"]);
  });

  test.for([
    ["the data volume is not mounted", "mountpoint", "exit 1", "is not mounted"],
    [
      "the new one does not answer",
      "curl",
      "[[ $(readlink ~/opt/raft-lite/current) == */old ]]",
      "the previous release is running",
    ],
  ] as const)("the old release stays if %s", ([, program, commands, reason]) => {
    const { machine, install, state } = updating();
    using _ = machine;
    machine.replace(program, commands);
    expect(install()).toEqual({ status: 1, output: expect.stringContaining(reason) });
    expect(state()).toBe("old new old older data");
  });

  /** Like `updating`, before the new release has its Node. That Node runs only if the file `libatomic` exists. */
  function updatingWithoutNode() {
    const { machine, install, state } = updating();
    machine.replace("uname", "echo aarch64");
    machine.replace("aws", 'cp ~/"$(basename "$3")" "$4"');
    machine.replace("dnf", '[ "$*" = "install -y -q libatomic" ] && touch ~/libatomic');
    machine.replace("sleep", "");
    machine.replace("systemctl", "touch ~/restarted");
    machine.shell(`
      rm ${RELEASES}/new/node
      for name in x86_64 aarch64; do
        mkdir -p node-$name/{bin,lib/bin}; touch node-$name/lib/bin/node
        printf '#!/bin/sh\\ncat ~/libatomic && echo %s' $name >node-$name/bin/node; chmod +x node-$name/bin/node
        tar -czf $name.tar.gz node-$name
        echo $name $(sha256sum <$name.tar.gz | cut -c-64) s3://bucket/$name.tar.gz >>${RELEASES}/new/node-tarballs
      done`);
    return { machine, install, state };
  }

  test.for([
    ["installs libatomic", ""],
    ["needs no dnf if it has libatomic", "touch libatomic; echo exit 1 >bin/dnf"],
  ] as const)("a release fetches the Node for its machine, and %s", ([, prepare]) => {
    const { machine, install } = updatingWithoutNode();
    using _ = machine;
    machine.shell(prepare);
    expect(install().status).toBe(0);
    expect(machine.shell("opt/raft-lite/current/node")).toBe("aarch64");
  });

  test.for([
    ["its Node cannot be fetched", "rm aarch64.tar.gz", "cannot be fetched"],
    ["its Node has another checksum", "cp x86_64.tar.gz aarch64.tar.gz", "nothing of it is used"],
    ["it names no Node", `rm ${RELEASES}/new/node-tarballs`, "names no Node for aarch64"],
    ["dnf cannot install libatomic", "echo exit 1 >bin/dnf", "Node needs libatomic"],
  ] as const)("a release does not even restart the old one if %s", ([, prepare, reason]) => {
    const { machine, install, state } = updatingWithoutNode();
    using _ = machine;
    machine.shell(prepare);
    expect(install()).toEqual({ status: 1, output: expect.stringContaining(reason) });
    expect([state(), machine.run("ls restarted").status]).toEqual(["old new old older data", 2]);
  });

  /** Like `updating`, for the first installation on an instance that was told to restore a backup. */
  function restoring() {
    const { machine, install } = updating();
    machine.replace("aws", 'echo backup >"$4"');
    machine.replace("raft-lite", '[ "$1" != restore ] || cp "$2" "$4/raft.sqlite"');
    machine.shell(`
      cp bin/raft-lite ${RELEASES}/new
      rm opt/raft-lite/current var/lib/raft-lite/node/log
      echo RAFT_RESTORE_FROM=s3://bucket/key >>etc/raft-lite/node.env`);
    return { machine, install, data: () => machine.shell("cd var/lib/raft-lite; grep -r . || true") };
  }

  test.for([
    ["an empty volume", "", "node/raft.sqlite:backup"],
    ["a volume with data", "echo data >var/lib/raft-lite/node/raft.sqlite", "node/raft.sqlite:data"],
    [
      "a volume that was wiped after the first installation",
      `ln -s ~/${RELEASES}/old opt/raft-lite/current`,
      "",
    ],
  ] as const)(
    "only the first installation restores, and only onto an empty volume: %s",
    ([, prepare, left]) => {
      const { machine, install, data } = restoring();
      using _ = machine;
      machine.shell(prepare);
      expect([install().status, data()]).toEqual([0, left]);
    },
  );

  test.for([
    ["download", "bin/aws", "cannot be fetched"],
    ["restore", `${RELEASES}/new/raft-lite`, "cannot be restored"],
  ] as const)("the node does not start if the %s of its backup fails", ([, program, reason]) => {
    const { machine, install, data } = restoring();
    using _ = machine;
    machine.shell(`printf '#!/bin/sh\\n[ "$1" = --version ]' >${program}`);
    expect(install()).toEqual({ status: 1, output: expect.stringContaining(reason) });
    expect([data(), machine.run("ls opt/raft-lite/current").status]).toEqual(["", 2]);
  });

  test("a download with another checksum is not installed", () => {
    using machine = new BootMachine(new Uint8Array());
    machine.replace("aws", 'cp ~/bundle.tar.gz "$4"');
    machine.shell("install /dev/null install.sh; tar -czf bundle.tar.gz install.sh");
    const { status, output } = machine.run(`opt/raft-lite/real-fetch bucket key ${"0".repeat(64)} region`);
    expect([status, output]).toEqual([1, expect.stringContaining("nothing of it is used")]);
    expect(machine.shell(`ls -A ${RELEASES}`)).toBe("");
  });

  test("a backup that fails half way overwrites no earlier one", () => {
    using machine = new BootMachine(new Uint8Array());
    const backUp = machine.add("backup", "bin");
    machine.shell(
      "mkdir -p run/raft-lite var/tmp var/lib/raft-lite; touch run/raft-lite/secret uploads; echo s3://safe >etc/raft-lite/backup-to",
    );
    machine.replace("aws", 'echo "$4" >>~/uploads');
    machine.replace("raft-lite", 'echo half >"$2"; exit 1');
    expect([backUp().status, machine.shell("cat uploads")]).toEqual([1, ""]);
    machine.replace("raft-lite", 'echo whole >"$2"');
    expect(backUp().status).toBe(0);
    expect(machine.shell("cat uploads")).toMatch(
      /^s3:..safe.hour-\d\d\.backup\.gz\ns3:..safe.day-\d\d\.backup\.gz$/,
    );
  });

  test.for([
    ["111122223333", 0, 2],
    ["999988887777", 1, 0],
  ] as const)("a backup goes only to a bucket of the expected owner: %s", ([owner, status, uploads]) => {
    using machine = new BootMachine(new Uint8Array());
    const backUp = machine.add("backup", "bin");
    machine.shell(`
      mkdir -p run/raft-lite var/tmp var/lib/raft-lite; touch run/raft-lite/secret uploads
      echo s3://safe/raft >etc/raft-lite/backup-to; echo ${owner} >etc/raft-lite/backup-owner
      echo RAFT_PATIENCE_SECONDS=0 >>etc/raft-lite/node.env`);
    machine.replace("raft-lite", 'echo whole >"$2"');
    machine.replace(
      "aws",
      'if [ "$1" = s3 ]; then echo >>~/uploads; else [[ $* == *" --bucket safe --key raft/"*" --expected-bucket-owner 111122223333 "* ]]; fi',
    );
    expect([backUp().status, Number(machine.shell("wc -l <uploads"))]).toEqual([status, uploads]);
  });

  test.for([
    ["fails", "echo half; exit 1"],
    ["returns nothing", ""],
  ] as const)("the secret is not overwritten if SSM %s", ([, commands]) => {
    using machine = new BootMachine(new Uint8Array());
    machine.add("fetch-secret", "bin");
    for (const name of ["install", "chown", "sleep"]) machine.replace(name, "");
    machine.replace("aws", commands);
    machine.shell("mkdir -p run/raft-lite; echo earlier >run/raft-lite/secret");
    machine.shell("set -a; . etc/raft-lite/node.env; fetch-secret");
    expect(machine.shell("cat run/raft-lite/secret")).toBe("earlier");
  });
});
