/** The Worker's variables and secrets, as strings. They are validated in config.ts and documented in wrangler.toml. */
export interface Settings {
  readonly RAFT_NODES?: string;
  readonly RAFT_LOCATIONS?: string;
  readonly RAFT_REPLACE?: string;
  readonly RAFT_HEARTBEAT?: string;
  readonly RAFT_ELECTION_TIMEOUT?: string;
  readonly RAFT_LAB_TIMING?: string;
  readonly RAFT_QUIESCE_AFTER?: string;
  readonly RAFT_ELECTION_PRIORITY?: string;
  readonly RAFT_QUOTA?: string;
  readonly RAFT_URL?: string;
  readonly RAFT_ALLOW_ORIGIN?: string;
  readonly RAFT_HOST_NAME?: string;
  readonly RAFT_LOG?: string;
  readonly RAFT_CHAOS?: string;
  readonly RAFT_SECRET?: string;
  readonly RAFT_TOKEN?: string;
}
