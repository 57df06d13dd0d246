import ComdBasics
import ComdFormats
import ComdKernels

/// Views of the gradient for the trained parts; nil for frozen ones.
struct GradientTargets {
  let vision: VisionTensors<FloatBuffer>?
  let projector: ProjectorTensors<FloatBuffer>?
  let adapters: DecoderAdapters<FloatBuffer>?
  let decoder: DecoderTensors<FloatBuffer>?

  /// - Parameter start: where the gradient begins in the vector of all parameters.
  init(_ model: Model, _ trained: Trainable, _ gradient: GradientMemory, from start: Int) {
    let layout = model.layout
    let unused = FloatBuffer(zeros: layout.range(of: .unused).count)
    let taker = layout.taker { gradient.window($0.lowerBound - start..<$0.upperBound - start) }
    let take: TakeTensor<FloatBuffer> = { name, shape in
      // No output depends on these tensors, so nothing is added to their gradient.
      if let parameter = layout[name], parameter.part == .unused { return unused[parameter.range] }
      return taker(name, shape)
    }
    let prefix = model.config.prefixes
    projector = model.vlm.map { ProjectorTensors($0, take) }
    vision =
      trained.includesVision
      ? model.config.tower.map { VisionTensors(prefix.tower, $0, take) } : nil
    adapters =
      layout.isTrained(.adapters, under: trained)
      ? model.adapters.map { DecoderAdapters(prefix, model.text, $0, take) } : nil
    decoder =
      layout.isTrained(.language, under: trained)
      ? model.config.decoder.map { DecoderTensors(prefix, $0, take) } : nil
  }
}
