import ComdBlobStore
import ComdDistillation
import ComdDomain
import ComdExecutors
import ComdFormats
import ComdRecipes
import ComdSettings
import ComdStore
import ComdTorch
import ComdTransformer
import ComdWorkerRuntime

// What a run needs of this machine. Unreadable models are reported later, when the run is prepared.

/// This machine's devices for the PyTorch engine.
struct LocalDevices {
  /// A child that checks the packages, the device and the models before any work is done.
  let engine: TorchEngine
  let count: Int

  /// Nil for the native engine, and if the workers are on other machines.
  init?(_ options: RunOptions, _ reporter: Reporter) throws {
    guard options.defaults.hasLocalWorkers, let device = options.device, device.usesTorch else {
      return nil
    }
    engine = try TorchEngine(
      on: device, threads: 1, variables: pythonEnvironment(), onNotice: reporter.warning)
    let visible = try engine.environment().deviceCount
    count = device == .cuda() ? visible : 1
  }
}

extension Run {
  /// - Throws: `invalidInput` if there are more workers than GPUs.
  func devices(forWorkers count: Int) throws -> [Device] {
    if settings.device == .cuda(), let deviceCount, count > deviceCount {
      throw ComdError.invalidInput(
        "each worker needs a GPU, and PyTorch finds \(deviceCount): omit --workers")
    }
    return try settings.device.assigned(toWorkers: count)
  }

  /// Two workers for small models, whose work divides badly among threads. A large model gets a
  /// worker for every eight cores, as far as half of the available memory holds their copies of it.
  /// With the PyTorch engine, each device gets one.
  package var defaultWorkers: Int {
    if let deviceCount { return deviceCount }
    guard settings.classifier == nil, settings.engine == nil,
      let memory = try? WorkerMemory(settings, rows: 0, workers: [1])
    else { return 2 }
    let bytes = (memory.training[1] ?? 0) + memory.student.least + (memory.teacher?.least ?? 0)
    if bytes < 1 << 30 { return 2 }
    let fitting = (availableMemoryBytes() ?? 0) / 2 / bytes
    return max(1, min(availableProcessors() / 8, fitting, settings.finetune.virtualRanks))
  }

  /// Refuses to start if the students and checkpoints would fill the disk. Cached image features
  /// are not counted: they leave most of the free space.
  func requireDiskSpace(workers: Int) throws {
    guard settings.classifier == nil, settings.engine == nil, !settings.device.usesTorch,
      settings.method.iterations > 0, try !RunStore(reading: folder).hasStarted(),
      let outline = try? ModelOutline(settings.models.student.path)
    else { return }
    let arguments = settings.finetune
    let layout = ParameterLayout(outline.config, adapters: arguments.adapters)
    // Each student is stored once, exported once, and cached by each worker; a checkpoint has the
    // trained weights and two moments, and two are kept while a third arrives.
    let students = (settings.method.iterations + (settings.hasPretraining ? 1 : 0)) * (2 + workers)
    let needed = 4 * (students * layout.count + 9 * layout.range(of: arguments.trained).count)
    let free = Int(freeBytes(at: folder))
    guard free > 0, free < needed else { return }
    let fewerStudents = settings.method.iterations > 1 ? ", pass fewer --iterations" : ""
    throw ComdError.invalidInput(
      "the run needs up to \(short(Double(needed) / 1e9)) GB for its students and checkpoints, but "
        + "\(folder) has \(short(Double(free) / 1e9)) GB free: make room\(fewerStudents), or "
        + "use another --dir")
  }
}

extension RunSettings {
  /// What the models' configs say about a run, before their weights are downloaded.
  func adviceBeforeDownload() throws -> [String] {
    let photo = SampleShape.typical
    let student = try outlineForForecast(self)
    let cost = student.cost(of: photo.size)
    let sampleTokens = cost.imageTokens + method.turnsMax * photo.textTokens
    let memory = try WorkerMemory(self, rows: sampleTokens, workers: [1, 2])
    let inference = memory.student.least + (memory.teacher?.least ?? 0)
    let bytes = (memory.training.values.max() ?? 0) + inference
    var lines = ["each worker will need up to \(short(Double(bytes) / 0x1p30)) GiB of memory"]
    if cost.tiles > 1 {
      lines.append(
        "the student splits a photo into \(cost.tiles) tiles; a lower --resolution is faster")
    } else if case .area = student.imageProcessor?.resize {
      lines.append(
        "this assumes images of \(photo.size.width) × \(photo.size.height) pixels; larger ones "
          + "take much longer; --resolution scales them down")
    }
    return lines
  }
}
