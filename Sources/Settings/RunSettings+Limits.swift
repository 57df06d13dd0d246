import ComdDistillation

extension RunSettings {
  /// The value of the option `maxTeacherRequests` that stands for `none`.
  public static let noRequestLimit = Int.max

  /// The most requests that the teacher may be sent; nil for no limit.
  public var teacherRequestLimit: Int? { task?.maxTeacherRequests ?? method.maxTeacherRequests }

  /// The fraction of a phase's jobs that may be quarantined. A task allows half, because its
  /// verdict accounts for the images that the teacher has not answered.
  public var toleratedFailureShare: Double { max(reading.badRecords, task == nil ? 0 : 0.5) }
}
