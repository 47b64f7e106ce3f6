/** The commands of `raft-lite ec2`. This file loads the AWS SDK. */
export { realTools } from "../context/tools.ts";
export { authorize } from "./authorize.ts";
export { ca } from "./ca.ts";
export { command } from "./command.ts";
export { destroy } from "./destroy.ts";
export { doctor } from "./doctor.ts";
export { lab } from "./lab.ts";
export { logs } from "./logs.ts";
export { replace } from "./replace.ts";
export { start } from "./start.ts";
export { status } from "./status.ts";
export { stop } from "./stop.ts";
export { token } from "./token.ts";
export { up } from "./up.ts";
export { update } from "./update.ts";
