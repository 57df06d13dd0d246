"""An OpenAI-compatible endpoint that replays a teacher's stored answers."""

import base64
import contextlib
import http.server
import json
import threading


@contextlib.contextmanager
def serving(answers, otherwise=None):
    """Yields the URL. `answers` is {bytes of an image file: text}.

    Other images, such as those for calibration, get the text `otherwise`, or are refused.
    """

    class Handler(http.server.BaseHTTPRequestHandler):
        def do_GET(self):
            self.reply(200, {"data": [{"id": "teacher"}]})

        def do_POST(self):
            request = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
            content = request["messages"][-1]["content"]
            urls = [part["image_url"]["url"] for part in content if "image_url" in part]
            images = [base64.b64decode(url.partition(",")[2]) for url in urls]
            text = answers.get(images[0], otherwise) if images else "ready"
            if text is None:
                return self.reply(400, {"error": {"message": "no stored answer for this image"}})
            choice = {"message": {"role": "assistant", "content": text}, "finish_reason": "stop"}
            self.reply(200, {"choices": [choice]})

        def reply(self, status, document):
            body = json.dumps(document).encode()
            self.send_response(status)
            self.send_header("Content-Length", str(len(body)))
            self.end_headers()
            self.wfile.write(body)

        def log_message(self, *_):
            pass

    with http.server.ThreadingHTTPServer(("127.0.0.1", 0), Handler) as server:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        try:
            yield f"http://127.0.0.1:{server.server_port}/v1"
        finally:
            server.shutdown()
