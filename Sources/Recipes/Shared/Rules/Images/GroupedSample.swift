import ComdMessages

/// The images that are compared with each other to find their groups.
package struct GroupedSample {
  /// Images with distinct contents, in random order.
  package let names: [String]
  let grouping: Grouping
  private let groups: ImageGroups
  private let membersByGroup: [String: [String]]

  /// The most images that are compared with each other. That takes a second or two.
  package static let sizeMax = 5_000

  package init(_ images: [NamedThumbnail], _ grouping: Grouping) {
    let groups = ImageGroups(images, grouping)
    names = images.map(\.name)
    self.grouping = grouping
    self.groups = groups
    membersByGroup = Dictionary(grouping: names, by: groups.group)
  }

  package var groupCount: Int { membersByGroup.count }
  var hasLookalikes: Bool { !groups.lookalikes.isEmpty }

  /// The name of an image's group. An image outside the sample is placed by its name alone.
  package func group(of name: String) -> String { groups.group(of: name) }

  /// The images of a group that are in the sample.
  package func members(of group: String) -> [String] { membersByGroup[group, default: []] }

  /// See `ImageGroups.lookalikes`.
  package func isLookalike(_ name: String) -> Bool { groups.lookalikes.contains(name) }

  /// Random groups: one for each validation image if there are enough, and otherwise a quarter of
  /// them. Half of the sample stays for training.
  ///
  /// - Parameter isEligible: whether a group with these members may be chosen.
  package func validationGroups(forImages imagesMin: Int, isEligible: ([String]) -> Bool) -> Set<
    String
  > {
    let imagesMax = max(imagesMin, names.count / 2)
    let groupsMin = min(imagesMin, groupCount / 4)
    var chosen: Set<String> = []
    var images = 0
    for group in names.map(group(of:)) where !chosen.contains(group) {
      if images >= imagesMin, chosen.count >= groupsMin { break }
      let members = members(of: group)
      let leavesEnoughForTraining =
        images + members.count <= imagesMax && members.count < names.count
      guard leavesEnoughForTraining, isEligible(members) else { continue }
      chosen.insert(group)
      images += members.count
    }
    return chosen
  }

  /// The images of these groups, with one image of each group before a second of any.
  package func interleavedMembers(of chosenGroups: Set<String>) -> [String] {
    var counts: [String: Int] = [:]
    var rounds: [[String]] = []
    for name in names {
      let group = group(of: name)
      guard chosenGroups.contains(group) else { continue }
      let round = counts[group, default: 0]
      counts[group] = round + 1
      if round == rounds.count { rounds.append([]) }
      rounds[round].append(name)
    }
    return Array(rounds.joined())
  }
}
