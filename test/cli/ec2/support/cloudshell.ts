/** The guide's lines for AWS CloudShell. docs.test.ts compares them with the guide, and cloudshell.slow.test.ts runs them. */
export const CLOUDSHELL_LINES = [
  "git clone --depth 1 REPOSITORY raft-lite",
  "cd raft-lite",
  "npm ci --cache /tmp/npm",
  "node bin/raft-lite.js ec2 doctor --instance-profile LabInstanceProfile",
  "node bin/raft-lite.js ec2 up --no-auth --instance-profile LabInstanceProfile",
];
