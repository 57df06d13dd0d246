import CoordinatorRuntime
package import Datasets
import Distillation
import Domain
import Executors
import Formats
import Foundation
import BlobStore
import Logging
import PromptEncoding
import Settings
import Store
import Tasks

extension Preparation {
  /// With fewer training images than this, a run is refused; with fewer than the second, it warns.
  private static let trainingImages = (min: 12, few: 100)

  /// The pool of a task: one instruction for each training image, with its label as the reference.
  func readImages(_ io: TaskIO, for models: PromptedModels) throws
    -> ImportedPool
  {
    for (model, _) in models { try model.requireVision() }
    let task = io.task
    var skipped = SkippedRecords(phase: Self.imageFolderTitle)
    let plan: TaskPlan
    if try store.phase().hasPool, let kept = try store.taskPlan() {
      plan = kept
      // The inventory was lost.
      let items = kept.split.evaluation + kept.split.training + (kept.split.candidates ?? [])
      _ = fileDigests.digests(
        ofImages: (items + (kept.split.unanswered ?? [])).map(\.name), in: imageFolder(of: task))
    } else {
      plan = try makePlan(io, skipping: &skipped)
      try store.setLargeValue(TaskPlan.fact, plan)
      try store.setLargeValue(Fact.unansweredImages, plan.split.unanswered?.map(\.digest) ?? [])
    }
    try fileDigests.save()
    func draft(_ image: Digest, name: String = "", label: String? = nil) -> InstructionDraft {
      InstructionDraft(
        messages: [.user(task.definition.prompt, images: [image])], reference: label,
        type: .conversation, lineage: .imported(record: name, turn: 0))
    }
    let drafts = plan.split.training.map { draft($0.digest, name: $0.name, label: $0.label?.text) }
    if let problem = drafts.first.flatMap({ tooLong($0.instruction.messages, for: models) }) {
      throw PreparationError.model(path: "task.prompt", what: "\(problem)")
    }
    let candidates = (plan.split.candidates ?? []).map { draft($0.digest, name: $0.name) }
    return ImportedPool(
      Pools(imported: drafts).cache, validation: io.recipe(plan).validationImages.map { draft($0) },
      source: (settings.data.images, plan.split.images), skipped: skipped,
      plan: plan.split.perIteration.map { RequestPlan(perIteration: $0, candidates: candidates) })
  }

  /// Labeled images may also be beside their labels.
  func imageFolder(of task: TaskSettings) -> ImageFolder {
    ImageFolder(
      settings.data.images, roots: settings.reading.imageRoots + task.labels.map(labelFolder))
  }

  private func makePlan(_ io: TaskIO, skipping skipped: inout SkippedRecords) throws
    -> TaskPlan
  {
    let (task, prompt) = (io.task, io.teacherPrompt)
    let previous: TaskPlan? = try store.largeValue(TaskPlan.previousFact)
    let needsAllNames = task.agreement == nil || previous != nil || !task.labels.isEmpty
    let (listing, listed) =
      try needsAllNames
      ? ImageListing.all(in: settings.data.images)
      : ImageListing.sample(
        4 * LabelingPlan.candidates, of: settings.data.images, seed: settings.method.seed)
    let teacher =
      try settings.endpoints[.teacher]?.digest ?? model(settings.models.teacher, .teacher).1
    let priorImages =
      task.calibrates && task.definition.choices != nil
      ? try (0..<priorImageCount).map { try store.blobs.put(priorImage($0).png()) } : []
    // Answers from a preview are paid for by this run, so they must not make its sample larger.
    let known = Set(
      previous.map { io.recipe($0).validationImages + $0.split.training.map(\.digest) } ?? [])
    func isInLedger(_ image: Digest) throws -> Bool {
      let address = Digest(of: .generation(prompt.request(about: image, to: teacher)))
      return try !store.ledger.results(for: [address]).isEmpty
    }
    func isAnswered(_ image: Digest) throws -> Bool {
      try known.contains(image) && isInLedger(image)
    }
    let forPrior = try priorImages.count { try !isAnswered($0) }
    var (problems, sides) = ([DataProblem.Kind](), [Int]())
    let wasted = try store.requestsWasted(
      before: Digest(of: prompt.request(about: teacher, to: teacher)))
    if wasted > 0 { log.notice("earlier previews have used \(wasted) of the teacher's requests") }
    var names = Set<String>()
    for name in listed where !names.insert(name).inserted {
      let reason =
        "image \(name) has the name of another, but for the encoding of accents: rename it"
      skipped.add(file: settings.data.images, topic: "ambiguous name", reason: reason)
    }
    let limit = max(0, task.maxTeacherRequests - settings.spareTeacherRequests - forPrior - wasted)
    var requests = limit
    let isRefitted = io.selectsInProbing && task.agreement != nil
    if task.agreement != nil {
      let inherited = try previous?.split.validation.count { try !isAnswered($0.digest) }
      requests = LabelingPlan.firstSample(
        images: listing.imageCount, limit: requests,
        validation: settings.data.validationSize ?? inherited, isRefitted: isRefitted)
    }
    var sampler = TaskSampler(
      names: Array(names), requestsMax: requests, seed: settings.method.seed
    ) { names in
      try contents(of: names, in: imageFolder(of: task)).map { result in
        switch result {
        case .failure(let problem): problems.append(problem)
        case .success(let image): sides.append(image.side)
        }
        return try? result.get().content
      }
    }
    sampler.labels = try TaskLabels(
      task, settings, images: listing.images, in: imageFolder(of: task)
    )
    .read(reportingIn: folder, log)
    (sampler.previous, sampler.grouping) = (previous?.split, task.grouping)
    // If the folder has changed since a preview, its images are no longer first in the order.
    let planned = try store.taskPlan().map { $0.split.evaluation + $0.split.training } ?? []
    sampler.previewed = try Set(planned.filter { try isInLedger($0.digest) }.map(\.name))
    if let earlier = previous?.split, earlier.isOutgrown(by: names.count), task.agreement == nil,
      2 * (settings.data.validationSize ?? earlier.validation.count) <= limit
    {
      sampler.mayKeepValidation = false
      log.warning("the folder has grown since the earlier run, so a new validation set is drawn")
    }
    let origins = try splitsOfStudent()
    sampler.trainedBefore = Set((origins ?? []).flatMap(\.training).map(\.digest))
    (sampler.validationSize, sampler.method) = (settings.data.validationSize, settings.method)
    if isRefitted { sampler.candidateCount = LabelingPlan.candidates }
    sampler.distilledCount = settings.encoderDistillation?.maxImages ?? 0
    progress.begin("reading images", unit: "images")
    defer { progress.end() }
    var split = try sampler.split(isAnswered: isAnswered)
    try reportLostImages(sampler.lost, replacedIn: split, limit: limit, isAnswered: isAnswered)
    let reviewed = (previous?.seenBefore ?? []).map(\.digest)
    if split.hasLabels(outside: known.union(reviewed)) { split.hasSelectedImages = true }
    split.requests += forPrior
    if forPrior > 0 { log.notice("\(forPrior) requests measure the teacher's bias among choices") }
    if !needsAllNames {
      (split.images, split.unused) = (
        listing.imageCount, split.unused + listing.imageCount - listed.count
      )
    }
    for problem in problems { skipped.add(DataProblem(file: settings.data.images, problem)) }
    // `comd label` answers these images, too.
    if task.agreement == nil { skipped.add(sampler.excluded, in: settings.data.images) }
    skipped.add(listing, in: settings.data.images)
    // A folder is not a curated dataset: any number of its files may be skipped.
    try skipped.finish(of: listing.files, atMost: 1, in: folder, log)
    if let (name, other) = sampler.conflicts.first {
      log.warning(
        """
        \(sampler.conflicts.count) labels are ignored, because a copy of their image has another \
        label; for example, \(name) is a copy of \(other)
        """)
    }
    var leaks = inheritedLeaks(of: split, origins: origins ?? [], task)
    if sampler.lookalikes > 0 {
      leaks.append(
        "The result may be optimistic: \(sampler.lookalikes) validation images look like most "
          + "others. If they are frames of a few sources, use --group-by folder; if they are "
          + "independent, as forms are, --group-by none.")
    }
    if origins == nil {
      leaks.append(
        "The result may be optimistic: the student comes from a run that is not beside it, and may "
          + "have been trained on validation images.")
    }
    for warning in leaks + [listing.pagesWarning].compactMap(\.self) { log.warning("\(warning)") }
    let isKept = !Set(previous?.split.validation.map(\.digest) ?? []).isDisjoint(
      with: split.validation.map(\.digest))
    try check(split, of: task, after: previous?.split)
    let isSameTeacher = try known.contains(where: isAnswered)
    let teacherSpeed = isSameTeacher ? previous?.teacherSpeed : nil
    let trainedBefore = (origins ?? []).flatMap(\.training).map {
      RunAnswers.Image(name: $0.name, digest: $0.digest)
    }
    return TaskPlan(
      split: split, priorImages: priorImages, teacherSpeed: teacherSpeed,
      imageSide: sides.sorted().dropLast(sides.count / 10).last,
      appearance: sampler.appearance, leaks: leaks,
      earlierStudents: isKept ? previous?.earlierStudents : nil,
      neighbored: task.grouping == .auto ? sampler.neighbored(in: split) : nil,
      seenBefore: (previous?.seenBefore ?? []) + trainedBefore,
      unusedLabels: sampler.unusedLabels(beside: split))
  }

  private typealias SampledImage = (content: TaskSampler.Content, side: Int)

  private func contents(of names: [String], in images: ImageFolder) throws
    -> [Result<SampledImage, DataProblem.Kind>]
  {
    let mapping = settings.task?.pixelMapping ?? .standard
    let results = concurrentMap(names, chunk: 1) { [fileDigests, progress] name in
      defer { progress.add(1) }
      do throws(DataProblem.Kind) {
        let digest = try fileDigests.digest(ofImage: name, in: images)
        guard let bytes = try? fileDigests.content(of: digest),
          let (image, size) = try? Image.decode(
            bytes, name: name, mapping: mapping, downTo: Thumbnail.decodedSide)
        else {
          throw .imageUnreadable(name, "it changed while it was read")
        }
        return Result<SampledImage, DataProblem.Kind>.success(
          ((digest, Thumbnail(image)), max(size.width, size.height)))
      } catch {
        return .failure(error)
      }
    }
    try fileDigests.saveNowAndThen()
    return results
  }

  /// Says what the run will do, and whether that is too little to learn from.
  private func check(_ split: TaskSplit, of task: TaskSettings, after previous: TaskSplit?) throws {
    let (training, validation) = (split.training.count, split.validation.count)
    let more = split.unused > 0 ? "raise --max-teacher-requests" : "add images"
    if validation == 0 {
      throw PreparationError.model(
        path: settings.data.images,
        what: "no image can be used for validation"
          + (task.grouping == .folder ? ": --group-by folder needs several subfolders" : ""))
    }
    if task.grouping == .folder, task.definition.choices != nil, split.separatesLabels {
      throw PreparationError.model(
        path: settings.data.images,
        what: "no class of the validation set has a training image, because the folders are "
          + "classes: remove --group-by folder")
    }
    guard training >= Self.trainingImages.min else {
      throw PreparationError.model(
        path: settings.data.images,
        what: "\(training) images for training are too few to learn from: \(more)"
          + (split.candidates == nil ? "" : ", or lower --iterations"))
    }
    let arguments = settings.finetune.extended(to: settings.minSteps.finetune, samples: training)
    let (steps, bound) = (arguments.steps(samples: training), arguments.stopsEarly ? "up to " : "")
    let labeled = [
      split.training.count { $0.label != nil },
      split.evaluation.count { $0.label?.isHuman == true },
    ]
    log.notice(
      """
      \(training) images for training\(steps > 0 ? " (\(bound)\(steps) steps)" : ""), \
      \(validation) for validation\
      \(split.labeled.isEmpty ? "" : ", \(split.labeled.count) more for their labels"); \
      the teacher gets \(split.requests) requests\(task.agreement == nil ? "" : " at first")
      """)
    if let distillation = settings.encoderDistillation {
      let images = min(training + split.unused, distillation.maxImages)
      let arguments = settings.pretrain.extended(to: settings.minSteps.pretrain, samples: images)
      log.notice(
        """
        first, pretraining distills the vision encoder on \(images) images \
        (\(arguments.steps(samples: images)) steps), without requests
        """)
    }
    if !task.labels.isEmpty {
      log.notice("\(labeled[0]) labels take the teacher's place, \(labeled[1]) measure accuracy")
    }
    // The student of `comd label` may be weak: the certificate makes up for it.
    if task.agreement != nil { return }
    let later = (split.perIteration ?? 0) * (settings.method.iterations - 1)
    if later == 0, settings.method.iterations > 1 {
      log.notice("there are no images to select from, so the run has only one iteration")
    }
    if split.unused > later {
      log.notice("\(split.unused - later) more images are not used: see --max-teacher-requests")
    }
    if let previous {
      let kept = Set(previous.validation.map(\.digest)).intersection(split.validation.map(\.digest))
      log.log(
        level: kept.count < previous.validation.count ? .warning : .notice,
        "\(kept.count) of the earlier run's \(previous.validation.count) validation images are kept"
      )
      let labels = [previous, split].map { split in
        Set((split.evaluation + split.training).filter { $0.label != nil }.map(\.digest))
      }
      if case let lost = labels[0].subtracting(labels[1]).count, lost > 0 {
        log.warning(
          "\(lost) labels of the earlier run are not used; --labels can be given several times")
      }
    }
    let classes = task.definition.choices?.names.count ?? 0
    if training + later < max(Self.trainingImages.few, Verdict.examplesMin * classes) {
      log.warning("\(training + later) training images are probably too few for this task: \(more)")
    } else if (1..<20).contains(steps) {
      log.warning("\(steps) steps are probably too few: raise finetune.num_train_epochs")
    }
    if validation
      < ConfidenceRecord.imagesNeeded(for: Verdict.fallbackAgreement(forTarget: task.target))
    {
      let remedy = previous == nil ? more : "they are the earlier run's; raise --validation-size"
      log.warning("\(validation) validation images give only a rough verdict: \(remedy)")
    }
  }
}

extension ImageListing {
  fileprivate static func all(in folder: String) throws -> (ImageListing, names: [String]) {
    let listing = try ImageListing(folder: folder)
    return (listing, listing.images.map(\.text))
  }

  /// Lists a folder, and keeps only the names that come first in the order of `randomKey`.
  package static func sample(_ count: Int, of folder: String, seed: UInt64) throws -> (
    ImageListing, names: [String]
  ) {
    var kept: [(UInt64, String)] = []
    let listing = try ImageListing(folder: folder) { name in
      kept.append((randomKey(of: name.text, seed: seed), name.text))
      if kept.count > 2 * count { kept = Array(kept.sorted(by: <).prefix(count)) }
      return true
    }
    return (listing, kept.sorted(by: <).prefix(count).map(\.1))
  }
}

extension SkippedRecords {
  fileprivate mutating func add(
    _ excluded: [(name: String, reason: TaskSampler.Exclusion)], in folder: String
  ) {
    for (name, reason) in excluded {
      let (topic, details) =
        switch reason {
        case .copy(let other): ("duplicate image", "is a copy of \(other)")
        case .nearDuplicate(let other):
          (
            "near duplicate",
            "is a near-duplicate or another frame of the validation image \(other)"
          )
        case .validationFolder: ("in a validation folder", "is in a folder of the validation set")
        }
      add(file: folder, topic: topic, reason: "image \(name) \(details)")
    }
  }
}
