/**
 * A watchdog that kills wrangler and workerd if `npm run dev` is killed with kill -9. They would otherwise keep the port and
 * the state directory. The argument is their process group. Standard input is a pipe from dev.ts, which writes a line at a
 * normal exit. So if the pipe closes without data, dev.ts was killed.
 */
const group = Number(process.argv[2]);
// Ignore the terminal's signals, because dev.ts handles them.
for (const signal of ["SIGINT", "SIGTERM", "SIGHUP"] as const) process.on(signal, () => undefined);
process.stdin.once("data", () => process.exit(0));
process.stdin.once("end", () => {
  try {
    process.kill(-group, "SIGKILL");
  } catch {
    // The processes have already exited.
  }
});
process.stdin.once("error", () => process.exit(0));
