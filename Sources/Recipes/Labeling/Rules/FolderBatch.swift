import ComdBasics

/// The images of a folder that the same call of `comd label` has found new.
struct FolderBatch {
  /// The batch as the previous call has left it; nil for the images that are new in this call.
  var stored: CertificationHistory.Batch?
  /// The images that are in the folder now, sorted by ID.
  var members: [Certifier.Member]

  /// Puts each image into the batch that had it before, and the other images into a new batch.
  ///
  /// - Returns: the batches that have an image, the oldest first.
  static func divide(_ folder: PredictedFolder, continuing history: CertificationHistory)
    -> [FolderBatch]
  {
    let images = identifyImages(of: folder)
    func members(at positions: [Int]) -> [Certifier.Member] {
      // Most folders are a single batch, whose array of perhaps millions need not be copied.
      positions.count == images.count ? images : positions.map { images[$0] }
    }

    var batches: [FolderBatch] = []
    var isNew = images.map { _ in true }
    for stored in history.batches {
      var positions: [Int] = []
      for id in stored.members.ids {
        guard let position = images.position(of: id), isNew[position] else { continue }
        isNew[position] = false
        positions.append(position)
      }
      batches.append(FolderBatch(stored: stored, members: members(at: positions.sorted())))
    }
    let newPositions = images.indices.filter { isNew[$0] }
    batches.append(FolderBatch(stored: nil, members: members(at: newPositions)))
    return batches.filter { !$0.members.isEmpty }
  }

  /// Gives each image its `ImageID`, and returns the images sorted by it.
  private static func identifyImages(of folder: PredictedFolder) -> [Certifier.Member] {
    // At first, copies share an ID, so that sorting brings them together. It includes the student's
    // answer, because a sample is about those answers: an image with another answer is a new one.
    var images = (0..<folder.count).map { index in
      let answer = folder.answer(about: index) ?? ""
      let sharedID = fnv1a(answer.utf8, after: folder.contents[index])
      return Certifier.Member(id: sharedID, folderIndex: index)
    }
    images.sort { $0.id < $1.id }

    // Then each copy gets an ID of its own.
    var previousSharedID: ImageID?
    var copy: UInt64 = 0
    for position in images.indices {
      let sharedID = images[position].id
      copy = sharedID == previousSharedID ? copy + 1 : 0
      previousSharedID = sharedID
      images[position].id = hash(sharedID, copy: copy)
    }
    images.sort { $0.id < $1.id }
    return images
  }

  /// IDs are stored, so this cannot use `Hasher`, whose values differ between processes.
  private static func hash(_ sharedID: ImageID, copy: UInt64) -> ImageID {
    var generator = SeededRandom(seed: sharedID, "copy", copy)
    return generator.next()
  }
}
