"""Clients that child_processes.rs runs: python3 child_processes.py CLIENT IP PORT. The server at that address echoes."""

import asyncio
import ctypes
import os
import select
import signal
import socket
import sys

SERVER = (sys.argv[2], int(sys.argv[3]))
KINDS = [socket.SOCK_STREAM, socket.SOCK_DGRAM]
DEADLINE = 20
PR_SET_DUMPABLE = 4


def asyncio_datagram():
    async def exchange():
        loop = asyncio.get_running_loop()
        reply = loop.create_future()

        class Client(asyncio.DatagramProtocol):
            def datagram_received(self, data, _):
                reply.set_result(data)

        transport, _ = await loop.create_datagram_endpoint(Client, family=socket.AF_INET)
        transport.sendto(b"x", SERVER)
        assert await asyncio.wait_for(reply, DEADLINE) == b"x"

    asyncio.run(exchange())


def registered_first():
    for kind in KINDS:
        with socket.socket(type=kind) as client, client.dup() as clone, select.epoll() as epoll:
            clone.set_inheritable(True)
            epoll.register(client, select.EPOLLIN)
            epoll.register(clone, select.EPOLLIN)
            client.connect(SERVER)
            clone.send(b"x")
            assert clone.recv(1, socket.MSG_PEEK) == b"x"
            assert dict(epoll.poll(0)) == {it.fileno(): select.EPOLLIN for it in [client, clone]}
            epoll.unregister(clone)
            epoll.modify(client, select.EPOLLOUT)
            assert epoll.poll(0) == [(client.fileno(), select.EPOLLOUT)]
            assert clone.get_inheritable() and not client.get_inheritable()


def many_descriptors():
    for _ in range(300):
        os.dup(0)
    epoll = select.epoll()
    for _ in range(300):
        os.dup(0)
    for kind in KINDS:
        with socket.socket(type=kind) as client:
            epoll.register(client, select.EPOLLIN)
            client.connect(SERVER)
            client.send(b"x")
            assert epoll.poll(DEADLINE) == [(client.fileno(), select.EPOLLIN)]
    registered_first()


def restarted_by_signals():
    # With so many descriptors to search, a move takes longer than the interval of the timer.
    for _ in range(200):
        os.dup(0)
    signal.signal(signal.SIGALRM, lambda *_: None)
    signal.siginterrupt(signal.SIGALRM, False)
    signal.setitimer(signal.ITIMER_REAL, 0.0005, 0.0005)
    for _ in range(50):
        registered_first()
    signal.setitimer(signal.ITIMER_REAL, 0)


def not_dumpable():
    def is_refused(kind, call):
        try:
            call(socket.socket(type=kind))
        except PermissionError:
            return True

    def reaches_unix_sockets_but_no_node():
        assert is_refused(socket.SOCK_STREAM, lambda it: it.connect(SERVER))
        assert is_refused(socket.SOCK_DGRAM, lambda it: it.sendto(b"x", SERVER))
        assert is_refused(socket.SOCK_DGRAM, lambda it: it.sendmsg([b"x"], [], 0, SERVER))
        with socket.socket(socket.AF_UNIX) as server:
            server.bind("")
            server.listen()
            socket.socket(socket.AF_UNIX).connect(server.getsockname())

    assert ctypes.CDLL(None).prctl(PR_SET_DUMPABLE, 0, 0, 0, 0) == 0
    reaches_unix_sockets_but_no_node()
    with socket.create_server(("127.0.0.1", 0)) as local:
        socket.create_connection(local.getsockname())
    if os.fork() == 0:
        reaches_unix_sockets_but_no_node()
    else:
        assert os.wait()[1] == 0


globals()[sys.argv[1]]()
