# Allow traffic to comd's ports only from comd pods.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata: { name: comd }
spec:
  podSelector: { matchLabels: { app: comd } }
  policyTypes: [Ingress]
  ingress:
    - from: [{ podSelector: { matchLabels: { app: comd } } }]
      ports: [{ port: 7700, endPort: 7703 }]
