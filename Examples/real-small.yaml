# One iteration with real weights and real images. The teacher is SmolLM2-135M-Instruct with a
# DINOv2-derived vision tower, and the student is its first 12 layers. A model this small is a poor
# judge; the run tolerates its failures and reports them.
# Examples/real-small/prepare.sh creates the models and the dataset.
run: real-small
coordinator: { control: "tcp://127.0.0.1:0", bulk: "tcp://127.0.0.1:0", dashboard: none }
models:
  teacher: { path: ../models/real-small/teacher, chat_template: chatml, resolution: original }
  student: { path: ../models/real-small/student, chat_template: chatml, resolution: original }
data:
  instructions: ../models/real-small/data/instructions.json   # ScienceQA questions with images
  images: ../models/real-small/data/images
  captions: ../models/real-small/data/captions.json           # Flickr8k
  max_instructions: 64
  max_captions: 256
method: { preset: small-teacher, iterations: 1, judge_attempts: 2,
          max_teacher_requests: none, seed: 1 }
max_new_tokens: { answer: 48, judge: 48, instruction: 48 }
pretrain: { batch_size: 16, learning_rate: 2e-3, virtual_ranks: 8, save_steps: 8 }
finetune: { batch_size: 16, learning_rate: 2e-5, virtual_ranks: 8, save_steps: 4, lora: false }
evaluate: [ { name: exact-match, path: ../models/real-small/data/evaluation.jsonl, limit: 32 } ]
