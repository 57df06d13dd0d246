"""The PyTorch engine: the child process in which comd runs a model on one device.

The program starts it as `python -m comd._engine`, and `Sources/Engine/Backends/Torch` is its other
side. It computes gradients, answers and logprobs. The order of samples, the all-reduce, the
optimizer and the checkpoints stay in the program, so a child that dies loses no training state.

No code here depends on the family of a model.

| module       | contents                                                        |
|--------------|-----------------------------------------------------------------|
| `server`     | the protocol: JSON lines, and weights in shared memory          |
| `devices`    | checks the packages and the device                              |
| `models`     | loads a model with its adapter, and saves the adapter           |
| `images`     | decodes images, and limits their size                           |
| `prompts`    | applies the chat template, and builds the loss mask             |
| `batches`    | collates sequences, encodes each image once, sizes micro-batches |
| `training`   | the gradient of the trained parameters as one vector            |
| `inference`  | generation, and the logprobs of choices                         |
| `self_test`  | checks that all of this works for a model                       |
"""
