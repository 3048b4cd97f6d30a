"""A service in Python that writes events and handles them: see docs/reference/languages.md. It needs psycopg 3.

    shop.py order ID CENTS   stores an order and its event in one transaction
    shop.py serve PORT       handles the events: one invoice for each order
"""

import base64
import hmac
import json
import os
import sys
import time
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

import psycopg

MAX_BODY = 1 << 20  # max_payload of NATS


def transaction():
    """Commits at the end of the with block, or rolls back. A busy service would use a pool."""
    return psycopg.connect(os.environ["JETMESH_DATABASE_URL"])


def place_order(order_id, cents):
    with transaction() as db:
        db.execute("insert into shop_order values (%s, %s) on conflict do nothing", (order_id, cents))
        (event,) = db.execute(
            "select mesh.write('billing', 'order.placed', 'order', %s, %s, idempotency_key => %s)",
            (order_id, json.dumps({"order": order_id, "cents": cents}), f"billing:order:place:{order_id}"),
        ).fetchone()
    return event["id"]


def is_signed(key, headers, body):
    """Checks the signature of Standard Webhooks. A request has several while a secret is rotated."""
    timestamp = headers.get("Webhook-Timestamp", "")
    if not timestamp.isdecimal() or abs(time.time() - float(timestamp)) > 300:
        return False
    signed = f"{headers.get('Webhook-Id')}.{timestamp}.".encode() + body
    expected = b"v1," + base64.b64encode(hmac.digest(key, signed, "sha256"))
    return any(hmac.compare_digest(expected, s.encode()) for s in headers.get("Webhook-Signature", "").split())


def invoice(body):
    """Returns the status and text of the answer. An event may come twice: the primary key keeps it to one invoice."""
    try:
        order = json.loads(body)
        order_id, cents = order["order"], order["cents"]
        if cents <= 0:
            return 422, "cents must be positive"  # a dead letter
    except (ValueError, KeyError, TypeError):
        return 422, "the payload is no order"
    try:
        with transaction() as db:
            db.execute("insert into shop_invoice values (%s, %s) on conflict do nothing", (order_id, cents))
    except psycopg.Error as error:
        return 500, str(error)  # retried
    return 200, "invoiced"


class Events(BaseHTTPRequestHandler):
    timeout = 15

    def do_POST(self):
        status, text = self.handle_event()
        self.send_response(status)
        self.end_headers()
        self.wfile.write(text.encode())

    def handle_event(self):
        length = int(self.headers.get("Content-Length", 0))
        if not 0 <= length <= MAX_BODY:
            return 413, "too large"
        body = self.rfile.read(length)
        if not is_signed(self.server.key, self.headers, body):
            return 401, "wrong signature"
        if self.headers["Webhook-Event-Type"] != "order.placed":
            return 422, "unknown event type"
        return invoice(body)


def create_tables():
    with transaction() as db:
        db.execute("create table if not exists shop_order (id text primary key, cents int not null)")
        db.execute("create table if not exists shop_invoice (order_id text primary key, cents int not null)")


if __name__ == "__main__":
    match sys.argv[1:]:
        case ["order", order_id, cents]:
            create_tables()
            print(place_order(order_id, int(cents)))
        case ["serve", port]:
            create_tables()
            server = ThreadingHTTPServer(("127.0.0.1", int(port)), Events)
            server.key = base64.b64decode(os.environ["WEBHOOK_SECRET"].removeprefix("whsec_"))
            print(f"listening on http://127.0.0.1:{server.server_port}", flush=True)
            server.serve_forever()
        case _:
            sys.exit(__doc__)
