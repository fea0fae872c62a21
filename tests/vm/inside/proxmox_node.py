# SPDX-License-Identifier: MIT
"""In a guest: one Proxmox VE node with the kernel client. As a program, the second node, serving XML-RPC."""
import concurrent.futures
import json
import mmap
import os
import socket
import subprocess
import xmlrpc.server

import client

ADDRESS, PORT = "10.80.0.2", 8000
BLOCK = 4096


class Node:
    def start(self, name, env, libraries):
        """@libraries: the directories with PVE::Storage and what it needs."""
        os.environ.update(env, PATH=f"{client.BIN}:/usr/sbin:/usr/bin:/sbin:/bin")
        socket.sethostname(name)
        client.run("sh", "-ec", f"""
            mkdir -p /run/udev/rules.d; cp {client.TOP}/deploy/udev/60-ashlar.rules /run/udev/rules.d
            /lib/systemd/systemd-udevd --daemon >/dev/null 2>&1
            modprobe overlay
            mount -t overlay -o ro,lowerdir={client.TOP}/deploy/proxmox:/usr/share/perl5 none /usr/share/perl5""")
        client.load_module()
        self.agent = client.Agent("--sdc-name", name)
        self.files = {}
        includes = [f"-I{path}" for path in (f"{client.TOP}/tests/proxmox/cluster", *libraries)]
        self.driver = subprocess.Popen(["perl", "-T", *includes, f"{client.TOP}/tests/proxmox/driver"], text=True,
                                       stdin=subprocess.PIPE, stdout=subprocess.PIPE)

    def call(self, request):
        """Both the request and the reply are JSON."""
        print(request, file=self.driver.stdin, flush=True)
        return self.driver.stdout.readline() or json.dumps({"error": "the driver has exited"})

    def open(self, path, writable):
        """Keeps the device open for direct I/O, as QEMU does."""
        self.files[path] = os.open(path, os.O_DIRECT | (os.O_RDWR if writable else os.O_RDONLY))

    def close(self, path):
        os.close(self.files.pop(path))

    def size_mib(self, path):
        return os.lseek(self.files[path], 0, os.SEEK_END) >> 20

    def write(self, path, text, offset=0):
        """Return: the errno, or 0."""
        with mmap.mmap(-1, BLOCK) as block:
            block.write(text.encode())
            try:
                os.pwrite(self.files[path], block, offset)
                os.fsync(self.files[path])
            except OSError as error:
                return error.errno
        return 0

    def start_write(self, path, text):
        self.writing = concurrent.futures.ThreadPoolExecutor(1).submit(self.write, path, text)

    def finish_write(self):
        return self.writing.result(300)

    def read(self, path, offset=0):
        with mmap.mmap(-1, BLOCK) as block:
            os.preadv(self.files[path], [block], offset)
            return block.read().rstrip(b"\0").decode()

    def signal_agent(self, number):
        self.agent.proc.send_signal(number)

    def shell(self, script, *args):
        return client.run("sh", "-ec", script, "sh", *args)


if __name__ == "__main__":
    server = xmlrpc.server.SimpleXMLRPCServer((ADDRESS, PORT), allow_none=True, logRequests=False)
    server.register_instance(Node())
    server.serve_forever()
