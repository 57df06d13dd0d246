package import ComdClients
package import ComdCoordinatorCore
package import ComdMessages
package import ComdStore

/// What a coordinator knows of a run's settings. Nothing in it is particular to a recipe.
package struct CoordinatedRun: Sendable {
  let machine: MachineSettings
  let services: ServiceSettings
  let format: DatabaseFormat
  /// The folder of the user's images, which may have moved since the last start.
  let images: String
  /// The fraction of the results that a second worker recomputes.
  let verifiedShare: Double
  /// A notice about the results that cannot be recomputed; nil if all can.
  let unverifiable: String?

  package init(
    machine: MachineSettings, services: ServiceSettings, format: DatabaseFormat, images: String,
    verifiedShare: Double, unverifiable: String?
  ) {
    self.machine = machine
    self.services = services
    self.format = format
    self.images = images
    self.verifiedShare = verifiedShare
    self.unverifiable = unverifiable
  }
}

/// The models that the coordinator asks itself, and the limits on what a run may ask.
package struct ServiceSettings: Sendable {
  let endpoints: [ModelRole: EndpointSettings]
  /// The roles whose requests go to the teacher, and so count toward `requestLimit`.
  let teacherRoles: [ModelRole]
  let requestLimit: Int?
  /// The part of the limit that is kept for checks and retries.
  let spareRequests: Int
  let budget: Double?

  package init(
    endpoints: [ModelRole: EndpointSettings], teacherRoles: [ModelRole], requestLimit: Int?,
    spareRequests: Int, budget: Double?
  ) {
    self.endpoints = endpoints
    self.teacherRoles = teacherRoles
    self.requestLimit = requestLimit
    self.spareRequests = spareRequests
    self.budget = budget
  }
}

extension MachineSettings {
  package mutating func use(_ device: Device) {
    guard device.usesTorch else { return }
    engine = .torch
    limits.heldJobsMax = 2 * device.torchBatchSize
  }
}
