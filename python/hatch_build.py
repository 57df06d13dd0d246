"""Tags the wheel for this CPU architecture and any Python 3; auditwheel adds the glibc version."""

import platform

from hatchling.builders.hooks.plugin.interface import BuildHookInterface


class PlatformWheel(BuildHookInterface):
    def initialize(self, version, build_data):
        build_data.update(pure_python=False, tag=f"py3-none-linux_{platform.machine()}")
