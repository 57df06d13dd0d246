# Gives each worker one GPU, for the experimental PyTorch engine: kubectl apply -k deploy/kubernetes-gpu
#
# The nodes need NVIDIA's device plugin, and cluster.yaml needs `device: cuda`. See docs/gpu.md.
resources: [../kubernetes]
patches:
  - target: { kind: StatefulSet, name: comd-worker }
    patch: |-
      # Build it from deploy/container/Containerfile, with `--target torch`.
      - { op: replace, path: /spec/template/spec/containers/0/image, value: "registry.example.org/comd-torch:4.0.0" }
      - { op: add, path: /spec/template/spec/containers/0/args/-, value: --device=cuda }
      - { op: add, path: /spec/template/spec/containers/0/resources/limits/nvidia.com~1gpu, value: 1 }
      # The root file system is read-only, but Python and CUDA need these two folders.
      - { op: add, path: /spec/template/spec/volumes/-, value: { name: scratch, emptyDir: {} } }
      - { op: add, path: /spec/template/spec/containers/0/volumeMounts/-, value: { name: scratch, mountPath: /tmp } }
      - { op: add, path: /spec/template/spec/containers/0/env/-, value: { name: HOME, value: /tmp } }
