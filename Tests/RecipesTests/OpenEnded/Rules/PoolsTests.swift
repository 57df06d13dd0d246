import ComdMessages
import ComdOpenEndedRules
import Testing

@Suite("The two pools")
struct PoolsTests {
  let imported = [draft("one"), draft("two"), draft("three", of: nil)]

  @Test("start from the same instructions, numbered from 1 (eq. 4)")
  func start() {
    let pools = Pools(imported: imported)
    #expect(pools.cache.map(\.text) == ["one", "two", "three"])
    #expect(pools.cache.map(\.id.number) == [1, 2, 3])
    #expect(Array(pools.tuning) == pools.cache)
    #expect(pools.nextID == InstructionID(4))
  }

  @Test("differ on new instructions: the tuning pool is replaced, the cache pool grows")
  func refresh() {
    var pools = Pools(imported: imported)
    pools.refresh(with: [draft("four"), draft("five")])
    #expect(pools.tuning.map(\.id.number) == [4, 5])
    #expect(pools.tuning.map(\.text) == ["four", "five"])
    #expect(pools.cache.map(\.text) == ["one", "two", "three", "four", "five"])
    pools.refresh(with: [draft("six")])
    #expect(pools.tuning.map(\.text) == ["six"])
    #expect(pools.cache.count == 6)
    pools.refresh(with: [])
    #expect(pools.tuning.isEmpty)
    #expect(pools.cache.count == 6)
  }

  @Test("can be restored from their stored form")
  func restored() {
    var pools = Pools(imported: imported)
    pools.refresh(with: [draft("four"), draft("five")])
    var restored = Pools()
    restored.refresh(withNumbered: Array(pools.cache.prefix(3)))
    #expect(restored == Pools(imported: imported))
    restored.refresh(withNumbered: Array(pools.tuning))
    #expect(restored == pools)
    restored.refresh(withNumbered: [])
    #expect(restored.tuning.isEmpty && restored.cache == pools.cache)
  }

  @Test(
    "are continued only by the next ids, in order",
    arguments: [([], true), ([4, 5], true), ([5], false), ([4, 6], false), ([3], false)])
  func continued(ids: [Int64], isContinued: Bool) {
    #expect(Pools(imported: imported).isContinued(by: ids.map { instruction($0) }) == isContinued)
  }

  @Test("look up an instruction by id, and return nil for an unknown id")
  func lookup() {
    let pools = Pools(imported: imported)
    #expect(pools[InstructionID(2)]?.text == "two")
    #expect(pools[InstructionID(0)] == nil)
    #expect(pools[InstructionID(4)] == nil)
  }
}
