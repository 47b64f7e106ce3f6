import type { ErrorCode } from "../../shared/error-codes.ts";
import { CERTIFICATE_WARNING_MS } from "../../shared/http/observe/status-routes.ts";
import type { NodeTrace } from "../../shared/replica/observe/events.ts";
import type { Identity } from "./identity.ts";
import { identityOf, readTlsFiles, withdrawsTrust } from "./identity.ts";
import type { TlsSettings } from "./settings.ts";

/** How often the TLS files are polled. A file watcher would miss files that are replaced through a link. */
const READ_EVERY_MS = 1000;
const WARN_EVERY_MS = 24 * 3_600_000;

/** Holds a node's newest valid certificate, key and CAs. It is kept across the node's restarts after a full disk. */
export class NodeTls {
  readonly isOptional: boolean;
  /**
   * Called after a renewal. `isWithdrawn`: a CA is no longer trusted, so the connections that it authenticated must
   * end.
   */
  readonly onRenewed: Set<(isWithdrawn: boolean) => void> = new Set();
  readonly #settings: TlsSettings;
  readonly #report: (trace: NodeTrace) => void;
  readonly #timer: NodeJS.Timeout;
  identity: Identity;
  #inForce: string;
  #readLast: string;
  #reportedProblem = "";
  #warnedAt = 0;

  /** Loads the TLS files, and starts polling them for changes. Throws `bad-tls-file`. */
  constructor(settings: TlsSettings, report: (trace: NodeTrace) => void) {
    this.#settings = settings;
    this.#report = report;
    this.isOptional = settings.optional === true;
    const files = readTlsFiles(settings);
    this.identity = identityOf(files);
    this.#inForce = JSON.stringify(files);
    this.#readLast = this.#inForce;
    this.#warn();
    this.#timer = setInterval(() => {
      this.reread();
      if (Date.now() - this.#warnedAt >= WARN_EVERY_MS) this.#warn();
    }, READ_EVERY_MS).unref();
  }

  /**
   * Reports a refused connection. Refusals may recur with every connection, so the log shows one a minute for each code and
   * address.
   */
  reportRefusal(code: ErrorCode, address: string, message: string): void {
    this.#report({ type: "refused", peer: null, address, code, message });
  }

  notify(message: string): void {
    this.#report({ type: "notice", message });
  }

  close(): void {
    clearInterval(this.#timer);
  }

  /** Reloads the TLS files now. A timer also does so every second. */
  reread(): void {
    try {
      const files = readTlsFiles(this.#settings);
      const text = JSON.stringify(files);
      // Changed files are used only after two reads with equal content, because a renewal writes the files one after the
      // other.
      const isSteady = text === this.#readLast;
      this.#readLast = text;
      if (!isSteady || (text === this.#inForce && this.#reportedProblem === "")) return;
      const next = identityOf(files);
      if (next.flaw !== null && this.identity.flaw === null) this.#reportProblem(next.flaw);
      else this.#renew(next, text);
    } catch (error) {
      this.#reportProblem((error as Error).message);
    }
  }

  #reportProblem(problem: string): void {
    if (problem !== this.#reportedProblem) this.notify(`Keeping the current certificate: ${problem}`);
    this.#reportedProblem = problem;
  }

  #renew(next: Identity, text: string): void {
    const isWithdrawn = withdrawsTrust(this.identity, next);
    this.identity = next;
    this.#inForce = text;
    this.#reportedProblem = "";
    for (const listener of this.onRenewed) listener(isWithdrawn);
    this.notify(
      `Reloaded the TLS files: the certificate is valid until ${new Date(next.endsAt).toISOString()}`,
    );
    this.#warn();
  }

  #warn(): void {
    const { endsAt, flaw } = this.identity;
    const now = Date.now();
    const warn = (message: string): void => {
      this.#warnedAt = now;
      this.notify(message);
    };
    if (flaw !== null) warn(`Other nodes will refuse this certificate: ${flaw}`);
    if (this.isOptional)
      warn("Accepting plain HTTP without a certificate: remove --tls-optional once all nodes have TLS");
    if (endsAt - now > CERTIFICATE_WARNING_MS) return;
    const when = `${endsAt < now ? "expired" : "expires"} on ${new Date(endsAt).toISOString()}`;
    warn(`The certificate ${this.#settings.certFile}, or its CA, ${when}: renew it`);
  }
}
