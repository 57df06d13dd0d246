import ComdClients
import ComdMessages
import ComdPlatform
import Foundation

// What a shared file may show of an endpoint.

extension EndpointSettings {
  /// A reference such as `env:NAME` has no secrets.
  static func withoutSecrets(url: String) -> String? {
    url.contains("://") ? RedactedURL(url).description : url
  }

  /// A JSON object without the members that are or contain strings.
  static func withoutStrings(json: String) -> String? {
    // These values of common parameters are no keys.
    let commonValues = [
      "none", "minimal", "low", "medium", "high", "auto", "default", "flex", "priority", "enabled",
      "disabled",
    ]
    func kept(_ value: Any) -> Any? {
      switch value {
      case let text as String: return commonValues.contains(text) ? text : nil
      case let list as [Any]:
        let items = list.compactMap(kept)
        return items.count == list.count ? items : nil
      case let members as [String: Any]: return members.compactMapValues(kept)
      case _: return value
      }
    }
    return (try? JSONSerialization.jsonObject(with: Data(json.utf8))).flatMap(kept).flatMap(
      jsonText)
  }
}

extension RunSettings {
  public var hasHumanTeacher: Bool { endpoints[.teacher]?.isHuman == true }

  /// The environment variables that hold API keys and secret URLs.
  public var keyVariables: Set<String> {
    Set(
      endpoints.values.flatMap { [$0.key, KeySource(written: $0.url)] }.compactMap { source in
        if case .environment(let name) = source { name } else { nil }
      })
  }
}
