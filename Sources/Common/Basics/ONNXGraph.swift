/// A model as ONNX describes it. Its inputs are uint8, and its outputs are f32.
///
/// - Source: ONNX, "Open Neural Network Exchange Intermediate Representation", and its operators.
public struct ONNXGraph: Sendable {
  public enum Attribute: Sendable {
    case integer(Int)
    case integers([Int])
    case float(Float)
    case text(String)
  }

  public struct Node: Sendable {
    public var operation: String
    public var inputs: [String]
    public var output: String
    public var attributes: [(name: String, value: Attribute)]
  }

  public enum Values: Sendable {
    case floats([Float])
    case integers([Int])
  }

  /// The element types that the graph uses, with ONNX's numbers.
  public enum DataType: Int, Sendable {
    case float = 1
    case uint8 = 2
    case int64 = 7
  }

  public enum Axis: Sendable {
    case fixed(Int)
    /// An axis of any length, with its name.
    case dynamic(String)
  }

  /// A graph's input or output.
  public typealias Port = (name: String, shape: [Axis])

  /// The version of the operators: the first in which `Resize` has antialiasing.
  public static let opset = 18

  public var inputs: [Port] = []
  public var outputs: [Port] = []
  public var metadata: [String: String] = [:]
  /// The nodes, in topological order.
  public private(set) var nodes: [Node] = []
  public private(set) var constants: [(name: String, shape: [Int], values: Values)] = []

  public init() {}

  /// Adds a node, and returns the name of its output.
  @discardableResult
  public mutating func add(
    _ operation: String, _ inputs: String...,
    with attributes: KeyValuePairs<String, Attribute> = [:],
    as name: String? = nil
  ) -> String {
    let output = name ?? "\(operation)_\(nodes.count)"
    nodes.append(
      Node(
        operation: operation, inputs: inputs, output: output,
        attributes: attributes.map { ($0, $1) }))
    return output
  }

  /// Adds a constant, and returns its name.
  public mutating func constant(_ values: Values, shape: [Int]) -> String {
    constants.append(("constant_\(constants.count)", shape, values))
    return "constant_\(constants.count - 1)"
  }
}
