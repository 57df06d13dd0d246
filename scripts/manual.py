#!/usr/bin/env python3
"""Prints the man page comd(1), generated from comd's help texts.

usage: manual.py --comd FILE > comd.1
"""

import argparse
import datetime
import json
import os
import re
import subprocess

ENVIRONMENT = {
    "COMD_LOG": "The minimum log level: trace, debug, info (the default), "
    "notice, warning, error or critical.",
    "COMD_PYTHON": "The Python that runs the PyTorch engine (default: the wheel's, or python3).",
    "COMD_DEVICE_TIMEOUT": "Restart that engine after this many seconds without progress (300).",
    "COMD_LOG_FORMAT": "Set to json to write each line of standard error as a JSON object.",
    "COMD_OPTION_NAMES": "How errors name settings: flag (the default), key or python.",
    "COMD_ALLOW_MODEL_CHANGE": "Set to 1 if an endpoint reports several names for one model.",
    "COMD_MATMUL": "The matmul backend: native (the default) or openblas. "
    "On CPUs for which comd has no SIMD kernels, openblas is the default if it is "
    "installed.",
    "XDG_STATE_HOME": "Its subfolder comd has the lists of your students' training images, and a "
    "record of which keys are yours (default: ~/.local/state).",
}
FILES = {
    "/etc/comd/NAME.access": "The access file of the service comd-worker@NAME.",
    "/etc/comd/RUN/cluster.yaml": "The config file of the service comd-coordinator@RUN. The "
    "cluster's keys are in the same folder.",
    "/var/lib/comd": "The folders of these services.",
}


def roff(text):
    """Escapes text for roff; `code` becomes bold."""
    text = text.replace("\\", "\\e").replace("-", "\\-")
    text = re.sub(r"`([^`]*)`", r"\\fB\1\\fP", text)
    return re.sub(r"^(?=[.'])", r"\\&", text, flags=re.M)


def discussion(command):
    """A command's help text after its summary, without the exit codes, which have a section."""
    for paragraph in command.get("discussion", "").split("\n\n"):
        if paragraph.startswith("Example:\n"):
            lines = [roff(line.removeprefix("  ")) for line in paragraph.split("\n")[1:]]
            yield from [".PP", "Example:", ".PP", ".RS 4", ".nf", *lines, ".fi", ".RE"]
        elif paragraph and not paragraph.startswith("Exit codes"):
            yield from [".PP", roff(paragraph)]


def syntax(argument):
    """An argument as a user types it, such as --dir FOLDER."""
    value = rf"\fI{roff(argument['valueName'])}\fP"
    if argument["kind"] == "positional":
        return value
    option = rf"\fB{roff('--' + argument['preferredName']['name'])}\fP"
    return option if argument["kind"] == "flag" else f"{option} {value}"


def meaning(argument):
    parts = [argument.get("abstract"), argument.get("discussion")]
    values = argument.get("allValues", [])
    if len(values) > 1:
        parts.append(f"One of {', '.join(values)}.")
    default = argument.get("defaultValue")
    if default and argument["valueName"] == "threads":
        default = "the number of cores"  # --help shows the build machine's count
    if default:
        parts.append(f"(default: {default})")
    return " ".join(filter(None, parts))


def shown_arguments(command):
    return [
        argument
        for argument in command.get("arguments", [])
        if argument["shouldDisplay"] and argument["valueName"] not in ("help", "version")
    ]


def section(command, name, root):
    """A command and its subcommands."""
    yield from [f".SS {roff(name)}", roff(command["abstract"])]
    for other in root["subcommands"]:
        if command is not other and command | {"superCommands": ["comd"]} == other:
            yield roff(f"The same as `comd {other['commandName']}`.")
            return
    arguments = shown_arguments(command)
    subcommands = command.get("subcommands", [])
    if not subcommands:
        usage = [rf"\fB{roff(name)}\fP"]
        for argument in arguments:
            if not argument["isOptional"]:
                usage.append(syntax(argument))
            elif argument["kind"] == "positional":
                usage.append(f"[{syntax(argument)}]")
        yield from [".PP", " ".join([*usage, r"[\fIoptions\fP]"])]
    yield from discussion(command)
    for argument in arguments:
        yield from [".TP", syntax(argument), roff(meaning(argument))]
    for subcommand in subcommands:
        yield from section(subcommand, f"{name} {subcommand['commandName']}", root)


def exit_codes(root):
    """Parses help lines of the form `Exit codes[, CONDITION]: CODE REASON; CODE REASON.`"""
    for command in [root, *root["subcommands"]]:
        found = re.search(r"^Exit codes(.*?): (.*)\.$", command.get("discussion", ""), re.M)
        if found:
            where = "" if command is root else f"`comd {command['commandName']}`{found[1]}: "
            for entry in found[2].split("; "):
                code, reason = entry.split(" ", 1)
                yield from [".TP", rf"\fB{code}\fP", roff(where + reason)]


def page(comd):
    def output(option):
        return subprocess.run([comd, option], check=True, capture_output=True, text=True).stdout

    root = json.loads(output("--experimental-dump-help"))["command"]
    date = datetime.datetime.fromtimestamp(os.stat(comd).st_mtime, datetime.UTC).date()
    yield f'.TH COMD 1 {date} "{output("--version").strip()}" "User Commands"'
    yield from [".SH NAME", rf"comd \- {roff(root['abstract'].rstrip('.'))}"]
    yield from [".SH SYNOPSIS", r"\fBcomd\fP \fIcommand\fP [\fIoptions\fP]"]
    yield from [".SH DESCRIPTION", *list(discussion(root))[1:]]
    yield ".SH COMMANDS"
    for command in root["subcommands"]:
        if command["commandName"] != "help":
            yield from section(command, f"comd {command['commandName']}", root)
    yield from [".SH EXIT STATUS", *exit_codes(root)]
    for title, entries in {"ENVIRONMENT": ENVIRONMENT, "FILES": FILES}.items():
        yield f".SH {title}"
        for name, text in entries.items():
            yield from [".TP", rf"\fB{roff(name)}\fP", roff(text)]


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--comd", required=True)
    print("\n".join(page(parser.parse_args().comd)))


if __name__ == "__main__":
    main()
