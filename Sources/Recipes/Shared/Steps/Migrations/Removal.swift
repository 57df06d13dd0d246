import ComdStore

extension Database {
  /// Deletes the facts whose keys match any of these GLOB patterns, such as `evaluating *`.
  func removeFacts(_ patterns: String...) throws {
    for pattern in patterns { try run("DELETE FROM facts WHERE key GLOB ?", [pattern]) }
  }

  /// Deletes all fine-tuning. The blobs of its checkpoints are removed with those of old ones.
  func removeFineTuning() throws {
    try removeFacts("tuning *", "answers_truncated_*")
    try execute(
      """
      UPDATE OR REPLACE checkpoints SET training = -1 - training WHERE training > 0;
      UPDATE OR REPLACE saved_segments SET training = -1 - training WHERE training > 0;
      DELETE FROM steps WHERE training > 0;
      DELETE FROM trainings WHERE iteration > 0;
      """)
  }
}
