# kubectl apply -k deploy/kubernetes
resources: [coordinator.yaml, workers.yaml, network.yaml]
images:
  - { name: comd, newName: registry.example.org/comd, newTag: 4.0.0 }
