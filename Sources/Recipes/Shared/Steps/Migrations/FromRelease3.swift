import ComdBlobStore
import ComdMessages
import ComdSettings
import ComdStore
import Foundation

extension Migration {
  /// From the runs of comd 3.0.
  static let fromRelease3 = Migration(
    from: 24, to: 28,
    forReaders: { db in
      try db.removeRetractions()
      try db.convertDecisions()
      try db.convertClassifiers()
      try db.addFeatureChecksums()
    },
    forWriters: { db, folder in
      let blobs = try BlobFolder(path: folder + "/blobs")
      try db.convertInstructionPlan(in: blobs)
      try db.convertSettings(ofRunIn: folder)
      try db.importReview(from: folder)
      try db.importHumanAnswers(from: folder)
      try db.importCertification(from: folder, into: blobs)
    })
}

extension Database {
  /// 3.0 retracted a faulty worker's results, and noted in every row what it was derived from.
  fileprivate func removeRetractions() throws {
    try execute(
      """
      UPDATE job_states SET state = 4, result = NULL
      WHERE state = 5 OR recheck OR result IN (SELECT id FROM results WHERE length(address) <> 32);
      DELETE FROM results WHERE length(address) <> 32;
      DELETE FROM facts WHERE key GLOB 'retracted_results_*' OR key = 'retractions_at_bootstrap';
      DROP TRIGGER instructions_words_gone;
      ALTER TABLE job_states DROP COLUMN recheck;
      -- SQLite 3.40 cannot drop this table's last column, because of a comma in a comment.
      ALTER TABLE trainings RENAME TO earlier;
      CREATE TABLE trainings (
        iteration INTEGER PRIMARY KEY, model BLOB NOT NULL, dataset BLOB NOT NULL,
        steps_total INTEGER NOT NULL, arguments BLOB NOT NULL, planned_step INTEGER,
        planned_state BLOB, attempt INTEGER NOT NULL DEFAULT 0, export_model BLOB,
        export_weights BLOB, rollback_attempt INTEGER NOT NULL DEFAULT 0);
      INSERT INTO trainings
      SELECT iteration, model, dataset, steps_total, arguments, planned_step, planned_state,
        attempt, export_model, export_weights, rollback_attempt FROM earlier WHERE NOT void;
      DROP TABLE earlier;
      ALTER TABLE run DROP COLUMN retractions;
      ALTER TABLE run RENAME COLUMN derived_start TO last_used_job;
      UPDATE run SET last_used_job = (SELECT coalesce(max(id), 0) FROM jobs);
      ALTER TABLE workers ADD COLUMN gradients_used INTEGER NOT NULL DEFAULT 0;
      -- Nothing says whose gradients a finished training run has.
      UPDATE workers SET gradients_used = EXISTS (
        SELECT 1 FROM steps JOIN trainings ON iteration = training
        WHERE export_model IS NOT NULL AND NOT confirmed);
      CREATE TABLE listed_answers (instruction INTEGER PRIMARY KEY, text TEXT NOT NULL);
      """)
    for table in [
      "instructions", "instruction_details", "training_images", "assessments", "proposals",
      "evaluations", "evaluation_categories",
    ] {
      try execute("ALTER TABLE \(table) DROP COLUMN after_training")
    }
  }

  /// The outcomes of phases become facts.
  fileprivate func convertDecisions() throws {
    try execute(
      """
      INSERT OR REPLACE INTO facts SELECT name, CAST(value AS TEXT) FROM decisions;
      DROP TABLE decisions;
      UPDATE facts SET key = 'answer_key' WHERE key = 'known_answers';
      UPDATE facts SET value = '{"randomInstructions":0}'
      WHERE key GLOB 'selecting *' AND value = 'true';
      UPDATE facts SET value = json_set(value, '$.outcome.acceptedWrongAnswers', 0)
      WHERE key = 'judge-check' AND json_type(value, '$.outcome') = 'object';
      """)
  }

  /// A classifier was the result of a training run, which had no steps if its encoder was frozen.
  /// One whose training run is unfinished is fitted again.
  fileprivate func convertClassifiers() throws {
    guard try count("SELECT count(*) FROM facts WHERE key GLOB 'probing [0-9]*'") > 0 else {
      return
    }
    try execute(
      """
      CREATE TEMP VIEW fitted AS SELECT iteration, lower(hex(export_model)) AS model,
        lower(hex(export_weights)) AS weights FROM trainings WHERE export_model IS NOT NULL;
      DELETE FROM facts WHERE key GLOB 'probing [0-9]*' OR key GLOB 'tuning *';
      INSERT INTO facts SELECT 'probing ' || iteration, json_quote(model) FROM fitted;
      INSERT INTO facts SELECT 'fitted_students', json_group_array(
        json_object('iteration', iteration, 'model', model, 'weights', weights)) FROM fitted;
      DROP VIEW fitted;
      DELETE FROM steps;
      DELETE FROM trainings;
      """)
  }

  /// Features that 3.0 has imported from an older run have no checksum.
  fileprivate func addFeatureChecksums() throws {
    let sql = "SELECT id, probabilities FROM results WHERE probabilities NOT NULL AND job IS NULL"
    _ = try rows(sql) { fields in
      var reader = ByteReader(try fields.data(1))
      let lists = try? (0..<3).map { _ in
        try reader.list { Float(bitPattern: UInt32(try $0.bigEndian(4))) }
      }
      guard let lists, !lists[2].isEmpty, reader.isAtEnd else { return }
      let checked = StoredProbabilities(
        logprobs: lists[0], choiceLogprobs: lists[1], features: lists[2])
      try run(
        "UPDATE results SET probabilities = ? WHERE id = ?", [checked.bytes, fields.ordinal(0)])
    }
  }

  /// 3.0 has no lists, and so has kept no requests for checking them.
  fileprivate func convertInstructionPlan(in blobs: BlobFolder) throws {
    guard let digest = try fact("instruction_plan").flatMap({ Digest(hex: $0) }) else { return }
    let plan = String(decoding: try blobs.read(digest), as: UTF8.self)
    let sql = """
      SELECT json_set(?1, '$.requests.listChecks', 0) WHERE json_type(?1, '$.requests') = 'object'
      """
    for converted in try rows(sql, [plan], { try $0.data(0) }) {
      try setFact("instruction_plan", blobs.put(converted).hex)
    }
  }

  /// 3.0 saved all settings, whether they were given or not. They become the run's defaults, and
  /// are pinned again, because their values are now written in another way.
  fileprivate func convertSettings(ofRunIn folder: String) throws {
    guard var pins: [String: String] = try value("pinned"),
      let text = try fact("options_config") ?? settingsInManifest(of: folder)
    else { return }
    let saved = try GivenSettings(saved: text, format: .release3)
    let labelsFolder = text.contains(/(?m)^task: .*, agreement: [0-9.]+, target: [0-9.]+, group_by/)

    var defaults = ChosenDefaults()
    defaults.keep(saved) { key in
      key != "task.target" && !(labelsFolder && key == "method.max_teacher_requests")
    }
    try setValue("chosen_defaults", defaults)

    pins = pins.filter { $0.key.hasPrefix("content of ") || $0.key.hasSuffix(".endpoint") }
    pins["command"] = labelsFolder ? "comd label" : "comd run"
    // This reads the schema and the prompts, whose files may have moved.
    let values = (try? saved.resolve(inputs: .unchecked).settings.pinnedValues) ?? [:]
    for (key, value) in values
    where saved.contains(key) && (key.hasPrefix("task.") || key.hasPrefix("method.")) {
      pins[key] = Digest(hashing: value.utf8).hex
    }
    try setValue("pinned", pins)

    if labelsFolder, try phase() == .finished {
      try setFact("trained student", #"{"allIterations":{}}"#)
      try setFact("owns_student_folders", "true")
    }
  }
}
