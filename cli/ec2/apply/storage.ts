import { RaftLiteError } from "../../../shared/errors.ts";
import { isDeleted, readVolume } from "../aws/discover.ts";
import { poll } from "../aws/pace.ts";
import { REPLACED_TAG } from "../plan/names.ts";
import { instanceOf, volumeOf } from "../plan/plan.ts";
import type { StepOf } from "../plan/steps.ts";
import { createOnce } from "./create-once.ts";
import { setTag, waitForInstance } from "./instances.ts";
import { placedNode } from "./network.ts";
import type { ApplyContext } from "./work.ts";
import { changed, tagged } from "./work.ts";

/**
 * The device name that AttachVolume requires. The instance does not use this name: it sees an NVMe device, and finds it by
 * the volume's id.
 */
const DATA_DEVICE = "/dev/sdf";
const ATTACHED_WITHIN_MS = 120_000;

export async function createVolume(work: ApplyContext, { node }: StepOf<"create-volume">): Promise<string> {
  const { account } = work;
  const { zone, rejoin } = placedNode(work.found, node);
  const sizeGb = work.found.record?.dataGb ?? 0;
  const made = await createOnce(work, {
    what: `the data volume of ${node}`,
    words: ["volume", node, zone, String(sizeGb), ...(rejoin ? [`rejoin${rejoin.count}`] : [])],
    create: async (ClientToken) => {
      const volume = {
        AvailabilityZone: zone,
        Size: sizeGb,
        VolumeType: "gp3" as const,
        Encrypted: true,
        ClientToken,
        TagSpecifications: [tagged("volume", account, node)],
      };
      const { VolumeId } = await account.call(() => account.ec2.createVolume(volume), {
        subject: `a data volume of ${sizeGb} GB in ${zone}`,
      });
      return VolumeId;
    },
    find: async (id) => {
      const found = await account.callIgnoring(/^InvalidVolume\.NotFound$/, () =>
        account.ec2.describeVolumes({ VolumeIds: [id] }),
      );
      const living = found?.Volumes?.find((one) => !isDeleted(one));
      // Set `node` explicitly. `readVolume` takes it from the tags, which AWS may not show yet for a new volume.
      return living && { ...readVolume(living), node };
    },
  });
  work.found.volumes = [...work.found.volumes, made];
  return made.id;
}

/**
 * Tags the volume of a replaced node as retired. Otherwise a later cluster of the same name would adopt the volume with its
 * outdated data.
 */
export async function retireVolume(
  work: ApplyContext,
  { node, volumeId }: StepOf<"retire-volume">,
): Promise<void> {
  await setTag(work.account, volumeId, REPLACED_TAG, node);
  work.found.volumes = changed(work.found.volumes, volumeId, { node: null });
}

/** Attaches the node's data volume, once the instance is ready and the volume is free. */
export async function attachVolume(work: ApplyContext, { node }: StepOf<"attach-volume">): Promise<void> {
  const { account } = work;
  const volume = volumeOf(work.found, node);
  const instance = instanceOf(work.found, node);
  if (volume === null || instance === null) {
    throw new RaftLiteError(
      "node-incomplete",
      `${node} has no instance or no data volume: run \`${account.commandLine("up")}\``,
    );
  }
  const untilReady = () => waitForInstance(account, instance.id, ["running", "stopped"]);
  await untilReady();
  const attachment = { VolumeId: volume.id, InstanceId: instance.id, Device: DATA_DEVICE };
  let attempts = 0;
  const attach = async (): Promise<boolean> => {
    const { Volumes = [] } = await account.call(
      () => account.ec2.describeVolumes({ VolumeIds: [volume.id] }),
      {
        // A new volume that one call has seen may still be unknown to the next.
        notYet: /^InvalidVolume\.NotFound$/,
      },
    );
    const own = Volumes[0]?.Attachments?.find(({ InstanceId }) => InstanceId === instance.id);
    if (own !== undefined) return own.State === "attached";
    if (Volumes[0]?.State === "available") {
      // Check the instance again, so that the error names it if it has terminated meanwhile.
      if (++attempts > 1) await untilReady();
      await account.callIgnoring(
        // Ignore these errors. Either a concurrent run has attached the volume, and the next poll sees that, or the volume
        // or instance is not ready, and the next poll retries.
        /^(VolumeInUse|IncorrectState|IncorrectInstanceState)$/,
        () => account.ec2.attachVolume(attachment),
        { notYet: /^Invalid(Volume|InstanceID)\.NotFound$/ },
      );
    }
    return false;
  };
  if (!(await poll(account.pace, attach, { withinMs: ATTACHED_WITHIN_MS, until: Boolean }))) {
    throw new RaftLiteError(
      "volume-not-attached",
      `the data volume of ${node} (${volume.id}) could not be attached to ${instance.id} within ${ATTACHED_WITHIN_MS / 1000} s: ` +
        "run the command again; if it is attached elsewhere, detach it first",
    );
  }
  work.found.volumes = changed(work.found.volumes, volume.id, { instanceId: instance.id });
  // A node without a public address is queried through its instance, but only if that is known to run.
  if (instance.state === "pending")
    work.found.instances = changed(work.found.instances, instance.id, { state: "running" });
}
