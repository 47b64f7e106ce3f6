/** The guide's lines for AWS CloudShell. docs.test.ts compares them with the guide, and cloudshell.slow.test.ts runs them. */

/**
 * These begin every session. Node 26 links libatomic, which Amazon Linux may lack. Amazon's npm always runs on the Node that it
 * came with, so it is replaced too.
 */
export const SESSION_LINES: readonly string[] = [
  "sudo dnf install -y libatomic",
  "npm install --prefix /tmp/node --cache /tmp/npm --ignore-scripts=false node@26.15.1 npm@11.21.3",
  "export PATH=/tmp/node/node_modules/.bin:$PATH",
];

export const FIRST_SESSION_LINES: readonly string[] = [
  "git clone --depth 1 REPOSITORY raft-lite",
  "cd raft-lite",
  "npm ci --cache /tmp/npm",
  "node bin/raft-lite.js ec2 doctor --instance-profile LabInstanceProfile",
  "node bin/raft-lite.js ec2 up --no-auth --instance-profile LabInstanceProfile",
];
