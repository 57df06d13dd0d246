# llama.cpp's server runs teacher inference, and the native engine fine-tunes the student. comd also
# serves the student, because fine-tuning writes safetensors, which llama.cpp cannot load.
# Requires `pip install xllamacpp`. To use llama.cpp itself, replace the last line with
# exec llama-server --model {model} --port {port}
# comd run --config Examples/engines/llama-server.yaml --dir runs/llama --workers 1
run: llama
models:
  teacher: { path: ../../models/teacher.gguf }
  student: { path: ../../models/student, chat_template: chatml, resolution: original }
data: { instructions: ../../data/instructions.json, images: ../../data/images }
method: { iterations: 4, max_teacher_requests: none }
finetune: { batch_size: 16, learning_rate: 2e-5, num_train_epochs: 1, lora: false }
engine:
  serve: >-
    if [ -d {model} ]; then exec comd serve {model} --port {port}; fi;
    exec python Examples/engines/llama_server.py {model} --port {port}
