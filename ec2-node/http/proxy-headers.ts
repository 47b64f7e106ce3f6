/** The headers that show that an HTTP proxy has forwarded a request. */
const PROXY_HEADERS = [
  "forwarded",
  "x-forwarded-for",
  "x-forwarded-host",
  "x-forwarded-proto",
  "x-real-ip",
  "via",
];

/** Returns the name of a proxy's header among `headers`, whose names must be in lower case. An empty header counts too. */
export function proxyHeaderIn(headers: object): string | undefined {
  return PROXY_HEADERS.find((name) => name in headers);
}
