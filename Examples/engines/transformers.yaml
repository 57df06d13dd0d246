# Any model that `transformers` supports, on CPUs or a GPU.
# Requires `pip install "transformers[serving]" trl`.
# comd run --config Examples/engines/transformers.yaml --dir runs/any --workers 1
run: any
models:
  teacher: { path: ../../models/teacher, resolution: original }
  student: { path: ../../models/student, resolution: original }
data: { instructions: ../../data/instructions.json, images: ../../data/images }
method: { iterations: 4, max_teacher_requests: none }
finetune: { batch_size: 8, learning_rate: 2e-5, num_train_epochs: 1 }
engine:
  serve: "transformers serve {model} --port {port}"
  train: >-
    python Examples/engines/train.py --model {model} --data {data} --out {out} --checkpoints {checkpoints}
    --epochs {epochs} --batch {batch} --learning-rate {learning_rate} --seed {seed}
