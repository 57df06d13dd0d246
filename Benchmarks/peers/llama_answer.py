"""`comd-dev bench answer` with llama.cpp's server, with one slot for each request.

`--model` is a folder with model.gguf and mmproj.gguf in f16; a copy in Q8_0 is kept beside it. The
answers go to stderr.
"""

import concurrent.futures
import pathlib
import shutil
import sys

import llama_server
import measuring


def quantized(folder):
    copy = pathlib.Path(folder + "-q8_0")
    if not copy.exists():
        import random_models

        unfinished = shutil.copytree(folder, f"{copy}.unfinished", dirs_exist_ok=True)
        for file in list(pathlib.Path(unfinished).iterdir()):
            random_models.quantize_file(file)
        pathlib.Path(unfinished).rename(copy)
    return copy


def main():
    chosen = measuring.answer_options(__doc__).parse_args()
    if chosen.precision == "q8_0":
        chosen.model = quantized(chosen.model)
    server = llama_server.start(chosen, slots=len(chosen.images), sees_images=True)

    def ask(image):
        reply = llama_server.chat(server, image, chosen.prompt, chosen.generate)
        return reply["choices"][0]["message"]["content"]

    def answer():
        with concurrent.futures.ThreadPoolExecutor(len(chosen.images)) as clients:
            print(list(clients.map(ask, chosen.images)), file=sys.stderr)

    measuring.measure("answer", "img/s", len(chosen.images), chosen, llama_server.VERSION, answer)


main()
