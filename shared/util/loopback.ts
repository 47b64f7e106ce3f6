/** Whether a host is `localhost` or a loopback address. An IPv6 address may be in brackets, as in `URL.hostname`. */
export function isLoopback(host: string): boolean {
  return /^(localhost|127(\.\d+){3}|::1|\[::1\])$/.test(host);
}
