/** Matches the value that Kubernetes and Docker put in RAFT_PORT when a service is named `raft`. */
const SERVICE_LINK = /^(tcp|udp|sctp):\/\//;

/** A variable's value; undefined if it is not set, is empty, or is a platform's link to a service. */
export function variableText(name: string): string | undefined {
  // cmd.exe keeps the space in `set RAFT_ID=A && …`.
  const text = process.env[name]?.trim() ?? "";
  return text === "" || (name.endsWith("_PORT") && SERVICE_LINK.test(text)) ? undefined : text;
}
