/**
 * The content type of a transaction that is not urgent, so that the leader may let it share the commit of the next command.
 * The hint is a parameter of the content type, because proxies ignore it there, whereas a new header can fail a gateway's
 * CORS preflight.
 */
export const DEFERRABLE_JSON = "application/json; deferrable=1";
