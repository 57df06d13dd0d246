import ComdSettings
import ComdStore
import Foundation

extension Migration {
  /// From the runs of comd 4.0.
  static let fromRelease4 = Migration(
    from: 28, to: 29,
    forWriters: { db, folder in
      try db.execute(
        """
        CREATE TABLE carried_answers (
          question BLOB NOT NULL, address BLOB NOT NULL, PRIMARY KEY (question, address))
          WITHOUT ROWID
        """)
      try db.keepAllDefaults(ofRunIn: folder)
      try db.keepUnset("finetune.freeze_projector")
      if try db.fact("instruction_plan") ?? db.fact("bootstrap_images") != nil {
        try db.keepUnset("finetune.projector_learning_rate", "finetune.max_batch_size")
        try db.replan {
          try db.removeEvaluations()
          try db.removeListReadings()
        }
      }
    })
}

extension Database {
  /// 4.0 has stored only the defaults that it chose. Its manifest has the others.
  fileprivate func keepAllDefaults(ofRunIn folder: String) throws {
    guard var defaults: ChosenDefaults = try value("chosen_defaults"), defaults.areOnlyChosen,
      let all = settingsInManifest(of: folder).flatMap({ try? GivenSettings(saved: $0) })
    else { return }
    let given = try fact("options_config").flatMap { try? GivenSettings(saved: $0) }
    defaults.keep(all) { key in
      // The manifest has what a run has made of `auto`.
      !key.hasPrefix("models.") && given?.contains(key) != true
    }
    try setValue("chosen_defaults", defaults)
  }

  /// For settings that had no default in the run, so that its manifest does not list them.
  fileprivate func keepUnset(_ keys: String...) throws {
    var defaults: ChosenDefaults = try value("chosen_defaults") ?? ChosenDefaults()
    for key in keys { defaults.keepUnset(key) }
    try setValue("chosen_defaults", defaults)
  }

  /// The verdict now has other control images. The teacher's answers are found again.
  fileprivate func removeEvaluations() throws {
    try removeFacts(
      "evaluating *", "control images", "paired validation items", "validation groups",
      "judging [1-9]*", "requests for judging *")
    try execute("DELETE FROM evaluations; DELETE FROM evaluation_categories")
  }

  /// 4.0 has cut some answers in lists short, so the stored replies are read again, and the student
  /// is trained again. It has also gone on with lists that the teacher had contradicted.
  fileprivate func removeListReadings() throws {
    let sql = "SELECT json_extract(value, '$.contradicted') FROM facts WHERE key = 'list_trial'"
    let isContradicted = try count(sql) > 0
    guard try isContradicted || count("SELECT count(*) FROM listed_answers") > 0 else { return }
    try removeFineTuning()
    try removeFacts("answering [1-9]*")
    try execute(
      """
      DELETE FROM listed_answers
      WHERE instruction IN (SELECT id FROM instructions WHERE record IS NOT NULL)
      """)
    // Reading the teacher's own questions again may number them anew. That is only possible while
    // no later iteration refers to those numbers.
    guard try isContradicted || fact("answering 0") != nil,
      try count("SELECT max(tuning) FROM instructions") == 1,
      try fact("assessing 1") == nil, try count("SELECT count(*) FROM assessments") == 0
    else { return }
    let written = "(SELECT id FROM instructions WHERE record IS NULL)"
    let isAboutWritten = "j.array = 'teacher answers' AND j.item IN \(written)"
    try carryOverAnswers(toJobs: isAboutWritten)
    try removeFacts("answering 0")
    if isContradicted { try removeFacts("list_trial", "augmenting 0") }
    try execute(
      """
      UPDATE job_states SET state = \(code: .discarded), holder = NULL
      WHERE job IN (SELECT id FROM jobs j WHERE \(isAboutWritten));
      DELETE FROM listed_answers;
      DELETE FROM proposals;
      DELETE FROM instruction_details WHERE instruction IN \(written);
      DELETE FROM instructions WHERE record IS NULL;
      INSERT INTO question_words (question_words) VALUES ('rebuild');
      """)
  }
}

/// All settings of a run's last start, as a config file; nil if the run has not written them.
func settingsInManifest(of folder: String) -> String? {
  struct Manifest: Decodable { var settings: String }
  guard let text = FileManager.default.contents(atPath: folder + "/manifest.json") else {
    return nil
  }
  return try? JSONDecoder().decode(Manifest.self, from: text).settings
}
