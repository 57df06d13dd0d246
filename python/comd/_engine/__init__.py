"""The PyTorch engine: the child process in which comd runs a model on one device.

The program starts it as `python -m comd._engine`, and `Sources/Engine/Backends/Torch` is its other
side. It computes gradients, answers and logprobs. The order of samples, the all-reduce, the
optimizer and the checkpoints stay in the program, so a child that dies loses no training state.

No code here depends on the family of a model.

| module       | contents                                                          |
|--------------|-------------------------------------------------------------------|
| `server`     | the protocol: JSON lines, and weights in shared memory            |
| `devices`    | checks the packages and the device                                |
| `models`     | loads a model with its adapter, and saves them                    |
| `prompts`    | applies the chat template, and builds the loss mask               |
| `images`     | decodes images, and limits their size                             |
| `vision`     | runs the vision encoder and the projector                         |
| `cache`      | keeps the frozen encoder's output on disk                         |
| `openings`   | processes each image once, ahead of the device                    |
| `rows`       | packs sequences with a common prefix into one row                 |
| `branches`   | the positions and attention masks of such a row                   |
| `memory`     | predicts what a micro-batch needs                                 |
| `batches`    | plans micro-batches, and runs their forward pass                  |
| `training`   | the gradient of the trained parameters as one vector              |
| `inference`  | generation, and the logprobs of choices                           |
| `self_test`  | checks that all of this works for a model                         |
"""
