# Text-only distillation with real weights: a 1.5B teacher, a 135M student, and the ScienceQA questions
# that have no image. Takes hours on two cores; you can stop and resume it at any time.
# Examples/real-text/prepare.sh explains where to get the models, and creates the dataset.
run: real-text
coordinator: { control: "tcp://127.0.0.1:0", bulk: "tcp://127.0.0.1:0", dashboard: none }
models:
  teacher:
    path: ../models/real-text/Qwen2.5-Coder-1.5B-Instruct.Q4_K_M.gguf
    chat_template: chatml
    precision: int8
  student: { path: ../models/real-text/SmolLM2-135M-Instruct.Q4_1.gguf, chat_template: chatml }
data:
  instructions: ../models/real-text/data/instructions.json
  images: ../models/real-text/data/images            # no images: the dataset is text-only
  max_instructions: 500                              # the full dataset takes about a day
prompts: real-text/prompts
# A judge this small is better at pairwise comparison than at scoring: see docs/open-ended.md.
method: { iterations: 2, scores: preference,
          max_teacher_requests: none, seed: 1 }
max_new_tokens: { answer: 16, judge: 16, instruction: 160 }
finetune: { batch_size: 16, learning_rate: 1e-4, num_train_epochs: 3, virtual_ranks: 8, save_steps: 20, lora: false }
evaluate: [ { name: scienceqa, path: ../models/real-text/data/test.jsonl, temperature: 0 } ]
