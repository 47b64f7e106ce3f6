import { nodeVersionProblem } from "../../../ec2-node/node-version.ts";

// The bundle's first file. The program is in a second one, because an older Node may not even parse it.
const problem = nodeVersionProblem();
if (problem === null) await import("./main.ts");
else {
  console.error(problem);
  process.exitCode = 1;
}
