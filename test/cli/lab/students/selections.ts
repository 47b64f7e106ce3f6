import type { Edit } from "./programs.ts";
import { STUDENTS, sourceOf } from "./programs.ts";

/** Programs for courses that ask for only a part of Raft. */

export const programWith = (...edits: readonly Edit[]): string => sourceOf(STUDENTS[6]!, false, edits);

export const ONLY_ELECTS: Edit = ['    "/client": node.client_command,\n', ""];

const CAMPAIGNS =
  '                self.term, self.voted_for, self.state = self.term + 1, args.id, "Candidate"\n';

export const HANGS_AFTER_LOSS: Edit = [
  CAMPAIGNS,
  `                if self.state == "Candidate":\n                    time.sleep(300)\n${CAMPAIGNS}`,
];

/** The node shows itself as a candidate while it asks for pre-votes, and keeps its term. */
export const PRE_VOTE: readonly Edit[] = [
  [
    CAMPAIGNS,
    `                self.state = "Candidate"
                self.reset_timer()
                lock.release()
                is_wanted = any((call(peer, "/pre_vote", {"term": self.term + 1}) or {}).get("vote_granted") for peer in PEERS)
                lock.acquire()
                if not is_wanted or self.state != "Candidate":
                    continue
${CAMPAIGNS}`,
  ],
  [
    "ROUTES = {\n",
    'ROUTES = {\n    "/pre_vote": lambda request: (200, {"term": node.term, "vote_granted": request["term"] > node.term}),\n',
  ],
];
