import type { GroupHost } from "../../shared/groups/host.ts";
import { within } from "../platform/with-timeout.ts";

export const platformHost: GroupHost = {
  wallTime: () => Date.now(),
  within,
  randomId: () => crypto.randomUUID(),
};
