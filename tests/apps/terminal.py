"""Types into the shell that the arguments start, through a terminal: its size, Ctrl-C and the exit code must arrive."""

import fcntl
import os
import pty
import select
import struct
import sys
import termios
import time

pid, terminal = pty.fork()
if pid == 0:
    fcntl.ioctl(0, termios.TIOCSWINSZ, struct.pack("HHHH", 31, 97, 0, 0))
    os.execvp(sys.argv[1], sys.argv[1:])


def until(wanted, typed=b""):
    """Types every second, until the text has appeared."""
    seen, end = b"", time.monotonic() + 60
    while wanted not in seen:
        assert time.monotonic() < end, (wanted, seen)
        os.write(terminal, typed)
        while wanted not in seen and select.select([terminal], [], [], 1)[0]:
            seen += os.read(terminal, 4096)


modes = termios.tcgetattr(terminal)
until(b"31 97", b"stty size\n")
fcntl.ioctl(terminal, termios.TIOCSWINSZ, struct.pack("HHHH", 40, 120, 0, 0))
until(b"40 120", b"stty size\n")
os.write(terminal, b"sh -c 'echo $((6 * 7))!; exec sleep 600'\n")
until(b"42!")
os.write(terminal, b"\x03")
until(b"49!", b"echo $((7 * 7))!\n")
os.write(terminal, b"exit 7\n")
assert os.waitstatus_to_exitcode(os.waitpid(pid, 0)[1]) == 7
assert termios.tcgetattr(terminal) == modes
