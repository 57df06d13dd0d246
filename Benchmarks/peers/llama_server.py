"""`comd-dev bench prefill` and `decode` of a vision-language model, with llama.cpp's server.

`--model` is a folder with model.gguf and mmproj.gguf, with one token per letter. Caches are
disabled. The chat template adds about 20 tokens to a prompt with an image.
"""

import base64
import pathlib

import xllamacpp

import measuring

VERSION = f"llama.cpp (xllamacpp {xllamacpp.__version__})"
GREEDY = {"temperature": 0, "cache_prompt": False, "ignore_eos": True}


def start(chosen, slots, sees_images):
    settings = xllamacpp.CommonParams()
    settings.model.path = f"{chosen.model}/model.gguf"
    if sees_images:
        settings.mmproj.path = f"{chosen.model}/mmproj.gguf"
    settings.n_parallel, settings.n_ctx = slots, max(1024, 256 * slots)
    settings.warmup, settings.verbosity, settings.cache_ram_mib = False, 1, 0
    settings.cpuparams.n_threads = settings.cpuparams_batch.n_threads = chosen.threads
    return xllamacpp.Server(settings)


def chat(server, image, text, count):
    """The reply of `count` tokens to an image and a text."""
    url = "data:image/jpeg;base64," + base64.b64encode(pathlib.Path(image).read_bytes()).decode()
    content = [{"type": "image_url", "image_url": {"url": url}}, {"type": "text", "text": text}]
    return server.handle_chat_completions(
        {"messages": [{"role": "user", "content": content}], "max_tokens": count} | GREEDY
    )


def main():
    parser = measuring.reading_options(__doc__)
    parser.add_argument("--image")
    chosen = parser.parse_args()
    server = start(chosen, chosen.requests if chosen.work == "decode" else 1, bool(chosen.image))

    def read():
        reply = chat(server, chosen.image, "a" * chosen.length, 1)
        assert reply["timings"]["prompt_n"] > chosen.length, reply

    def answer(prompts, count):
        replies = server.handle_completions({"prompt": prompts, "max_tokens": count} | GREEDY)
        assert "error" not in replies, replies

    if chosen.work == "prefill":
        measuring.measure("prefill", "tok/s", chosen.length, chosen, VERSION, read)
    else:
        # Both models' vocabularies are larger than this.
        chosen.vocabulary = 49_000
        measuring.measure_answers(chosen, VERSION, answer)


if __name__ == "__main__":
    main()
