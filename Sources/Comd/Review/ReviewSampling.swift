import ComdCoordinatorRuntime
import ComdMessages
import ComdSettings
import ComdSharedRules
import ComdSharedSteps
import ComdStore

/// How many further images a review may draw, and which teacher answers them within which budget.
/// It gets what the run's limits leave, unless the user allows more.
struct ReviewSampling {
  /// The most further images if the user names no number.
  static let defaultImages = 500

  /// With the run's price and budget, unless it has its own.
  let teacher: Teacher
  let budget: Budget
  /// How many more images may be drawn.
  let images: Int

  /// A price that only `teacher` has is stored in the run, for its report.
  ///
  /// - Parameters:
  ///   - limit: the most further images over all reviews, if the user has named a number.
  ///   - drawn: the images of earlier reviews.
  init(_ teacher: Teacher, limit: Int?, drawn: Int, _ store: RunStore) throws {
    var teacher = teacher
    var run = try SpendingLimits(of: store)
    let sent = try store.ledger.totals()[.teacher]?.usage.requests ?? 0
    var images = max(0, (limit ?? Self.defaultImages) - drawn)
    let spare = RunSettings.spareRequests(of: images)
    var requestsMax = sent + images + spare
    // The ledger counts no requests to a local model, and they cost nothing.
    if teacher.isEndpoint {
      if teacher.price != nil, teacher.price != run.price {
        run.price = teacher.price
        try store.setValue(SpendingLimits.fact, run)
      }
      teacher.price = run.price
      if teacher.budget == nil, run.price != nil { teacher.budget = run.budget }
      if limit == nil, let shared = run.maxRequests {
        requestsMax = min(requestsMax, shared)
        let requestsLeft = max(0, shared - sent - RunSettings.spareRequests(of: 0))
        images = min(images, requestsLeft)
      }
    }
    self.teacher = teacher
    self.images = images
    budget = Budget(
      store.ledger, amount: teacher.budget, price: teacher.price, requestsMax: requestsMax)
  }
}

extension Reporter {
  /// Says which files a review may send. Someone else's run can name any folder on this machine.
  func announce(sending images: [InputImage], of folder: String, prompt: String) {
    let root = resolved(folder)
    info(
      "once the page is open, the teacher gets up to \(images.count) images of \(root), with the "
        + "prompt \(shortened(prompt).debugDescription)")
    let outside = images.compactMap(\.path).map(resolved).filter { !$0.hasPrefix(root + "/") }
    if let example = outside.first {
      warning("\(outside.count) of them are links to files elsewhere, such as \(example)")
    }
  }
}
