package import ComdStore

extension DatabaseFormat {
  /// A run's database. To change what a run stores, add a step: see CONTRIBUTING.md.
  package static let run = DatabaseFormat(
    version: 29, recipeTables: recordTables, migrations: [.fromRelease3, .fromRelease4])
}

extension RunStore {
  /// Opens or creates a run. One of an earlier version is migrated.
  package convenience init(folder: String) throws(StoreError) {
    try self.init(folder: folder, format: .run)
  }

  /// Opens a run without changing any of its files.
  package convenience init(reading folder: String) throws(StoreError) {
    try self.init(reading: folder, format: .run)
  }
}

/// Position bias: how much an instruction's scores depend on the order of the answers.
package let disagreement = "abs(first_teacher - first_student - second_teacher + second_student)"

/// The tables to which recipes append `Record`s. For `credits` see
/// `EvaluationScore.credits`.
private let recordTables = """
  CREATE TABLE instructions (
    id INTEGER PRIMARY KEY, image BLOB, text TEXT NOT NULL, task TEXT NOT NULL, record TEXT,
    turn INTEGER, parent INTEGER, written INTEGER, tuning INTEGER NOT NULL);
  CREATE INDEX instructions_tuning ON instructions (tuning);
  -- A row for each instruction that has either; `messages` is encoded by `ByteWriter.messages`.
  CREATE TABLE instruction_details (
    instruction INTEGER PRIMARY KEY, messages BLOB, reference TEXT);
  -- The teacher's answers that have come in a list, and so have no job of their own.
  CREATE TABLE listed_answers (instruction INTEGER PRIMARY KEY, text TEXT NOT NULL);
  CREATE TABLE training_images (
    number INTEGER PRIMARY KEY, iteration INTEGER NOT NULL, name TEXT NOT NULL,
    digest BLOB NOT NULL, label TEXT);
  CREATE TABLE assessments (
    instruction INTEGER NOT NULL, iteration INTEGER NOT NULL, first_teacher REAL,
    first_student REAL, second_teacher REAL, second_student REAL, difficulty REAL,
    difficult INTEGER, last_text TEXT,
    PRIMARY KEY (iteration, instruction)) WITHOUT ROWID;
  CREATE TABLE proposals (
    source INTEGER NOT NULL, iteration INTEGER NOT NULL, number INTEGER NOT NULL,
    outcome INTEGER NOT NULL, instruction INTEGER, rouge_l REAL, form TEXT,
    PRIMARY KEY (iteration, source, number)) WITHOUT ROWID;
  CREATE TABLE evaluations (
    iteration INTEGER NOT NULL, eval_set INTEGER NOT NULL, subject TEXT NOT NULL,
    items INTEGER NOT NULL, correct INTEGER NOT NULL, credits BLOB,
    PRIMARY KEY (iteration, eval_set, subject)) WITHOUT ROWID;
  CREATE TABLE evaluation_categories (
    iteration INTEGER NOT NULL, eval_set INTEGER NOT NULL, subject TEXT NOT NULL,
    place INTEGER NOT NULL, name TEXT NOT NULL, items INTEGER NOT NULL, correct INTEGER NOT NULL,
    PRIMARY KEY (iteration, eval_set, subject, place)) WITHOUT ROWID;

  -- For the dashboard, which has to search millions of instructions quickly.
  CREATE INDEX assessments_difficulty ON assessments (iteration, difficult, difficulty)
    WHERE last_text IS NULL;
  CREATE INDEX assessments_disagreement ON assessments (iteration, \(disagreement))
    WHERE last_text IS NULL;
  CREATE VIRTUAL TABLE question_words
    USING fts5 (text, content = 'instructions', content_rowid = 'id', detail = 'none');
  CREATE TRIGGER instructions_words AFTER INSERT ON instructions BEGIN
    INSERT INTO question_words (rowid, text) VALUES (new.id, new.text);
  END;
  """
