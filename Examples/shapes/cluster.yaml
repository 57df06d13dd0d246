# A whole run on the embedded world: pictures of 48 by 48 pixels, models of a few megabytes, minutes
# on two cores. `make demo` writes the data (`comd shapes sample`) and runs it; the models are made by
# `comd-dev shapes build`.
run: shapes
coordinator: { control: "tcp://127.0.0.1:0", bulk: "tcp://127.0.0.1:0", dashboard: none }
models:
  teacher: { path: ../../Models/shapes/teacher, conversation: plain }
  student: { path: ../../Models/shapes/student, conversation: plain }
data:
  instructions: ../../runs/shapes-data/instructions.json
  images: ../../runs/shapes-data/images
  captions: ../../runs/shapes-data/captions.json
prompts: prompts
# A new question for each one so far.
method: { iterations: 3, new_questions: 12600, seed: 1 }
tokens_max: { answer: 72, judge: 8, instruction: 32 }
pretrain: { batch: 16, learning_rate: 2e-3, epochs: 1, virtual_ranks: 8, checkpoint_every: 50 }
# Models this small learn at rates fifty times the paper's.
tune: { batch: 16, learning_rate: 1e-3, epochs: 4, virtual_ranks: 8, checkpoint_every: 50 }
evaluate: [ { name: exact-match, path: ../../runs/shapes-data/evaluation.jsonl } ]
