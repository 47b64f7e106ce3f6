/** The guide's lines for AWS CloudShell. docs.test.ts compares them with the guide, and cloudshell.slow.test.ts runs them. */

/** These begin every session, and install Node on an instance that is set up by hand. Node 26 links libatomic. */
export const SESSION_LINES: readonly string[] = [
  "sudo dnf install -y libatomic",
  // biome-ignore lint/suspicious/noTemplateCurlyInString: this is shell syntax.
  "site=${NODEJS_ORG_MIRROR:-https://nodejs.org/dist}/latest-v26.x",
  "mkdir -p /tmp/node && cd /tmp/node && curl -fsSL $site/SHASUMS256.txt | grep linux-x64.tar.gz > sum",
  "curl -fsSLO $site/$(cut -c67- sum) && sha256sum -c sum && tar -xzf $(cut -c67- sum) --strip-components=1",
  "cd && export PATH=/tmp/node/bin:$PATH",
];

export const FIRST_SESSION_LINES: readonly string[] = [
  "git clone --depth 1 REPOSITORY raft-lite",
  "cd raft-lite",
  "npm ci --cache /tmp/npm",
  "node bin/raft-lite.js ec2 doctor --instance-profile LabInstanceProfile",
  "node bin/raft-lite.js ec2 up --no-auth --instance-profile LabInstanceProfile",
];
