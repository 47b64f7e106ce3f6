import { expect } from "vitest";
import { test } from "../../support/process/sandbox-test.ts";
import { until } from "../../support/process/until.ts";
import { procedure } from "./support/manual.ts";
import { canRun, Namespace, OWN_ADDRESS } from "./support/namespace.ts";

const CONTROLLERS = "statefulset,job,serviceaccount,garbagecollector,pvc-protection";

/** Starts an API server with controllers on the namespace's loopback interface, and configures kubectl for it. */
async function startApiServer(namespace: Namespace): Promise<void> {
  await namespace.run(
    "openssl genrsa -out ~/accounts.pem 2048; echo test-token,test,1,system:masters > ~/tokens",
  );
  namespace.start(`etcd --data-dir /run/etcd --listen-peer-urls http://127.0.0.1:2380 \
    --listen-client-urls http://127.0.0.1:2379 --advertise-client-urls http://127.0.0.1:2379`);
  namespace.start(`kube-apiserver --etcd-servers http://127.0.0.1:2379 --bind-address 127.0.0.1 \
    --advertise-address ${OWN_ADDRESS} --service-cluster-ip-range 10.98.0.0/24 --cert-dir ~/certs \
    --token-auth-file ~/tokens --service-account-issuer https://127.0.0.1:6443 \
    --service-account-key-file ~/accounts.pem --service-account-signing-key-file ~/accounts.pem`);
  await namespace.run(`
    kubectl config set-cluster test --server https://127.0.0.1:6443 --certificate-authority ~/certs/apiserver.crt
    kubectl config set-credentials test --token test-token
    kubectl config set-context test --cluster test --user test --namespace test
    kubectl config use-context test`);
  await until("the API server is ready", () => namespace.run("kubectl get --raw /readyz"), 180_000);
  namespace.start(
    "kube-controller-manager --kubeconfig ~/.kube/config --secure-port 0 --leader-elect=false --controllers $1",
    CONTROLLERS,
  );
}

test.skipIf(!canRun("etcd", "kube-apiserver", "kube-controller-manager", "kubectl", "openssl"))(
  "Kubernetes accepts the manifests under strict validation, and keeps the volume claims as documented",
  async ({ sandbox }) => {
    const namespace = await Namespace.open(sandbox);
    await startApiServer(namespace);
    await namespace.run(
      "kubectl create namespace test; kubectl label namespace test pod-security.kubernetes.io/warn=restricted",
    );
    const validate = "kubectl create --dry-run=server --validate=strict --warnings-as-errors -o name";

    expect((await namespace.run(`${validate} --recursive -f kubernetes`)).split("\n").sort()).toEqual([
      "cronjob.batch/raft-lite-backup",
      "job.batch/raft-lite-restore",
      "persistentvolumeclaim/data-raft-lite-0",
      "persistentvolumeclaim/raft-lite-backups",
      "poddisruptionbudget.policy/raft-lite",
      "service/raft-lite",
      "service/raft-lite-peers",
      "statefulset.apps/raft-lite",
    ]);
    const edited = (edit: string): Promise<string> =>
      namespace.run(`sed ${edit} kubernetes/cluster.yaml | ${validate} -f -`);
    await expect(edited("s/livenessProbe/livenesProbe/")).rejects.toThrow("unknown field");
    await expect(edited("/runAsNonRoot/d")).rejects.toThrow("would violate PodSecurity");

    // There is no kubelet, so pods and claims stay pending.
    async function untilListed(kind: string, names: readonly string[]): Promise<void> {
      await until(`the ${kind} are ${names}`, async () => {
        const listed = await namespace.run(`kubectl get ${kind} -o 'jsonpath={.items[*].metadata.name}'`);
        expect(listed).toBe(names.join(" "));
        return true;
      });
    }
    async function untilReplicas(count: number): Promise<void> {
      const pods = Array.from({ length: count }, (_, ordinal) => `raft-lite-${ordinal}`);
      await untilListed("pods", pods);
      await untilListed("persistentvolumeclaims", [...pods.map((pod) => `data-${pod}`), "raft-lite-backups"]);
    }
    await namespace.run(procedure("Kubernetes", "Start"));
    await untilReplicas(3);
    for (const count of [5, 3]) {
      await namespace.run(
        `sed 's/replicas: 3/replicas: ${count}/' kubernetes/cluster.yaml | kubectl apply -f -`,
      );
      await untilReplicas(count);
    }

    await namespace.run(procedure("Kubernetes", "Restore").split("kubectl wait")[0]!);
    await untilListed("persistentvolumeclaims", ["data-raft-lite-0", "raft-lite-backups"]);
    expect(await namespace.run("kubectl get job raft-lite-restore -o yaml")).toContain("/backups/Mon.backup");
  },
);
