import type { DeployStep, StepOf } from "../plan/steps.ts";
import { deleteBackup, uploadBackup } from "./backup.ts";
import { writeCertificate } from "./certificate.ts";
import * as deletion from "./deletion.ts";
import * as identity from "./identity.ts";
import * as instances from "./instances.ts";
import * as network from "./network.ts";
import * as storage from "./storage.ts";
import { createTokens } from "./tokens.ts";
import type { ApplyContext } from "./work.ts";

/** The function for each kind of step. A function that creates a resource may resolve with its id or address. */
const ACTIONS: {
  readonly [Kind in DeployStep["kind"]]: (work: ApplyContext, step: StepOf<Kind>) => Promise<unknown>;
} = {
  "write-record": identity.writeRecord,
  "create-secret": identity.createSecret,
  "create-tokens": createTokens,
  "write-certificate": writeCertificate,
  "create-bucket": identity.createBucket,
  "tag-bucket": identity.tagBucket,
  "upload-bundle": identity.uploadBundle,
  "upload-node": identity.uploadNode,
  "upload-backup": uploadBackup,
  "delete-backup": deleteBackup,
  "create-role": identity.createRole,
  "write-role-policy": identity.writeRolePolicy,
  "create-profile": identity.createProfile,
  "add-role-to-profile": identity.addRoleToProfile,
  "create-group": network.createGroup,
  "open-port": network.openPort,
  "close-port": network.closePort,
  "create-interface": network.createInterface,
  "record-address": network.recordAddress,
  "allocate-address": network.allocateAddress,
  "associate-address": network.associateAddress,
  "release-address": network.releaseAddress,
  "create-volume": storage.createVolume,
  "retire-volume": storage.retireVolume,
  "run-instance": instances.runInstance,
  "start-instance": instances.startInstance,
  "attach-volume": storage.attachVolume,
  "begin-replacement": instances.markReplacement,
  "end-replacement": instances.markReplacement,
  "terminate-instances": instances.terminateInstances,
  "delete-interface": deletion.deleteInterface,
  "delete-volume": deletion.deleteVolume,
  "delete-group": deletion.deleteGroup,
  "delete-profile": deletion.deleteProfile,
  "delete-role": deletion.deleteRole,
  "delete-bucket": deletion.deleteBucket,
  "delete-certificate": (work) => deletion.deleteParameter(work, "certificate"),
  "delete-ca": (work) => deletion.deleteParameter(work, "ca"),
  "delete-secret": (work) => deletion.deleteParameter(work, "secret"),
  "delete-tokens": (work) => deletion.deleteParameter(work, "tokens"),
  "delete-record": (work) => deletion.deleteParameter(work, "record"),
};

/**
 * Executes one step, and resolves with the id or address that it created, or "". Safe to repeat after a crash at any point.
 * Throws one-line RaftLiteErrors.
 */
export async function applyStep(work: ApplyContext, step: DeployStep): Promise<string> {
  const action = ACTIONS[step.kind] as (work: ApplyContext, step: DeployStep) => Promise<unknown>;
  const brought = await action(work, step);
  return typeof brought === "string" ? brought : "";
}
