import ComdPlatform
import Foundation

/// The variables with which the PyTorch engine of this repository starts; nil if its packages are
/// missing. Its Python is that of `COMD_PYTHON`, that of `make test-tools`, or else `python3`.
public let torchEnvironment: [String: String]? = {
  var variables = ProcessInfo.processInfo.environment
  let installed = repository.appending(path: ".build/venv-test/bin/python").path
  if variables["COMD_PYTHON"] == nil, FileManager.default.fileExists(atPath: installed) {
    variables["COMD_PYTHON"] = installed
  }
  variables["PYTHONPATH"] = repository.appending(path: "python").path
  let check = "from comd._engine.devices import package_versions; package_versions()"
  let python = try? ChildProcess(
    program: "/usr/bin/env", [variables["COMD_PYTHON"] ?? "python3", "-c", check],
    environment: variables, errors: FileHandle.nullDevice)
  return python?.waitBlocking().status == 0 ? variables : nil
}()
