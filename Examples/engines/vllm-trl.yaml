# Both models on a node with several GPUs: vLLM for inference, and TRL with FSDP for full fine-tuning.
# Requires `pip install vllm trl`. For LoRA, `comd run --device cuda` needs no commands.
# vLLM is untested, and FSDP has run only on CPUs.
# comd run --config Examples/engines/vllm-trl.yaml --dir runs/gpu --workers 1
run: gpu
models:
  teacher: { path: ../../models/teacher }  # any architecture that vLLM supports
  student: { path: ../../models/student }
data: { instructions: ../../data/instructions.json, images: ../../data/images }
method: { iterations: 4, max_teacher_requests: none }
finetune: { batch_size: 16, learning_rate: 2e-5, num_train_epochs: 1 }
engine:
  serve: "vllm serve {model} --host 127.0.0.1 --port {port} --gpu-memory-utilization 0.9 --generation-config vllm"
  train: >-
    torchrun --standalone --nproc-per-node gpu
    Examples/engines/train.py --model {model} --data {data} --out {out} --checkpoints {checkpoints}
    --epochs {epochs} --batch {batch} --learning-rate {learning_rate} --seed {seed}
