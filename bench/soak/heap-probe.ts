/**
 * This module is preloaded into a node that runs with --expose-gc. On SIGUSR2 it prints the size of the live heap and its
 * buffers, in bytes.
 */
process.on("SIGUSR2", () => {
  gc!();
  const { heapUsed, external } = process.memoryUsage();
  console.log(`live heap ${heapUsed + external}`);
});
