import ComdBackends
import ComdBlobStore
import ComdFormats
import ComdMessages
import ComdPlatform
import ComdSettings
import ComdSharedRules
import ComdSharedSteps
import ComdStore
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
    // About every other request gives a sample.
    let training = settings.fineTuning(samples: (settings.method.maxTeacherRequests ?? 0) / 2)
    return max(1, min(availableProcessors() / 8, fitting, training.workersMax))
  }

  /// Refuses to start a run that would pay for answers, and then fail for lack of disk space.
  ///
  /// - Parameter workers: those on this machine.
  func requireDiskSpace(workers: Int) throws {
    let free = Int(freeBytes(at: folder))
    let needed = settings.diskBytes(workers: workers)
    guard free > 0, free < needed, try !RunStore(reading: folder).hasStarted() else { return }
    let fewerStudents = settings.method.iterations > 1 ? ", pass fewer --iterations" : ""
    throw ComdError.invalidInput(
      "the run needs up to \(short(Double(needed) / 1e9)) GB for its students and checkpoints, "
        + "including a reserve of \(Uploads.reservedBytes >> 20) MiB, but \(folder) has "
        + "\(short(Double(free) / 1e9)) GB free: make room\(fewerStudents), or use another --dir")
  }
}

extension RunSettings {
  /// The free space without which the workers' students and checkpoints may be refused. Their size
  /// is known only for the native engine. Cached image features are not counted: they leave most of
  /// the free space.
  func diskBytes(workers: Int) -> Int {
    let trainings = method.iterations + (hasPretraining ? 1 : 0)
    guard classifier == nil, trainings > 0 else { return 0 }
    let reserve = Int(Uploads.reservedBytes)
    guard engine?.train == nil, !device.usesTorch,
      let outline = try? ModelOutline(models.student.path)
    else { return reserve }
    let arguments = method.iterations > 0 ? finetune : pretrain
    let layout = ParameterLayout(outline.config, adapters: arguments.adapters)
    // Each student is stored once, exported once, and cached by each worker; a checkpoint has the
    // trained weights and two moments, and two are kept while a third arrives.
    let students = trainings * (2 + workers)
    return reserve + 4 * (students * layout.count + 9 * layout.range(of: arguments.trained).count)
  }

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
