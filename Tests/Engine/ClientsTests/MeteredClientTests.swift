import ComdClients
import ComdMessages
import ComdPlatform
import Foundation
import TestSupport
import Testing

@Suite("A client behind a ledger", .timeLimit(.minutes(20)))
struct MeteredClientTests {
  private let question = GenerationRequest(
    model: digest(1), prompt: Prompt([.special("user"), .text("how many?")]),
    sampling: Sampling(temperature: 0, maxTokens: 16, seed: 0))

  private func client(_ server: ScriptedServer) -> ChatClient {
    ChatClient(ChatEndpoint(url: server.url, model: "m"))
  }

  @Test("returns a reply that is paid for, even if it is canceled at that moment")
  func cancelledWhenPaid() async throws {
    final class CancellingMeter: RequestMeter, TaskExecutor {
      let queue = Mutex(DispatchQueue(label: "running"))
      let caller = Mutex<Task<Reply, any Error>?>(nil)
      func reserve() async { while caller.withLock({ $0 == nil }) { await Task.yield() } }
      func enqueue(_ job: consuming ExecutorJob) {
        let job = UnownedJob(job)
        queue.withLock { $0 }.async { job.runSynchronously(on: self.asUnownedTaskExecutor()) }
      }
      /// Holds the reply back until the tasks that the cancellation wakes have run.
      func settle(_ usage: TokenUsage) {
        let woken = DispatchQueue(label: "canceled")
        queue.withLock { $0 = woken }
        caller.withLock { $0 }?.cancel()
        woken.sync {}
      }
    }
    let server = try ScriptedServer { _, _ in .json(completion("3")) }
    defer { server.close() }
    let paid = GenerationResult(text: "3", tokens: [], stop: .stopToken, promptTokens: 7)
    // The reply races with the hedging timer, which the cancellation ends.
    for _ in 0..<20 {
      let (asked, meter) = (client(server), CancellingMeter())
      let caller = Task(executorPreference: meter) {
        try await $requestMeter.withValue(meter) { try await asked.answer(question) }
      }
      meter.caller.withLock { $0 = caller }
      #expect(try await caller.value.outcome == .success(paid))
    }
  }

  @Test("does not hedge a request that is still waiting for a slow ledger")
  func slowLedger() async throws {
    final class SlowMeter: RequestMeter {
      let reservations = Mutex(0)
      func reserve() async throws {
        reservations.withLock { $0 += 1 }
        // Longer than the delay before a request is hedged.
        try await Task.sleep(for: .seconds(7))
        throw CocoaError(.fileWriteUnknown)
      }
      func settle(_ usage: TokenUsage) {}
    }
    let server = try ScriptedServer { _, _ in .json(completion("3")) }
    defer { server.close() }
    let (asked, meter) = (client(server), SlowMeter())
    _ = try await asked.answer(question)
    await #expect(throws: CocoaError.self) {
      try await $requestMeter.withValue(meter) { try await asked.answer(question) }
    }
    #expect(meter.reservations.withLock { $0 } == 1)
  }
}
