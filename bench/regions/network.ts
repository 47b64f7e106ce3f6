import { execFileSync, spawn } from "node:child_process";
import { once } from "node:events";
import { Child } from "../support/child.ts";
import type { BenchHost } from "../systems/clusters.ts";
import { MEMBERS } from "../systems/clusters.ts";
import type { LinkSettings, links } from "./links-child.ts";

/** Attaches to the TUN device `wan` and runs its arguments, which inherit the descriptor. Node has no `ioctl` for that. */
const ATTACH = `
  use Fcntl;
  $^F = 1000;
  my ($TUNSETIFF, $TUN_WITHOUT_HEADER) = (0x400454ca, 0x1001);
  sysopen(my $tun, "/dev/net/tun", O_RDWR | O_NONBLOCK) or die "/dev/net/tun: $!";
  ioctl($tun, $TUNSETIFF, my $request = pack("Z16 s x22", "wan", $TUN_WITHOUT_HEADER)) or die "wan: $!";
  $ENV{TUN_DEVICES} .= " " . fileno($tun);
  exec @ARGV;`;
const SUBNET = "192.0.2";
const CLIENT = `${SUBNET}.100`;

function ip(wrapper: readonly string[], lines: readonly string[]): void {
  const [command, ...args] = [...wrapper, "ip", "-batch", "-"];
  execFileSync(command!, args, { input: `${lines.join("\n")}\n` });
}

/**
 * Creates a network namespace for each member, with delayed links between them. The caller must have a namespace of its own, from
 * which it reaches every member without delay, like a client in that member's region. Everything ends with `owner`.
 */
export async function createRegions(settings: LinkSettings, owner: DisposableStack): Promise<BenchHost[]> {
  ip([], ["link set lo up", `address add ${CLIENT} dev lo`]);
  const hosts: BenchHost[] = [];
  for (const member of MEMBERS) {
    const keeper = spawn("unshare", ["--net", "sh", "-c", "echo; exec cat"]);
    owner.defer(() => void keeper.kill());
    await once(keeper.stdout, "data");
    const [address, device] = [`${SUBNET}.${member + 1}`, `region${member}`];
    const wrapper = ["nsenter", "--net", `--target=${keeper.pid}`];
    ip(
      [],
      [
        `link add ${device} up type veth peer name clients netns ${keeper.pid}`,
        `route add ${address} dev ${device} src ${CLIENT}`,
      ],
    );
    ip(wrapper, [
      "tuntap add wan mode tun",
      ...["lo", "clients", "wan txqueuelen 10000"].map((name) => `link set ${name} up`),
      `address add ${address} dev clients`,
      `route add ${CLIENT} dev clients`,
      `route add ${SUBNET}.0/24 dev wan src ${address} congctl cubic`,
    ]);
    hosts.push({ address, wrapper });
  }
  const attach = hosts.flatMap(({ wrapper }) => [...wrapper, "perl", "-e", ATTACH]);
  await owner.use(new Child<typeof links>("regions/links-child.ts", attach)).call("start", settings);
  return hosts;
}
