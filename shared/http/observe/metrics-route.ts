import { hasCode } from "../../errors.ts";
import type { Metric, MetricFamily } from "../../replica/observe/metrics.ts";
import { gauge } from "../../replica/observe/metrics.ts";
import type { RouteContext, RouteHandler, StoreReader } from "../context.ts";
import type { Pacer } from "../pacer.ts";

const METRICS_TYPE = "text/plain; version=0.0.4; charset=utf-8";
const LOCKS_PER_TURN = 256;

/** GET /metrics. */
export function metricsRoute(
  { node, host, pacer }: RouteContext,
  store: StoreReader | null,
  certificateEndsAt?: () => number,
): RouteHandler {
  // Concurrent requests share one pass that counts the locks. /metrics needs no token, so anyone could otherwise start many
  // such passes at once.
  let counting: Promise<Metric[]> | null = null;
  return async () => {
    const metrics = [...node.metrics(), ...node.metricFamilies()];
    if (certificateEndsAt !== undefined) {
      const help = "When this node's certificate expires.";
      metrics.push(gauge("certificate_expiry_timestamp_seconds", help, certificateEndsAt() / 1000));
    }
    counting ??= lockMetrics(store, pacer).finally(() => {
      counting = null;
    });
    metrics.push(...(await counting));
    return host.respond(expositionText(metrics), { status: 200, headers: { "content-type": METRICS_TYPE } });
  };
}

async function lockMetrics(store: StoreReader | null, pacer: Pacer): Promise<Metric[]> {
  try {
    if (store === null) return [];
    let locks = 0;
    let scanned = 0;
    for (const taken of store.takenKeys()) {
      if (taken?.isDelayed === false) locks++;
      if (++scanned % LOCKS_PER_TURN !== 0) continue;
      await pacer.turn();
      pacer.done(LOCKS_PER_TURN);
    }
    return [
      gauge("sessions", "Active sessions.", store.sessions.size),
      gauge("locks", "Keys locked by a session.", locks),
    ];
  } catch (error) {
    // Omit the lock metrics while the node restarts from a snapshot, because the store is closed then.
    if (hasCode(error, "starting")) return [];
    throw error;
  }
}

/** Prometheus' text exposition format 0.0.4. */
export function expositionText(metrics: readonly (Metric | MetricFamily)[], prefix = "raft_lite_"): string {
  return metrics.map((metric) => exposition(metric, prefix)).join("");
}

function exposition(metric: Metric | MetricFamily, prefix: string): string {
  const samples: MetricFamily["samples"] = "samples" in metric ? metric.samples : [metric];
  if (samples.length === 0) return "";
  const name = prefix + metric.name;
  const lines = samples.map(
    ({ suffix = "", labels = {}, value }) => `${name}${suffix}${labelText(labels)} ${numberText(value)}\n`,
  );
  return `# HELP ${name} ${escaped(metric.help)}\n# TYPE ${name} ${metric.type}\n${lines.join("")}`;
}

function labelText(labels: Readonly<Record<string, string>>): string {
  const pairs = Object.entries(labels).map(
    ([name, value]) => `${name}="${escaped(value).replaceAll('"', '\\"')}"`,
  );
  return pairs.length === 0 ? "" : `{${pairs.join(",")}}`;
}

function escaped(text: string): string {
  return text.replaceAll("\\", "\\\\").replaceAll("\n", "\\n");
}

function numberText(value: number): string {
  if (value === Number.POSITIVE_INFINITY) return "+Inf";
  if (value === Number.NEGATIVE_INFINITY) return "-Inf";
  return String(value);
}
