import { RaftLiteError } from "../../../shared/errors.ts";
import { applyStep } from "../apply/apply.ts";
import type { ApplyContext, VerifiedBackup } from "../apply/work.ts";
import { Account } from "../aws/account.ts";
import { discover } from "../aws/discover.ts";
import type { DeployedCluster, FoundResources } from "../plan/model.ts";
import type { DeployStep } from "../plan/steps.ts";
import { stepText } from "../plan/steps.ts";
import { storedAdminToken } from "../plan/tokens.ts";
import { Archives } from "./archives.ts";
import { TaskDisplay } from "./progress.ts";
import type { Tools } from "./tools.ts";

/** The options of every command of `ec2`. */
export interface CommonOptions {
  /** The cluster's name. */
  readonly name: string;
  readonly region?: string | undefined;
  /** Print only one JSON document on stdout. Progress goes to stderr. */
  readonly json?: boolean;
  /** No progress is shown. */
  readonly quiet?: boolean;
}

/** One run of a command on one cluster. */
export class DeployContext {
  readonly account: Account;
  readonly tools: Tools;
  readonly progress: TaskDisplay;
  readonly archives: Archives;
  /** The token for requests to the nodes, once the cluster has been looked up; null if it has none. */
  token: string | null = null;
  /** The file of `up --restore`, once it has been verified. */
  backup: VerifiedBackup | undefined;
  readonly #json: boolean;
  /** The JSON document was written, so a later failure writes no second one. */
  #isDocumented = false;

  private constructor(account: Account, tools: Tools, { json = false, quiet = false }: CommonOptions) {
    this.account = account;
    this.tools = tools;
    this.#json = json;
    const stream = json ? tools.stderr : tools.stdout;
    this.progress = new TaskDisplay(quiet ? { write: () => true } : stream, () => tools.pace.now());
    this.archives = new Archives(account, tools, this.progress);
  }

  /**
   * Connects to the account and runs a command. Throws a one-line error if credentials or region are missing, or AWS does
   * not respond.
   */
  static async run(
    options: CommonOptions,
    tools: Tools,
    command: (context: DeployContext) => Promise<number>,
  ): Promise<number> {
    let context: DeployContext | undefined;
    try {
      const clients = await tools.openClients(options.region);
      const account = await Account.open(clients, tools.pace, options.name);
      context = new DeployContext(account, tools, options);
      return await command(context);
    } catch (error) {
      const isDocumented = context === undefined ? false : context.#isDocumented;
      if (options.json && !isDocumented && error instanceof RaftLiteError) {
        const { code, message } = error;
        tools.stdout.write(`${JSON.stringify({ cluster: options.name, error: { code, message } })}\n`);
      }
      throw error;
    } finally {
      context?.progress.close();
    }
  }

  say(line: string): void {
    this.progress.line(line);
  }

  /** Writes the command's result as a JSON document, if `--json` was given. */
  document(result: object): void {
    if (!this.#json) return;
    this.tools.stdout.write(`${JSON.stringify({ cluster: this.account.cluster, ...result })}\n`);
    this.#isDocumented = true;
  }

  /** Converts steps for the JSON output. */
  stepsDocument(steps: readonly DeployStep[]): object[] {
    return steps.map((step) => {
      const text = stepText(step, this.account.names);
      return { kind: step.kind, sign: text[0], what: text.slice(2) };
    });
  }

  async discover(givenProfile?: string): Promise<FoundResources> {
    const look = (): Promise<FoundResources> => discover(this.account, givenProfile);
    return this.#trusting(await this.progress.task("check existing resources", look));
  }

  #trusting(found: FoundResources): FoundResources {
    if (found.tls?.ca) this.tools.trustCa(found.tls.ca);
    this.token = found.record?.hasTokens ? storedAdminToken(found.tokens) : null;
    return found;
  }

  /** Prints a reminder if the nodes' certificate is due for renewal. */
  remindOfRenewal({ tls }: FoundResources): void {
    if (tls?.endsOn === undefined) return;
    this.say(
      `The nodes' certificate expires on ${tls.endsOn}. Run \`${this.commandLine("up")}\` to renew it.`,
    );
  }

  /** The cluster, which must exist. Throws `no-such-cluster`. */
  async existing(): Promise<DeployedCluster> {
    const found = await this.discover();
    const { record } = found;
    if (record !== null) return { ...found, record };
    const { cluster, region, id } = this.account;
    throw new RaftLiteError(
      "no-such-cluster",
      `cluster ${cluster} not found in ${region} (account ${id}): check --name, ` +
        `--region and your credentials, or run \`${this.commandLine("up")}\` to create it`,
    );
  }

  /**
   * Executes the steps in order. Resolves with `found`, updated with the changes that later steps need. At the first error,
   * prints the number of completed steps and `advice`, and rethrows.
   */
  async apply(found: FoundResources, steps: readonly DeployStep[], advice: string): Promise<FoundResources> {
    const { account, archives, backup } = this;
    await archives.gather(steps);
    const { issuer } = this.tools;
    const work: ApplyContext = { account, found: { ...found }, archives: archives.gathered, issuer, backup };
    for (const [done, step] of steps.entries()) {
      const title = stepText(step, this.account.names);
      try {
        await this.progress.task(title, async (note) => note(await applyStep(work, step)));
      } catch (error) {
        this.say(`${done} of ${steps.length} steps completed, and their changes were kept. ${advice}`);
        throw error;
      }
    }
    return this.#trusting(work.found);
  }

  show(steps: readonly DeployStep[]): void {
    for (const step of steps) this.say(`  ${stepText(step, this.account.names)}`);
  }

  /** Asks the user to confirm a change, unless `yes` is set. */
  async mayGoOn(question: string, yes = false): Promise<boolean> {
    if (yes || (await this.tools.confirm(question))) return true;
    this.say("Nothing was changed.");
    return false;
  }

  /** A command line for this cluster that the user can type. */
  commandLine(words: string): string {
    return this.account.commandLine(words);
  }
}
