"""The wheel's `comd` command, which replaces itself by the program."""

import os
import signal
import sys

from comd._process import environment, executable


def main() -> None:
    # Python ignores these signals, and the program would inherit that.
    for number in (signal.SIGPIPE, signal.SIGXFSZ):
        signal.signal(number, signal.SIG_DFL)
    program = str(executable())
    os.execve(program, [program, *sys.argv[1:]], environment())


if __name__ == "__main__":
    main()
