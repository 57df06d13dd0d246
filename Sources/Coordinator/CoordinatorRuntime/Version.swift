/// The version shown by `comd --version` and recorded in reports and manifests.
public let comdVersion = "4.0.0"
