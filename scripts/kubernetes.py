#!/usr/bin/env python3
"""Submits deploy/kubernetes to a real API server that enforces the restricted Pod Security level.

Needs etcd, kube-apiserver and kubectl on PATH (conda-forge: etcd, kubernetes-server and
kubernetes-client). Everything listens on loopback. There is no node, so no pod is started.
"""

import json
import secrets
import shutil
import tempfile

import launcher


def start_api_server(run):
    """Returns a function that calls kubectl."""
    client, peer, port = launcher.free_ports(3)
    etcd, token = f"http://127.0.0.1:{client}", secrets.token_hex()
    (run.folder / "tokens.csv").write_text(f"{token},admin,1,system:masters\n")
    launcher.call("openssl", "genrsa", "-out", run.folder / "accounts.key")
    run.start(
        "etcd", "etcd", f"--listen-client-urls={etcd}", f"--advertise-client-urls={etcd}",
        f"--listen-peer-urls=http://127.0.0.1:{peer}",
    )  # fmt: skip
    run.start(
        "api", "kube-apiserver", f"--etcd-servers={etcd}", f"--secure-port={port}",
        "--bind-address=127.0.0.1", "--advertise-address=127.0.0.1", "--cert-dir=.",
        "--endpoint-reconciler-type=none", "--token-auth-file=tokens.csv",
        "--authorization-mode=RBAC", "--service-account-issuer=test",
        "--service-account-key-file=accounts.key",
        "--service-account-signing-key-file=accounts.key",
    )  # fmt: skip

    def kubectl(*words, **options):
        return launcher.call(
            "kubectl", "--kubeconfig=/dev/null", f"--server=https://127.0.0.1:{port}",
            f"--token={token}", "--certificate-authority=apiserver.crt", "--cache-dir=cache",
            "--namespace=comd", "--warnings-as-errors", *words,
            cwd=run.folder, timeout=60, **options,
        )  # fmt: skip

    def is_ready():
        return kubectl("get", "--raw=/readyz", check=False).returncode == 0

    run.wait_until("the API server", is_ready, 180, "api", interval=1)
    return kubectl


def pod_of(stateful_set):
    """The pod that the controller would create. Pod Security is enforced only on pods."""
    spec = stateful_set["spec"]["template"]["spec"]
    for claim in stateful_set["spec"].get("volumeClaimTemplates", []):
        name = claim["metadata"]["name"]
        spec["volumes"].append({"name": name, "persistentVolumeClaim": {"claimName": name}})
    metadata = {"generateName": stateful_set["metadata"]["name"] + "-"}
    return {"apiVersion": "v1", "kind": "Pod", "metadata": metadata, "spec": spec}


def main():
    for program in ("etcd", "kube-apiserver", "kubectl", "openssl"):
        if not shutil.which(program):
            return print(f"skipped: {program} is not on PATH")
    with tempfile.TemporaryDirectory() as folder, launcher.Run("comd", folder) as run:
        kubectl = start_api_server(run)
        kubectl("create", "namespace", "comd")
        kubectl("label", "namespace", "comd", "pod-security.kubernetes.io/enforce=restricted")
        kubectl("create", "serviceaccount", "default")
        stateful_sets = []
        for name in ("kubernetes", "kubernetes-gpu"):
            manifests = launcher.TOP / "deploy" / name
            print(kubectl("apply", "--validate=strict", "-k", manifests).stdout, end="")
            listed = kubectl("get", "statefulsets", "comd-coordinator", "comd-worker", "-o", "json")
            stateful_sets += json.loads(listed.stdout)["items"]
        for pod in map(pod_of, stateful_sets):
            print(kubectl("create", "-f-", input=json.dumps(pod)).stdout, end="")
            del pod["spec"]["securityContext"]
            control = kubectl("create", "-f-", input=json.dumps(pod), check=False)
            if "violates PodSecurity" not in control.stderr:
                raise SystemExit(f"Pod Security is not enforced: {control.stderr}")
            print("  and rejected without its security context")
        run.kill("api")  # without etcd, it would not shut down
    for program in ("kube-apiserver", "etcd"):
        print(launcher.call(program, "--version").stdout.splitlines()[0])


if __name__ == "__main__":
    main()
