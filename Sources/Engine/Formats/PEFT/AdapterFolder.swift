import ComdBasics

extension AdapterConfig {
  /// Whether the adapter's folder also holds a whole model. `transformers` then applies the adapter
  /// to that model, whatever `base` says.
  public var isEmbedded: Bool {
    isThere(folder + "/config.json")
      && ["model.safetensors", "model.safetensors.index.json"].contains {
        isThere(folder + "/" + $0)
      }
  }

  /// The paths of the files that make up the adapted model, apart from the base model's weights.
  ///
  /// Trainers save the tokenizer and the processor with an adapter, and may have changed them, so
  /// the adapter's take precedence. Files that belong together come from one folder.
  /// - Parameter base: the folder of the base model.
  public func files(withBase base: String) throws(FormatError) -> [String] {
    func has(_ name: String) -> Bool { isThere(folder + "/" + name) }
    let settings = "tokenizer_config.json"
    let hasTemplateFile = has("chat_template.jinja") || has("chat_template.json")
    var hasInlineTemplate = false
    if has("tokenizer.json"), has(settings) {
      let config = try ConfigObject(path: folder + "/" + settings)
      hasInlineTemplate = config.value("chat_template") != nil
    }
    let groups: [(names: [String], isOwn: Bool)] = [
      (["config.json", "model.safetensors.index.json"], false),
      ([Self.fileName, Self.weightsName], true),
      (["generation_config.json"], has("generation_config.json")),
      (["tokenizer.json", settings], has("tokenizer.json")),
      (["chat_template.jinja"], hasTemplateFile || hasInlineTemplate),
      // This one is the processor's, which a tokenizer's template does not replace.
      (["chat_template.json"], hasTemplateFile),
      (
        ["preprocessor_config.json", "processor_config.json"],
        try ImageProcessor.find(in: folder) != nil
      ),
    ]
    return groups.flatMap { names, isOwn in names.map { (isOwn ? folder : base) + "/" + $0 } }
      .filter(isThere)
  }
}
