import { LOCK_KEYS } from "./own-keys.ts";

/** The session name of every registration. The CLI and the web UI use it to distinguish registrations from locks. */
export const REGISTRATION_NAME = "registration";

/** Whether a key that a session holds is a registration rather than a lock. `holder` is the session's name. */
export function isRegistration(held: { key: string; holder: string; isDelayed: boolean }): boolean {
  return held.holder === REGISTRATION_NAME && !held.isDelayed && !held.key.startsWith(LOCK_KEYS);
}
