public import ComdMessages
public import ComdSharedRules

/// The instruction tuning pool `D_T` and the instruction cache pool `D_C`.
///
/// Both start as the same instructions, without answers: `D_T = D_C = {(V_k, X_k)}` (eq. 4). New
/// instructions **replace** the tuning pool and **join** the cache pool, so the tuning pool is
/// always a suffix of the cache pool.
///
/// - Source: Li et al. 2023, eq. 4, sections 3.3.2 and 3.3.3.
public struct Pools: Hashable, Sendable {
  /// `D_C`: all instructions so far; instruction `n` is at index `n - 1`.
  public private(set) var cache: [Instruction] = []
  private var tuningStart = 0

  /// `D_T` of the current iteration, in id order; empty when an iteration admitted nothing.
  public var tuning: ArraySlice<Instruction> { cache[tuningStart...] }

  /// The instructions with which the run has started, before the augmentor wrote any.
  public var imported: ArraySlice<Instruction> { cache.prefix { $0.record != nil } }

  public init() {}

  /// Fills both pools with the imported instructions, numbered from 1 in their order.
  public init(imported drafts: [InstructionDraft]) {
    refresh(with: drafts)
  }

  /// The instruction with this id, or nil.
  public subscript(_ id: InstructionID) -> Instruction? {
    let index = Int(id.number) - 1
    return cache.indices.contains(index) ? cache[index] : nil
  }

  /// The id that the next instruction will get.
  public var nextID: InstructionID { InstructionID(Int64(cache.count + 1)) }

  /// Like `refresh(with:)`, for instructions that already have their ids.
  ///
  /// - Precondition: their ids continue those of the cache pool without a gap.
  public mutating func refresh(withNumbered instructions: [Instruction]) {
    precondition(isContinued(by: instructions), "instructions are numbered consecutively")
    tuningStart = cache.count
    // The first pool may have millions of instructions, which are then not copied.
    cache = cache.isEmpty ? instructions : cache + instructions
  }

  /// Whether these instructions have the next ids, in order.
  public func isContinued(by instructions: [Instruction]) -> Bool {
    zip(instructions, nextID.number...).allSatisfy { $0.id.number == $1 }
  }

  /// Adds instructions to both pools, within the current iteration.
  public mutating func extend(with drafts: [InstructionDraft]) {
    let start = tuningStart
    refresh(with: drafts)
    tuningStart = start
  }

  /// Replaces the tuning pool with new instructions and adds them to the cache pool.
  public mutating func refresh(with drafts: [InstructionDraft]) {
    tuningStart = cache.count
    for var draft in drafts {
      draft.instruction.id = nextID
      cache.append(draft.instruction)
    }
  }
}
