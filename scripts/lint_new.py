#!/usr/bin/env python3
"""Checks new source files: Python with mypy, and C, shell and JavaScript with their linters.

A file is new unless lint-exempt.txt lists it. Python tests and generated C are never checked.
"""

import argparse
import os
import pathlib
import re
import subprocess
import sys

TOP = pathlib.Path(__file__).resolve().parent.parent
EXEMPT = "scripts/lint-exempt.txt"
HEADER = "# Files that lint_new.py does not check. Remove a line when its file passes; add none.\n"

LINTER_OF_SUFFIX = {
    ".py": "mypy",
    ".c": "cppcheck",
    ".h": "cppcheck",
    ".sh": "shellcheck",
    ".js": "eslint",
    ".mjs": "eslint",
}
LINTER_OF_INTERPRETER = {b"python": "mypy", b"sh": "shellcheck", b"bash": "shellcheck"}
NEVER_CHECKED = re.compile(r"(^|/)([Tt]ests/.*|test_[^/]*)\.py$|/CProtocol/")
OPTIONS = {
    "mypy": "--config-file=scripts/mypy.ini",
    "cppcheck": "--quiet --error-exitcode=1 --language=c --inline-suppr"
    " --enable=warning,performance",
    "shellcheck": "--external-sources",
    "eslint": "--format=unix --no-eslintrc --config=scripts/eslint.json",
}


def git(top: pathlib.Path, *arguments: str) -> list[str]:
    """The fields of the output of a git command that has the option -z."""
    return subprocess.check_output(["git", *arguments], cwd=top, text=True).split("\0")[:-1]


def linter_of(file: pathlib.Path) -> str | None:
    if file.suffix in LINTER_OF_SUFFIX:
        return LINTER_OF_SUFFIX[file.suffix]
    with file.open("rb") as stream:
        shebang = re.match(rb"#!.*?\b(python|bash|sh)[\d.]*\b", stream.readline(200))
    return LINTER_OF_INTERPRETER[shebang[1]] if shebang else None


def sources(top: pathlib.Path) -> dict[str, str]:
    """The linter of each source file, including those that git does not track yet."""
    paths = git(top, "ls-files", "-z", "--cached", "--others", "--exclude-standard")
    return {
        path: linter
        for path in sorted(paths)
        if (top / path).is_file()
        and not NEVER_CHECKED.search(path)
        and (linter := linter_of(top / path))
    }


def exempt(top: pathlib.Path) -> set[str]:
    return {line for line in (top / EXEMPT).read_text().splitlines() if not line.startswith("#")}


def update(top: pathlib.Path, commit: str) -> None:
    """Follows the files that have moved since `commit`, and drops those that are gone."""
    fields = git(top, "diff", "-z", "--name-status", "-M", "-l0", "--diff-filter=R", commit, "--")
    moves = dict(zip(fields[1::3], fields[2::3], strict=True))
    kept = {moves.get(path, path) for path in exempt(top)} & sources(top).keys()
    (top / EXEMPT).write_text(HEADER + "".join(f"{path}\n" for path in sorted(kept)))


def passes(top: pathlib.Path, linter: str, paths: list[str], python: str) -> bool:
    print(f"{linter}: {' '.join(paths)}", flush=True)
    command = [linter, *OPTIONS[linter].split()]
    if linter == "mypy":
        command = [sys.executable, "-m", *command, f"--python-executable={python}"]
        # One run for each folder, because scripts in different folders may share a name.
        folders = sorted({os.path.dirname(path) for path in paths})
        groups = [[path for path in paths if os.path.dirname(path) == name] for name in folders]
    else:
        subprocess.run([TOP / "scripts/packages.sh", linter], check=True)
        groups = [paths]
    # Only Debian's own Node.js looks for eslint's modules there by itself.
    environment = os.environ | {"NODE_PATH": "/usr/share/nodejs"}
    runs = [subprocess.run(command + group, cwd=top, env=environment) for group in groups]
    return all(run.returncode == 0 for run in runs)


def check(top: pathlib.Path, python: str) -> list[str]:
    """Runs the linters, and returns a line for each that fails and for each stale exemption."""
    found, listed = sources(top), exempt(top)
    problems = [
        f"{EXEMPT} lists {path}, which is not a source file; run scripts/lint_new.py --update"
        for path in sorted(listed - found.keys())
    ]
    for linter in OPTIONS:
        paths = [path for path in found if found[path] == linter and path not in listed]
        if paths and not passes(top, linter, paths, python):
            problems.append(f"{linter} has found errors")
    return problems


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument(
        "--python", default=sys.executable, help="the Python that has NumPy and PyTorch"
    )
    parser.add_argument(
        "--update",
        nargs="?",
        const="HEAD",
        metavar="COMMIT",
        help="update the list after files were moved or deleted since COMMIT (default: HEAD)",
    )
    arguments = parser.parse_args()
    if arguments.update:
        update(TOP, arguments.update)
    elif problems := check(TOP, arguments.python):
        sys.exit("\n".join(problems))


if __name__ == "__main__":
    main()
