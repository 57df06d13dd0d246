# A small model learns what a detector of objects knows about photographs: what is there, how many, and
# where. Examples/photographs/prepare.sh makes the data and the student, and says how to start the teacher.
run: photographs
coordinator: { control: "tcp://127.0.0.1:0", bulk: "tcp://127.0.0.1:0", dashboard: none }
models:
  teacher: { endpoint: "http://127.0.0.1:8123/v1", model: specialist }
  student: { path: ../models/photographs/student, conversation: chatml }
data:
  instructions: ../models/photographs/instructions.json
  images: ../models/photographs/images
  captions: ../models/photographs/captions.json   # also of photographs that are asked about later
  held_out: 0                                     # `evaluate` measures the rounds
prompts: photographs/prompts                      # specialist.py expects these; no system text, so samples are short
# Answers of a word need no judge. Questions that differ in one word are new ones.
method: { iterations: 3, new_questions: 5000, scores: agreement, rouge_l_max: 1, seed: 1 }
tokens_max: { answer: 8, instruction: 32 }
# The student has only 3 of its 30 layers left, so its language learns with the projector.
pretrain: { batch: 16, learning_rate: 1e-3, virtual_ranks: 2, trainable: projector-and-language }
tune: { batch: 16, learning_rate: 1e-3, epochs: 3, virtual_ranks: 2 }
evaluate: [ { name: exact-match, path: ../models/photographs/evaluation.jsonl } ]
