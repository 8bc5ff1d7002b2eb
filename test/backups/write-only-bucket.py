"""An S3 bucket whose key may only put objects. Usage: write-only-bucket.py PORT DIRECTORY"""

import hashlib
import http.server
import pathlib
import sys


class Bucket(http.server.BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"

    def reply(self, status, body=b"", etag=""):
        self.send_response(status)
        self.send_header("Content-Length", str(len(body)))
        self.send_header("ETag", f'"{etag}"')
        self.end_headers()
        if self.command != "HEAD":
            self.wfile.write(body)

    def deny(self):
        self.reply(403, b"<Error><Code>AccessDenied</Code><Message>Access Denied</Message></Error>")

    do_GET = do_HEAD = do_DELETE = deny

    def do_PUT(self):
        body = self.rfile.read(int(self.headers.get("Content-Length", 0)))
        _, _, key = self.path.split("?")[0].strip("/").partition("/")
        if not key:  # creating the bucket
            return self.deny()
        pathlib.Path(sys.argv[2], key).write_bytes(body)
        self.reply(200, etag=hashlib.md5(body).hexdigest())


http.server.ThreadingHTTPServer(("127.0.0.1", int(sys.argv[1])), Bucket).serve_forever()
