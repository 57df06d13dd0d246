-- The tables of a run of comd 2.0.

CREATE TABLE facts (key TEXT PRIMARY KEY, value TEXT NOT NULL) WITHOUT ROWID;

CREATE TABLE run (
  id INTEGER PRIMARY KEY CHECK (id = 1), phase INTEGER NOT NULL, iteration INTEGER NOT NULL);

CREATE TABLE workers (
  id INTEGER PRIMARY KEY, name TEXT NOT NULL, incarnation INTEGER NOT NULL, kernel_set TEXT,
  joined INTEGER, left INTEGER, reason TEXT, busy_ms INTEGER NOT NULL DEFAULT 0,
  UNIQUE (name, incarnation));

CREATE TABLE instructions (
  id INTEGER PRIMARY KEY, image BLOB, text TEXT NOT NULL, task TEXT NOT NULL,
  record TEXT, turn INTEGER, parent INTEGER, written INTEGER, tuning INTEGER NOT NULL);
CREATE INDEX instructions_tuning ON instructions (tuning);

-- A row for each instruction that has either; `messages` is encoded by `ByteWriter.messages`.
CREATE TABLE instruction_details (instruction INTEGER PRIMARY KEY, messages BLOB, reference TEXT);

CREATE TABLE jobs (
  id INTEGER PRIMARY KEY, purpose INTEGER NOT NULL, iteration INTEGER, instruction INTEGER,
  presentation INTEGER, judge_attempt INTEGER, subject TEXT, eval_set INTEGER, item INTEGER,
  address BLOB NOT NULL, request BLOB NOT NULL);
CREATE INDEX jobs_iteration ON jobs (iteration);

CREATE TABLE job_states (
  job INTEGER PRIMARY KEY, state INTEGER NOT NULL, attempts INTEGER NOT NULL, holder INTEGER,
  accepted_attempt INTEGER, result INTEGER);

CREATE TABLE attempts (
  job INTEGER NOT NULL, attempt INTEGER NOT NULL, worker INTEGER, leased INTEGER,
  outcome INTEGER, reporter INTEGER, ended INTEGER, reason TEXT,
  PRIMARY KEY (job, attempt)) WITHOUT ROWID;
CREATE INDEX attempts_failed ON attempts (job, attempt) WHERE outcome = 2;

CREATE TABLE results (
  id INTEGER PRIMARY KEY, address BLOB NOT NULL UNIQUE, job INTEGER, attempt INTEGER,
  worker INTEGER, at INTEGER NOT NULL, stop INTEGER NOT NULL, prompt_tokens INTEGER NOT NULL,
  text TEXT NOT NULL, tokens BLOB NOT NULL, probabilities BLOB);

CREATE TABLE charges (
  address BLOB NOT NULL, role TEXT NOT NULL, at INTEGER NOT NULL, requests INTEGER NOT NULL,
  prompt_tokens INTEGER NOT NULL, reply_tokens INTEGER NOT NULL, uncounted INTEGER NOT NULL);

CREATE TABLE totals (
  role TEXT PRIMARY KEY, answers INTEGER NOT NULL, requests INTEGER NOT NULL,
  prompt_tokens INTEGER NOT NULL, reply_tokens INTEGER NOT NULL, uncounted INTEGER NOT NULL,
  max_prompt_tokens INTEGER NOT NULL, max_reply_tokens INTEGER NOT NULL) WITHOUT ROWID;

CREATE TABLE refusals (
  endpoint BLOB NOT NULL, parameter TEXT NOT NULL, PRIMARY KEY (endpoint, parameter));

CREATE TABLE duplicates (
  job INTEGER NOT NULL, attempt INTEGER NOT NULL, worker INTEGER NOT NULL, equal INTEGER NOT NULL,
  at INTEGER NOT NULL, stop INTEGER, prompt_tokens INTEGER, text TEXT, tokens BLOB,
  probabilities BLOB, PRIMARY KEY (job, attempt, worker)) WITHOUT ROWID;

CREATE TABLE assessments (
  instruction INTEGER NOT NULL, iteration INTEGER NOT NULL,
  first_teacher REAL, first_student REAL, second_teacher REAL, second_student REAL,
  difficulty REAL, difficult INTEGER, last_text TEXT,
  PRIMARY KEY (iteration, instruction)) WITHOUT ROWID;

CREATE TABLE proposals (
  source INTEGER NOT NULL, iteration INTEGER NOT NULL, outcome INTEGER NOT NULL,
  instruction INTEGER, rouge_l REAL, form TEXT,
  PRIMARY KEY (iteration, source)) WITHOUT ROWID;

CREATE TABLE trainings (
  iteration INTEGER PRIMARY KEY, model BLOB NOT NULL, dataset BLOB NOT NULL,
  steps_total INTEGER NOT NULL, recipe BLOB NOT NULL, planned_step INTEGER, planned_state BLOB,
  epoch INTEGER NOT NULL DEFAULT 0, export_model BLOB, export_weights BLOB,
  rollback INTEGER NOT NULL DEFAULT 0, -- the epoch of the last one
  void INTEGER NOT NULL DEFAULT 0); -- whether it is to be planned again

CREATE TABLE steps (
  training INTEGER NOT NULL, step INTEGER NOT NULL, loss REAL, epoch INTEGER NOT NULL DEFAULT 0,
  tokens INTEGER, sum_of_squares REAL,
  confirmed INTEGER NOT NULL DEFAULT 0, -- whether a second worker computed each gradient
  PRIMARY KEY (training, step)) WITHOUT ROWID;

CREATE TABLE saved_segments (
  training INTEGER NOT NULL, step INTEGER NOT NULL, segment INTEGER NOT NULL,
  weights BLOB NOT NULL, moments BLOB NOT NULL,
  PRIMARY KEY (training, step, segment)) WITHOUT ROWID;

CREATE TABLE checkpoints (
  training INTEGER NOT NULL, step INTEGER NOT NULL, state BLOB NOT NULL, at INTEGER NOT NULL,
  PRIMARY KEY (training, step)) WITHOUT ROWID;

CREATE TABLE evaluations (
  iteration INTEGER NOT NULL, eval_set INTEGER NOT NULL, subject TEXT NOT NULL,
  items INTEGER NOT NULL, correct INTEGER NOT NULL, credits BLOB,
  PRIMARY KEY (iteration, eval_set, subject)) WITHOUT ROWID;

CREATE TABLE evaluation_categories (
  iteration INTEGER NOT NULL, eval_set INTEGER NOT NULL, subject TEXT NOT NULL,
  place INTEGER NOT NULL, name TEXT NOT NULL, items INTEGER NOT NULL, correct INTEGER NOT NULL,
  PRIMARY KEY (iteration, eval_set, subject, place)) WITHOUT ROWID;

-- A row for each attempt at a training step; with epoch 0, the sum over a model's jobs. For
-- features, the epoch is the index of the encoder.
CREATE TABLE costs (
  phase INTEGER NOT NULL, iteration INTEGER NOT NULL, role TEXT NOT NULL, epoch INTEGER NOT NULL,
  cost BLOB NOT NULL, PRIMARY KEY (phase, iteration, role, epoch)) WITHOUT ROWID;

CREATE TABLE events (
  id INTEGER PRIMARY KEY AUTOINCREMENT, at INTEGER NOT NULL, kind TEXT NOT NULL,
  subject TEXT NOT NULL, words TEXT NOT NULL);

CREATE TABLE journal (
  id INTEGER PRIMARY KEY, at INTEGER NOT NULL, is_start INTEGER NOT NULL,
  total_bytes INTEGER NOT NULL, records BLOB NOT NULL);

-- For the dashboard, which has to search millions of instructions quickly.
CREATE TABLE throughput (at INTEGER PRIMARY KEY, results INTEGER NOT NULL);
CREATE INDEX jobs_instruction ON jobs (instruction, purpose);
CREATE INDEX assessments_difficulty ON assessments (iteration, difficult, difficulty)
  WHERE last_text IS NULL;
CREATE INDEX assessments_disagreement ON assessments (iteration,
  abs(first_teacher - first_student - second_teacher + second_student))
  WHERE last_text IS NULL;
CREATE VIRTUAL TABLE question_words
  USING fts5 (text, content = 'instructions', content_rowid = 'id', detail = 'none');
CREATE TRIGGER instructions_words AFTER INSERT ON instructions BEGIN
  INSERT INTO question_words (rowid, text) VALUES (new.id, new.text);
END;
CREATE TRIGGER instructions_words_gone AFTER DELETE ON instructions BEGIN
  INSERT INTO question_words (question_words, rowid, text) VALUES ('delete', old.id, old.text);
END;

PRAGMA user_version = 22;
