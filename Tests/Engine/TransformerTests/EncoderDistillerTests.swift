import Formats
import Kernels
import ModelTypes
import TestSupport
import Testing

@testable import Transformer

@Suite("Encoder distillation")
struct EncoderDistillerTests {
  private let teacher: Model
  private let student: Model
  private let compute: Compute

  init() throws {
    teacher = try Model.load(fixture("Transformer/smolvlm"))
    student = try teacher.shrunk(toResolution: 8)
    compute = try Compute(threads: 2)
  }

  private func samples(_ count: Int, for student: Model) throws -> [EncoderDistiller.Sample] {
    try (0..<count).map { number in
      let pixels = (0..<6_300).map { UInt8($0 * (number + 1) % 251) }
      func view(of model: Model) throws -> ModelImage {
        let image = Image(width: 70, height: 30, pixels: pixels)
        let processor = try #require(model.singleTileProcessor)
        return ModelImage(try processor.pixelValues(of: image), key: "\(number)")
      }
      return try EncoderDistiller.Sample(student: view(of: student), teacher: view(of: teacher))
    }
  }

  /// The loss by its definition, from the models' inference path.
  private func naiveLoss(_ samples: [EncoderDistiller.Sample]) throws -> Double {
    let encoders = try [student, teacher].map { try #require(ImageEmbedder($0, on: compute)) }
    return try samples.reduce(0) { sum, sample in
      let tokens = try encoders[0].tokens(of: sample.student.load()).array.map(Double.init)
      let goal = try encoders[1].tokens(of: sample.teacher.load()).array.map(Double.init)
      let error = zip(tokens, goal).reduce(0) { $0 + ($1.0 - $1.1) * ($1.0 - $1.1) }
      return sum + 4 * error / goal.reduce(0) { $0 + $1 * $1 }
    }
  }

  @Test("has the relative squared error as its loss, and its finite differences as the gradient")
  func gradient() throws {
    let distiller = try EncoderDistiller(student: student, teacher: teacher, compute: compute)
    let (samples, range) = (try samples(3, for: student), distiller.trainedRange)
    let gradient = FloatBuffer(zeros: range.count)
    let sum = try distiller.gradient(of: samples, into: gradient)
    #expect(try sum.tokens == 12 && abs(sum.loss / naiveLoss(samples) - 1) < 1e-5)
    var checked = 0
    for tensor in student.layout.parameters where range.overlaps(tensor.range) {
      func derivative(_ index: Int) -> Double { Double(gradient[index - range.lowerBound]) }
      let index = try #require(tensor.range.max { abs(derivative($0)) < abs(derivative($1)) })
      // The bias of the keys has no effect.
      if abs(derivative(index)) < 0.01 { continue }
      let (value, step) = (student.parameters[index], Float(0.002))
      let losses = try [step, -step].map {
        student.parameters[index] = value + $0
        return try naiveLoss(samples)
      }
      student.parameters[index] = value
      let slope = (losses[0] - losses[1]) / Double(2 * step)
      #expect(abs(slope / derivative(index) - 1) < 0.05, "\(tensor.name)")
      checked += 1
    }
    #expect(checked > 10)
  }

  @Test("refuses an image of several tiles")
  func tiles() throws {
    let distiller = try EncoderDistiller(student: teacher, teacher: teacher, compute: compute)
    let image = Image(width: 70, height: 30, pixels: Array(repeating: 9, count: 6_300))
    let tiled = ModelImage(try #require(teacher.imageProcessor).pixelValues(of: image))
    let single = try samples(1, for: teacher)[0].student
    for (student, teacher) in [(tiled, single), (single, tiled)] {
      let sample = EncoderDistiller.Sample(student: student, teacher: teacher)
      #expect(throws: InputError.self) { try distiller.gradient(of: [sample], into: nil) }
    }
  }

  @Test("has nothing to teach the original model")
  func original() throws {
    let distiller = try EncoderDistiller(student: teacher, teacher: teacher, compute: compute)
    #expect(try distiller.gradient(of: samples(2, for: teacher), into: nil).loss == 0)
  }

  @Test("encodes an image with the teacher once, and gives the same gradient from the cache")
  func cache() throws {
    let distiller = try EncoderDistiller(student: student, teacher: teacher, compute: compute)
    var gradients: [[Float]] = []
    for _ in 0..<2 {
      _ = try distiller.gradient(of: samples(2, for: student), into: nil) { _, values, _ in
        gradients.append(values.array)
      }
    }
    #expect(gradients[0] == gradients[1] && gradients[0].contains { $0 != 0 })
    #expect((distiller.cost.images, distiller.cost.imagesCached) == (4, 2))
  }

  @Test("gives the position embeddings, and only those, a higher learning rate")
  func groups() throws {
    let distiller = try EncoderDistiller(student: student, teacher: teacher, compute: compute)
    let groups = distiller.parameterGroups
    #expect(groups.flatMap(\.range) == Array(0..<distiller.trainedRange.count))
    let raised = try #require(groups.first { $0.learningRateFactor > 1 }).range
    let positions = try #require(student.visionTensors()).positions
    #expect(student.parameters[distiller.trainedRange][raised].array == positions.array)
  }

  @Test("refuses models whose image tokens differ in number, or have no fixed number")
  func refused() throws {
    let size = teacher.text.hiddenSize
    #expect(throws: EncoderMismatch.shapes(student: [1, size], teacher: [4, size])) {
      try teacher.shrunk(toResolution: 4).config.checkEncoder(against: teacher.config)
    }
    let other = try ModelConfig(folder: fixture("Transformer/internvl"))
    #expect(throws: EncoderMismatch.self) { try student.config.checkEncoder(against: other) }
    for name in ["qwen3-vl", "llama"] {
      let config = try ModelConfig(folder: fixture("Transformer/" + name))
      #expect(throws: EncoderMismatch.noFixedResolution) {
        try config.checkEncoder(against: config)
      }
    }
  }
}
