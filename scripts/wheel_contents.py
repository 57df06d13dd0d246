#!/usr/bin/env python3
"""Adds the libraries' notices, a CycloneDX SBOM and the license expression to the wheel's project.

usage: wheel_contents.py COMD LIBRARIES PROJECT

LIBRARIES is the folder of wheel-libraries.sh, whose lib/ must be on LD_LIBRARY_PATH. Fails if the
program needs a library or a Swift package whose license is not listed here.
"""

import json
import pathlib
import platform
import re
import shutil
import subprocess
import sys
import urllib.parse

TOP = pathlib.Path(__file__).resolve().parent.parent
SWIFT = "Apache-2.0 WITH Swift-exception"
# SPDX expressions of the code that is bundled, by source package. The rest of a source package,
# such as its build scripts, may have other licenses.
LICENSES = {
    "brotli": "MIT",
    "curl": "curl AND ISC",
    "giflib": "MIT AND ISC",
    "libjpeg-turbo": "IJG AND BSD-3-Clause AND Zlib",
    "libpng1.6": "libpng-2.0",
    "libsodium": "ISC AND BSD-2-Clause AND CC0-1.0 AND LicenseRef-Public-Domain",
    "libstb": "MIT",
    "libwebp": "BSD-3-Clause",
    "libzstd": "BSD-3-Clause AND MIT",
    "nghttp2": "MIT",
    "openssl": "Apache-2.0",
    "protobuf-c": "BSD-2-Clause",
    "sqlite3": "blessing",
    "tiff": "libtiff",
    "xz-utils": "LicenseRef-Public-Domain",
    "zeromq3": "LGPL-3.0-or-later",
    "dygraphs": "MIT",
    "swift": f"{SWIFT} AND Unicode-3.0",  # with ICU
    "swift-argument-parser": SWIFT,
    "swift-atomics": SWIFT,
    "swift-collections": SWIFT,
    "swift-log": "Apache-2.0",
    "swift-nio": "Apache-2.0 AND MIT",  # with llhttp
    "swift-subprocess": "Apache-2.0",
    "swift-system": SWIFT,
    "yams": "MIT",
}
# manylinux takes these from the user's system.
SYSTEM = re.compile(r"lib(c|m|dl|rt|pthread|gcc_s|stdc\+\+|z)\.so")
REBUILT = {"libcurl.so.4": "curl", "libtiff.so.6": "tiff", "libzmq.so.5": "zeromq3"}
SOURCES = """\
comd.libs has ZeroMQ, which is under the LGPL. You may replace it with another build. Its complete
source, and the script that built it, are in this wheel's folder comd/sources.

These Debian source packages are bundled. snapshot.debian.org keeps all their versions.
"""


def output(*command):
    return subprocess.run(command, check=True, stdout=subprocess.PIPE, text=True).stdout.strip()


def component(purl, version):
    """A CycloneDX component, from a package URL without its version."""
    name = purl.rpartition("/")[2].lower()
    if name not in LICENSES:
        raise SystemExit(f"the wheel would bundle {name}: avoid that, or add it to {__file__}")
    return {
        "type": "library",
        "name": name,
        "version": version,
        "purl": f"pkg:{purl}@{urllib.parse.quote(version)}",
        "licenses": [{"expression": LICENSES[name]}],
    }


def license_expression(components):
    """comd's license, then each of the others once."""
    terms = {term for one in components for term in LICENSES[one["name"]].split(" AND ")}
    return " AND ".join(["Apache-2.0", *sorted(terms - {"Apache-2.0"})])


def installed(package):
    fields = output("dpkg-query", "-W", "-f", "${source:Package} ${source:Version}", package)
    return *fields.split(), f"/usr/share/doc/{package}/copyright"


def debian_sources(comd, libraries):
    """Yields the name, version and copyright file of each source package that is bundled."""
    yield installed("libstb-dev")
    for soname, path in re.findall(r"(\S+) => (.+) \(", output("ldd", comd)):
        if pathlib.Path(path).parent == libraries / "lib":
            folder = libraries / REBUILT[soname]
            version = (folder / "version").read_text().strip()
            yield folder.name, version, folder / "source/debian/copyright"
        elif "/swift/" not in path and not SYSTEM.match(soname):
            owner = output("dpkg-query", "-S", f"*/lib/{platform.machine()}-linux-gnu/{soname}")
            yield installed(owner.partition(":")[0])


def other_components():
    yield component("generic/swift", re.search(r"version (\S+)", output("swift", "--version"))[1])
    for pin in json.loads((TOP / "Package.resolved").read_text())["pins"]:
        location = pin["location"].removeprefix("https://").removesuffix(".git")
        yield component(f"swift/{location}", pin["state"]["version"])
    script = (TOP / "Sources/CommandLine/CPages/files/dygraph.min.js").read_text()
    yield component("npm/dygraphs", re.search(r"dygraphs/blob/v([\d.]+)", script)[1])


def main(comd, libraries, project):
    notices, versions = project / "licenses/debian", {}
    # Debian's copyright files refer to this folder.
    shutil.copytree("/usr/share/common-licenses", notices / "common-licenses")
    for name, version, notice in debian_sources(comd, libraries):
        shutil.copy(notice, notices / name)
        versions[name] = version
    debian = sorted(versions.items())
    components = [component(f"deb/debian/{name}", version) for name, version in debian]
    components += other_components()

    commands = "".join(f"apt-get source {name}={version}\n" for name, version in debian)
    (project / "licenses/SOURCES").write_text(SOURCES + commands)
    shutil.copytree(libraries / "zeromq3/download", project / "comd/sources")
    shutil.copy(TOP / "scripts/wheel-libraries.sh", project / "comd/sources")

    name, version = output(comd, "--version").split()
    metadata = {
        "component": {"type": "application", "name": name, "version": version},
        "tools": {"components": [{"type": "application", "name": "scripts/wheel_contents.py"}]},
    }
    sbom = {"bomFormat": "CycloneDX", "specVersion": "1.6", "version": 1, "metadata": metadata}
    (project / "comd.cdx.json").write_text(json.dumps(sbom | {"components": components}, indent=1))
    file = project / "pyproject.toml"
    file.write_text(file.read_text().replace('"Apache-2.0"', f'"{license_expression(components)}"'))


if __name__ == "__main__":
    if len(sys.argv) != 4:
        raise SystemExit(__doc__)
    main(*(pathlib.Path(argument).resolve() for argument in sys.argv[1:]))
