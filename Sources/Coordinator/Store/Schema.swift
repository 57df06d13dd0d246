import ComdDomain

/// The format version of a run's folder, kept as SQLite's `user_version`. It covers the tables, the
/// facts and the blobs that they name: increment it whenever one of them changes. A run of another
/// version is never modified.
let schemaVersion = 28

/// The format version of comd 3.0. A new run can import the results of such a run, because the
/// tables `results`, `facts`, `workers` and `training_images` have kept the columns that it reads.
let importableSchemaVersion = 24

/// Position bias: how much an instruction's scores depend on the order of the answers.
let disagreement = "abs(first_teacher - first_student - second_teacher + second_student)"

/// - `jobs` holds the large, constant part of a job, `job_states` the small, changing part, so that
///   a commit rewrites few pages.
/// - Times are milliseconds since 1970, digests blobs of 32 bytes, tokens little-endian i32.
/// - A job's `state` is a `JobStateCode`.
/// - In `run`, `phase_start` is the first job of the phase, and `last_used_job` the last job whose
///   result the recipe may have read.
/// - For `probabilities` see `StoredProbabilities`, for `credits` `EvaluationScore.credits`.
/// - An attempt's `outcome` is an `OutcomeCode`, and a duplicate's `comparison` a `ComparisonCode`.
/// - `workers` has a row for each process. With `gradients_used`, a finished training run has
///   unverified gradients from that worker.
let tables = clusterTables + Ledger.tables + recordTables

private let clusterTables = """
  CREATE TABLE facts (key TEXT PRIMARY KEY, value TEXT NOT NULL) WITHOUT ROWID;
  CREATE TABLE run (
    id INTEGER PRIMARY KEY CHECK (id = 1), phase TEXT NOT NULL, iteration INTEGER,
    phase_start INTEGER NOT NULL, last_used_job INTEGER NOT NULL);
  INSERT INTO run VALUES (1, '\(RunPhase.preparing.kind)', NULL, 1, 0);
  CREATE TABLE working_models (model BLOB PRIMARY KEY) WITHOUT ROWID;
  CREATE TABLE workers (
    id INTEGER PRIMARY KEY, name TEXT NOT NULL, incarnation INTEGER NOT NULL, kernel_set TEXT,
    joined INTEGER, left INTEGER, reason TEXT, busy_ms INTEGER NOT NULL DEFAULT 0,
    gradients_used INTEGER NOT NULL DEFAULT 0, UNIQUE (name, incarnation));

  CREATE TABLE jobs (
    id INTEGER PRIMARY KEY, array TEXT NOT NULL, item INTEGER NOT NULL, role TEXT NOT NULL,
    unit INTEGER NOT NULL, address BLOB NOT NULL, request BLOB NOT NULL);
  CREATE INDEX jobs_label ON jobs (array, item);
  CREATE TABLE job_states (
    job INTEGER PRIMARY KEY, state INTEGER NOT NULL, attempts INTEGER NOT NULL, holder INTEGER,
    accepted_attempt INTEGER, result INTEGER);
  CREATE TABLE attempts (
    job INTEGER NOT NULL, attempt INTEGER NOT NULL, worker INTEGER, leased INTEGER,
    outcome INTEGER, reporter INTEGER, ended INTEGER, reason TEXT,
    PRIMARY KEY (job, attempt)) WITHOUT ROWID;
  CREATE INDEX attempts_failed ON attempts (job, attempt) WHERE outcome = \(code: .failure);

  CREATE TABLE duplicates (
    job INTEGER NOT NULL, attempt INTEGER NOT NULL, worker INTEGER NOT NULL,
    comparison INTEGER NOT NULL, at INTEGER NOT NULL, stop INTEGER, prompt_tokens INTEGER,
    text TEXT, tokens BLOB, probabilities BLOB, PRIMARY KEY (job, attempt, worker)) WITHOUT ROWID;

  CREATE TABLE trainings (
    iteration INTEGER PRIMARY KEY, model BLOB NOT NULL, dataset BLOB NOT NULL,
    steps_total INTEGER NOT NULL, arguments BLOB NOT NULL, planned_step INTEGER, planned_state BLOB,
    attempt INTEGER NOT NULL DEFAULT 0, -- the highest that has been opened
    export_model BLOB, export_weights BLOB,
    rollback_attempt INTEGER NOT NULL DEFAULT 0); -- that of the last rollback, or 0

  CREATE TABLE steps (
    training INTEGER NOT NULL, step INTEGER NOT NULL, loss REAL,
    attempt INTEGER NOT NULL DEFAULT 0, tokens INTEGER, sum_of_squares REAL,
    confirmed INTEGER NOT NULL DEFAULT 0, -- whether a second worker computed each gradient
    PRIMARY KEY (training, step)) WITHOUT ROWID;

  CREATE TABLE saved_segments (
    training INTEGER NOT NULL, step INTEGER NOT NULL, segment INTEGER NOT NULL,
    weights BLOB NOT NULL, moments BLOB NOT NULL,
    PRIMARY KEY (training, step, segment)) WITHOUT ROWID;

  CREATE TABLE checkpoints (
    training INTEGER NOT NULL, step INTEGER NOT NULL, state BLOB NOT NULL, at INTEGER NOT NULL,
    PRIMARY KEY (training, step)) WITHOUT ROWID;

  -- A row for each attempt at a training step, and with attempt 0 the sum over an array's jobs.
  CREATE TABLE costs (
    phase TEXT NOT NULL, array TEXT NOT NULL, attempt INTEGER NOT NULL, role TEXT NOT NULL,
    cost BLOB NOT NULL, PRIMARY KEY (phase, array, attempt)) WITHOUT ROWID;
  CREATE TABLE events (
    id INTEGER PRIMARY KEY AUTOINCREMENT, at INTEGER NOT NULL, kind TEXT NOT NULL,
    subject TEXT NOT NULL, words TEXT NOT NULL);

  CREATE TABLE throughput (at INTEGER PRIMARY KEY, results INTEGER NOT NULL);
  """

/// The tables to which recipes append `Record`s. The coordinator only displays them.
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
