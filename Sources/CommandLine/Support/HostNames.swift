import ArgumentParser

/// Checks a host to which other machines are told to connect.
///
/// - Throws: `ValidationError` unless it is a name or an IP address, and nothing else.
func requireReachable(_ option: String, host: String) throws {
  let isName = host.wholeMatch(of: /[A-Za-z0-9._-]+/) != nil
  let isIPv6 = host.wholeMatch(of: /[0-9A-Fa-f]*:[0-9A-Fa-f]*:[0-9A-Fa-f:.]*(%[\w.-]+)?/) != nil
  let isWildcard = ["*", "all"].contains(host) || host.wholeMatch(of: /[0.:]+/) != nil
  if isWildcard {
    throw ValidationError(
      "\(option): '\(host)' is an address to listen at, and no other machine can connect to it. "
        + "Pass \(option) with this machine's name or IP address, such as node0 or 10.0.0.5.")
  }
  guard isName || isIPv6 else {
    throw ValidationError(
      "\(option): '\(host)' is not a host. Pass \(option) with only a name or an IP address, such "
        + "as node0 or 10.0.0.5, and without a scheme, a port or brackets.")
  }
}

/// Whether only the same machine can connect to a host.
func isLoopback(host: String) -> Bool {
  ["localhost", "::1"].contains(host.lowercased()) || host.hasPrefix("127.")
}
