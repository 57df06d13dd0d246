import Formats

extension HubFile {
  /// A repository's files without the weights that are not loaded: those of a whole model beside a
  /// PEFT adapter, which names its own base model, or those of an adapter without its config.
  ///
  /// - Parameter isWhole: other programs load the model, and may want either.
  static func ofOneModel(_ files: [HubFile], _ isWhole: Bool) -> [HubFile] {
    let isAdapter = [AdapterConfig.fileName, AdapterConfig.weightsName].allSatisfy { name in
      files.contains { $0.path == name }
    }
    if isWhole { return files }
    return files.filter { file in
      isAdapter
        ? !file.isWeights || file.path == AdapterConfig.weightsName
        : !file.path.hasPrefix("adapter_")
    }
  }
}
