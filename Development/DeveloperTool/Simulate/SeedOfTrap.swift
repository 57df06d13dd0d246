import Foundation

/// The seed that a thread simulates.
private let seedKey: pthread_key_t = {
  var key = pthread_key_t()
  pthread_key_create(&key, nil)
  return key
}()

/// Records the seed that this thread is about to simulate.
func noteSeed(_ seed: UInt64) {
  pthread_setspecific(seedKey, UnsafeRawPointer(bitPattern: UInt(seed)))
}

/// An overflow or a failed precondition in a state machine crashes the process, so the seed is
/// printed first.
func tellSeedOfTrap() {
  _ = seedKey
  for trap in [SIGILL, SIGTRAP] {
    signal(trap) { number in
      let seed = UInt(bitPattern: pthread_getspecific(seedKey))
      let words =
        "seed \(seed) ends the process. Replay: comd-dev simulate --seeds \(seed)..\(seed)\n"
      FileHandle.standardError.write(Data(words.utf8))
      // The faulting instruction runs again, and this time terminates the process.
      signal(number, SIG_DFL)
    }
  }
}
