"""The PEP 517 backend with which `pip install git+URL` compiles comd for this machine.

Unlike that of `make wheel`, its wheel uses the libraries of the system and of Swift's toolchain.
"""

import os
import pathlib
import shutil
import subprocess
import tempfile

TOP = pathlib.Path(__file__).resolve().parent.parent
PROGRAM = TOP / ".build/shipped/release/comd"


def missing_prerequisites() -> list[str]:
    """A remedy for each thing that the build lacks. pip must not install system packages."""
    if not shutil.which("dpkg-query"):
        return ["build on Debian 12, or use the container image"]
    remedies = []
    if not shutil.which("swift"):
        remedies.append("install Swift 6.3 from https://www.swift.org/install/, and put it on PATH")
    command = [str(TOP / "scripts/packages.sh"), "--missing"]
    packages = subprocess.check_output(command, text=True).split()
    if not shutil.which("make"):
        packages.append("make")
    if packages:
        remedies.append(f"run `sudo apt-get install {' '.join(packages)}`")
    return remedies


def get_requires_for_build_wheel(config_settings: object = None) -> list[str]:
    """The first hook that an installer calls, so nothing has been compiled if it fails."""
    if remedies := missing_prerequisites():
        steps = "".join(f"\n- {remedy}" for remedy in remedies)
        raise SystemExit(f"comd is compiled from its sources (see docs/install.md). First:{steps}")
    return []


def build_wheel(
    wheel_directory: str, config_settings: object = None, metadata_directory: object = None
) -> str:
    import hatchling.build

    subprocess.run(["make", "shipped"], cwd=TOP, check=True)
    version = subprocess.check_output([PROGRAM, "--version"], text=True)
    os.environ["COMD_VERSION"] = version.split()[-1]
    target = os.path.abspath(wheel_directory)
    with tempfile.TemporaryDirectory() as project:
        subprocess.run([TOP / "scripts/wheel-project.sh", PROGRAM, project], check=True)
        os.chdir(project)
        name: str = hatchling.build.build_wheel(target)
        os.chdir(TOP)
    return name
