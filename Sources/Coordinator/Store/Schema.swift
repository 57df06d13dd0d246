import ComdMessages

/// - `jobs` holds the large, constant part of a job, `job_states` the small, changing part, so that
///   a commit rewrites few pages.
/// - Times are milliseconds since 1970, digests blobs of 32 bytes, tokens little-endian i32.
/// - A job's `state` is a `JobStateCode`.
/// - In `run`, `phase_start` is the first job of the phase, and `last_used_job` the last job whose
///   result the recipe may have read.
/// - For `probabilities` see `StoredProbabilities`.
/// - An attempt's `outcome` is an `OutcomeCode`, and a duplicate's `comparison` a `ComparisonCode`.
/// - `workers` has a row for each process. With `gradients_used`, a finished training run has
///   unverified gradients from that worker.
/// - `carried_answers` has the answers that an earlier plan has left: see `Database.replan`.
///
/// Any change needs a step in `DatabaseFormat.run`.
let coordinatorTables = clusterTables + Ledger.tables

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

  CREATE TABLE carried_answers (
    question BLOB NOT NULL, address BLOB NOT NULL, PRIMARY KEY (question, address)) WITHOUT ROWID;
  """
