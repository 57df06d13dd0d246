# A full run on the built-in Shapes dataset: 48x48 images and models of a few megabytes. Takes minutes
# on two cores. `make demo` generates the dataset (`comd shapes sample`) and runs this config. The
# models were trained with `comd-dev shapes build`.
run: shapes
coordinator: { control: "tcp://127.0.0.1:0", bulk: "tcp://127.0.0.1:0", dashboard: none }
models:
  teacher: { path: ../../Models/shapes/teacher, chat_template: plain }
  student: { path: ../../Models/shapes/student, chat_template: plain }
data:
  instructions: ../../runs/shapes-data/instructions.json
  images: ../../runs/shapes-data/images
  captions: ../../runs/shapes-data/captions.json
prompts: prompts
# Generate one new instruction for each existing one, and filter them as the paper does.
# The questions of a Shapes record are independent of each other.
method: { iterations: 3, min_new_instructions: 12600, turns: split, duplicates: rouge-l,
          max_teacher_requests: none, seed: 1 }
max_new_tokens: { answer: 72, judge: 8, instruction: 32 }
pretrain: { batch_size: 16, learning_rate: 2e-3, num_train_epochs: 1, virtual_ranks: 8, save_steps: 50 }
# Models this small train well at 50 times the paper's learning rate.
finetune: { batch_size: 16, learning_rate: 1e-3, num_train_epochs: 4, virtual_ranks: 8, save_steps: 50 }
evaluate: [ { name: exact-match, path: ../../runs/shapes-data/evaluation.jsonl } ]
