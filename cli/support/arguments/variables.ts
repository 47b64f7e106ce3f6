/** Matches the value that Kubernetes and Docker put in RAFT_PORT when a service is named `raft`. */
const SERVICE_LINK = /^(tcp|udp|sctp):\/\//;

/**
 * Returns an environment variable's value. Returns undefined if it is unset or empty, or is a service link that Kubernetes
 * or Docker has set.
 */
export function variableText(name: string): string | undefined {
  // Trim the value, because cmd.exe keeps the trailing space in `set RAFT_ID=A && …`.
  const text = process.env[name]?.trim() ?? "";
  return text === "" || (name.endsWith("_PORT") && SERVICE_LINK.test(text)) ? undefined : text;
}
