# Distills an object detector into a small VLM that answers what is in a photo, how many, and where.
# Examples/photographs/prepare.sh creates the dataset and the student, and explains how to start the teacher.
run: photographs
coordinator: { control: "tcp://127.0.0.1:0", bulk: "tcp://127.0.0.1:0", dashboard: none }
models:
  teacher: { endpoint: "http://127.0.0.1:8123/v1", model: specialist }
  student: { path: ../models/photographs/student, chat_template: chatml, resolution: original }
data:
  instructions: ../models/photographs/instructions.json
  images: ../models/photographs/images
  captions: ../models/photographs/captions.json   # includes the photos used by later iterations
  validation_size: 0                              # iterations are measured with `evaluate` instead
prompts: photographs/prompts                      # required by specialist.py; no system prompt keeps samples short
# One-word answers need no judge.
method: { iterations: 3, min_new_instructions: 5000, scores: agreement, turns: split,
          max_teacher_requests: none, seed: 1 }
max_new_tokens: { answer: 8, instruction: 32 }
# The student keeps only 3 of its 30 layers, so the language model is trained along with the projector.
pretrain: { batch_size: 16, learning_rate: 1e-3, virtual_ranks: 2, trainable: projector-and-language }
finetune: { batch_size: 16, learning_rate: 1e-3, num_train_epochs: 3, virtual_ranks: 2, lora: false }
evaluate: [ { name: exact-match, path: ../models/photographs/evaluation.jsonl } ]
