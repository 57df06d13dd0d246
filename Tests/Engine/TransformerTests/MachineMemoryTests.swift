import TestSupport
import Testing

@testable import ComdTransformer

@Suite("The memory that is left in a cgroup")
struct MachineMemoryTests {
  @Test("is the least of its ancestors', and includes the page cache")
  func left() throws {
    let root = try TemporaryFolder()
    func left() -> Int? { controlGroupLeftBytes(groups: "0::/a/b\n", root: root.path) }
    _ = try root.write("a/b/memory.max", "max\n")
    _ = try root.write("a/b/memory.current", "10\n")
    #expect(left() == nil)
    _ = try root.write("a/memory.max", "1000\n")
    _ = try root.write("a/memory.current", "990\n")
    _ = try root.write("a/memory.stat", "anon 200\nfile 790\ninactive_file 600\nactive_file 100\n")
    #expect(left() == 710)
    _ = try root.write("a/b/memory.max", "500\n")
    #expect(left() == 490)
  }
}
