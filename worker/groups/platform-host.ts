import type { GroupHost } from "../../shared/groups/host.ts";
import { withTimeout } from "../platform/with-timeout.ts";

export const platformHost: GroupHost = {
  wallTime: () => Date.now(),
  withTimeout,
  randomId: () => crypto.randomUUID(),
};
