public import ComdMessages

/// The bytes of an ONNX file: `proto/onnx.proto`.
public func encode(_ graph: ONNXGraph) -> [UInt8] {
  CMessageType.onnxModel.pack { model in
    model["ir_version"].bits = 8
    model["producer_name"].set("comd")
    model["opset_import"].makeChild()["version"].bits = UInt64(ONNXGraph.opset)
    model["metadata_props"].set(graph.metadata.sorted(by: <)) { entry, pair in
      entry["key"].set(pair.key)
      entry["value"].set(pair.value)
    }
    let body = model["graph"].makeChild()
    body["name"].set("classifier")
    body["input"].set(graph.inputs) { write($0, $1, of: .uint8) }
    body["output"].set(graph.outputs) { write($0, $1, of: .float) }
    body["node"].set(graph.nodes, write)
    body["initializer"].set(graph.constants) { tensor, constant in
      tensor["name"].set(constant.name)
      tensor["dims"].set(constant.shape)
      switch constant.values {
      case .floats(let values):
        tensor["data_type"].bits = UInt64(ONNXGraph.DataType.float.rawValue)
        tensor["raw_data"].bytes = unsafe values.withUnsafeBytes { unsafe Array($0) }
      case .integers(let values):
        tensor["data_type"].bits = UInt64(ONNXGraph.DataType.int64.rawValue)
        tensor["raw_data"].bytes = unsafe values.withUnsafeBytes { unsafe Array($0) }
      }
    }
  }
}

private func write(_ message: CMessage, _ port: ONNXGraph.Port, of elements: ONNXGraph.DataType) {
  message["name"].set(port.name)
  let type = message["type"].makeChild()["tensor_type"].makeChild()
  type["elem_type"].bits = UInt64(elements.rawValue)
  type["shape"].makeChild()["dim"].set(port.shape) { dimension, axis in
    switch axis {
    case .fixed(let length): dimension["dim_value"].bits = UInt64(length)
    case .dynamic(let name): dimension["dim_param"].set(name)
    }
  }
}

private func write(_ message: CMessage, _ node: ONNXGraph.Node) {
  message["op_type"].set(node.operation)
  message["name"].set(node.output)
  message["output"].set(node.output)
  message["input"].count = node.inputs.count
  for (index, name) in node.inputs.enumerated() { message["input"][index].set(name) }
  message["attribute"].set(node.attributes) { message, attribute in
    message["name"].set(attribute.name)
    switch attribute.value {
    case .float(let value):
      message["f"].choose()
      message["type"].bits = 1
      message["f"].bits = UInt64(value.bitPattern)
    case .integer(let value):
      message["i"].choose()
      message["type"].bits = 2
      message["i"].bits = UInt64(truncatingIfNeeded: value)
    case .text(let text):
      message["type"].bits = 3
      message["s"].set(text)
    case .integers(let values):
      message["type"].bits = 7
      message["ints"].set(values)
    }
  }
}

extension CField {
  func set(_ text: String) { bytes = Array(text.utf8) }

  fileprivate func set(_ numbers: [Int]) {
    count = numbers.count
    for (index, number) in numbers.enumerated() {
      self[index].bits = UInt64(truncatingIfNeeded: number)
    }
  }

  func set<Item>(_ items: [Item], _ write: (CMessage, Item) -> Void) {
    count = items.count
    for (index, item) in items.enumerated() { write(self[index].makeChild(), item) }
  }
}
