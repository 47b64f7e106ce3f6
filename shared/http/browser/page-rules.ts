import type { RaftLiteError } from "../../errors.ts";
import { isLoopback } from "../../util/loopback.ts";
import { httpError } from "../http-error.ts";
import type { HttpRequest } from "../request.ts";
import { isFromBrowser } from "./browser-request.ts";

/** Which web pages may send requests to a node, and under which names browsers may reach it. */
export interface PageOptions {
  /** Origins of other sites whose pages may send requests, in the format that browsers send: `https://tools.example:8443`. */
  readonly allowOrigins?: readonly string[] | undefined;
  /** Host names under which browsers may reach the node, in addition to IP addresses, localhost and the members' own names. */
  readonly hostNames?: readonly string[] | undefined;
  /** Called for every rejected request. */
  readonly onRefused?: ((refusal: PageRefusal) => void) | undefined;
}

export interface PageRules extends PageOptions {
  /**
   * Returns the base URLs of the cluster's members. Each member's web page may send requests to the other members. Must not
   * wake a quiesced cluster.
   */
  readonly members: (request: HttpRequest) => readonly string[];
  /** Whether the request is safe under every host name: it has a valid credential, or its response is public. */
  readonly passesUnderAnyName?: ((request: HttpRequest) => boolean) | undefined;
  /** If true, names that no public DNS server can answer for are accepted too, such as those of Compose and Kubernetes. */
  readonly acceptsPrivateNames?: boolean | undefined;
  /** How this host recognises a browser's request. Default: `isFromBrowser` (browser-request.ts). */
  readonly isFromBrowser?: ((headers: HttpRequest["headers"]) => boolean) | undefined;
  /** How the user adds a value to one of the settings, for error messages. Default: the flags of `raft-lite node`. */
  readonly settingText?: SettingText | undefined;
}

export type SettingText = (setting: "allow-origin" | "host-name", value: string) => string;

export interface PageRefusal {
  /** The origin of the rejected page; null if the browser did not send it. */
  readonly site: string | null;
  /** A one-line message that explains what was rejected and how to allow it. */
  readonly message: string;
}

const flagText: SettingText = (setting, value) => `--${setting} ${value}`;

/**
 * Checks a browser's request. Returns the origin if the page is of an allowed other site, and so needs CORS headers.
 * Returns null if the request needs none: it comes from a program, from the node's own page, or from a link that the
 * user followed. Throws `cross-site` (403) for all other requests.
 */
export function admitPage(request: HttpRequest, rules: PageRules): string | null {
  const { headers } = request;
  if (!(rules.isFromBrowser ?? isFromBrowser)(headers)) return null;
  const host = parsed(`http://${headers.get("host") ?? parsed(request.url)?.host}`);
  const members = () => rules.members(request).flatMap((address) => parsed(address) ?? []);
  // The host name is checked first, because after DNS rebinding the browser treats the attacker's page as same-origin.
  if (host === null || !(isOwnName(host.hostname, rules, members) || rules.passesUnderAnyName?.(request))) {
    throw refused(rules, headers, hostMessage(host, rules));
  }
  const site = headers.get("sec-fetch-site");
  const origin = headers.get("origin");
  if (site === "same-origin") return null;
  const saysNothing = site === null || site === "none";
  if (origin === null) {
    if (saysNothing || isFollowedLink(request)) return null;
  } else {
    // Compare `Origin` with the host, because older browsers do not send `Sec-Fetch-Site: same-origin`. The port must match
    // too, because another port may belong to another program.
    if (saysNothing && parsed(origin)?.host === host.host) return null;
    if (rules.allowOrigins?.includes(origin) || isMember(origin, host, members())) return origin;
  }
  throw refused(rules, headers, siteMessage(siteOf(headers), rules));
}

const PRIVATE_NAME = /^[^.]+$|\.(?:internal|svc|cluster\.local)\.?$/;

function isOwnName(name: string, rules: PageRules, members: () => readonly URL[]): boolean {
  if (isAddress(name) || (rules.acceptsPrivateNames === true && PRIVATE_NAME.test(name))) return true;
  return rules.hostNames?.includes(name) === true || members().some(({ hostname }) => hostname === name);
}

/** Whether the request reads a health check, whose response is public. */
export function isProbe(
  { method, url }: HttpRequest,
  paths: readonly string[] = ["/health", "/livez"],
): boolean {
  const path = parsed(url)?.pathname.replace(/\/$/, "");
  return (method === "GET" || method === "HEAD") && path !== undefined && paths.includes(path);
}

/**
 * Whether the request comes from the user following a link. Such a request is safe, because the browser shows the response
 * to the user and not to the linking site.
 */
function isFollowedLink({ method, headers }: HttpRequest): boolean {
  return (
    method === "GET" &&
    headers.get("sec-fetch-mode") === "navigate" &&
    headers.get("sec-fetch-dest") === "document"
  );
}

/**
 * Whether `origin` is the page of a cluster member. A member listed by a loopback address also matches localhost and this
 * request's host, because nodes on one machine may list each other as 127.0.0.1 while users open their pages under another
 * name.
 */
function isMember(origin: string, host: URL, members: readonly URL[]): boolean {
  const page = parsed(origin);
  if (page === null) return false;
  const isHere = isLoopback(page.hostname) || page.hostname === host.hostname;
  const isSameListener = ({ hostname, protocol, port }: URL) =>
    isLoopback(hostname) && protocol === page.protocol && port === page.port;
  return members.some((member) => member.origin === page.origin || (isHere && isSameListener(member)));
}

/** Whether `name` is localhost or an IP address, which DNS rebinding cannot redirect. */
function isAddress(name: string): boolean {
  return name === "localhost" || name.startsWith("[") || /^\d+(\.\d+){3}$/.test(name);
}

function parsed(url: string): URL | null {
  return URL.canParse(url) ? new URL(url) : null;
}

/**
 * Matches the origins that are safe to echo in an error. It excludes shell metacharacters, because users paste commands from
 * error messages.
 */
const PLAIN_SITE = /^[a-z][a-z0-9+.-]*:\/\/[a-z0-9._:[\]-]{1,260}$/i;

function siteOf(headers: HttpRequest["headers"]): string | null {
  const site = headers.get("origin") ?? parsed(headers.get("referer") ?? "")?.origin;
  return site !== undefined && PLAIN_SITE.test(site) ? site : null;
}

function siteMessage(site: string | null, { settingText = flagText }: PageRules): string {
  if (site === null) {
    return `cross-origin requests are not allowed; to allow a page's origin, use ${settingText("allow-origin", "ORIGIN")}`;
  }
  return `requests from the origin ${site} are not allowed; to allow them, use ${settingText("allow-origin", site)}`;
}

function hostMessage(host: URL | null, { settingText = flagText }: PageRules): string {
  const name = host !== null && /^[a-z0-9._-]{1,255}$/.test(host.hostname) ? host.hostname : null;
  const allowed = settingText("host-name", name ?? "NAME");
  return `the host name ${name ?? "in the request"} is not allowed; to allow it, use ${allowed}`;
}

function refused(rules: PageRules, headers: HttpRequest["headers"], message: string): RaftLiteError {
  rules.onRefused?.({ site: siteOf(headers), message });
  return httpError(403, "cross-site", message);
}
