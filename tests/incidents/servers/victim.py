"""A server that connects to its test, whose port is its argument, and raises the exception that the test names."""

import atexit
import socket
import sys
import threading
import time


def vote() -> None:
    raise RuntimeError("no quorum")


def serve(test: socket.socket) -> None:
    way = test.recv(1)
    if way == b"e":
        atexit.register(time.sleep, 0.5)
        vote()
    if way == b"d":
        try:
            vote()
        finally:
            # The test learns of the end before the exception is printed.
            test.close()
            sum(range(1_000_000))
    if way in (b"q", b"m"):
        test.close()
        sum(range(1_000_000))
        sys.exit("Error: no quorum" if way == b"m" else 3)
    if way == b"t":
        thread = threading.Thread(target=vote)
        thread.start()
        thread.join()
    if way:
        test.send(way)
    threading.Event().wait()


print("ready", flush=True)
serve(socket.create_connection(("127.0.0.1", int(sys.argv[-1]))))
