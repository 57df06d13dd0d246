-- A run of comd 3.0: see README.md.

CREATE TABLE facts (key TEXT PRIMARY KEY, value TEXT NOT NULL) WITHOUT ROWID;
CREATE TABLE run (
  id INTEGER PRIMARY KEY CHECK (id = 1), phase TEXT NOT NULL, iteration INTEGER,
  phase_start INTEGER NOT NULL, derived_start INTEGER NOT NULL, retractions INTEGER NOT NULL);
CREATE TABLE decisions (
  name TEXT PRIMARY KEY, value BLOB NOT NULL, after_training INTEGER NOT NULL);
CREATE TABLE working_models (model BLOB PRIMARY KEY) WITHOUT ROWID;
CREATE TABLE workers (
  id INTEGER PRIMARY KEY, name TEXT NOT NULL, incarnation INTEGER NOT NULL, kernel_set TEXT,
  joined INTEGER, left INTEGER, reason TEXT, busy_ms INTEGER NOT NULL DEFAULT 0,
  UNIQUE (name, incarnation));
CREATE TABLE jobs (
  id INTEGER PRIMARY KEY, array TEXT NOT NULL, item INTEGER NOT NULL, role TEXT NOT NULL,
  unit INTEGER NOT NULL, address BLOB NOT NULL, request BLOB NOT NULL);
CREATE INDEX jobs_label ON jobs (array, item);
CREATE TABLE job_states (
  job INTEGER PRIMARY KEY, state INTEGER NOT NULL, attempts INTEGER NOT NULL, holder INTEGER,
  accepted_attempt INTEGER, result INTEGER, recheck INTEGER NOT NULL DEFAULT 0);
CREATE TABLE attempts (
  job INTEGER NOT NULL, attempt INTEGER NOT NULL, worker INTEGER, leased INTEGER,
  outcome INTEGER, reporter INTEGER, ended INTEGER, reason TEXT,
  PRIMARY KEY (job, attempt)) WITHOUT ROWID;
CREATE INDEX attempts_failed ON attempts (job, attempt) WHERE outcome = 2;
CREATE TABLE duplicates (
  job INTEGER NOT NULL, attempt INTEGER NOT NULL, worker INTEGER NOT NULL,
  comparison INTEGER NOT NULL, at INTEGER NOT NULL, stop INTEGER, prompt_tokens INTEGER,
  text TEXT, tokens BLOB, probabilities BLOB, PRIMARY KEY (job, attempt, worker)) WITHOUT ROWID;
CREATE TABLE trainings (
  iteration INTEGER PRIMARY KEY, model BLOB NOT NULL, dataset BLOB NOT NULL,
  steps_total INTEGER NOT NULL, arguments BLOB NOT NULL, planned_step INTEGER, planned_state BLOB,
  attempt INTEGER NOT NULL DEFAULT 0, -- the highest that has been opened
  export_model BLOB, export_weights BLOB,
  rollback_attempt INTEGER NOT NULL DEFAULT 0, -- that of the last rollback, or 0
  void INTEGER NOT NULL DEFAULT 0);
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
CREATE TABLE costs (
  phase TEXT NOT NULL, array TEXT NOT NULL, attempt INTEGER NOT NULL, role TEXT NOT NULL,
  cost BLOB NOT NULL, PRIMARY KEY (phase, array, attempt)) WITHOUT ROWID;
CREATE TABLE events (
  id INTEGER PRIMARY KEY AUTOINCREMENT, at INTEGER NOT NULL, kind TEXT NOT NULL,
  subject TEXT NOT NULL, words TEXT NOT NULL);
CREATE TABLE throughput (at INTEGER PRIMARY KEY, results INTEGER NOT NULL);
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
CREATE TABLE instructions (
  id INTEGER PRIMARY KEY, image BLOB, text TEXT NOT NULL, task TEXT NOT NULL, record TEXT,
  turn INTEGER, parent INTEGER, written INTEGER, tuning INTEGER NOT NULL, after_training INTEGER);
CREATE INDEX instructions_tuning ON instructions (tuning);
CREATE TABLE instruction_details (
  instruction INTEGER PRIMARY KEY, messages BLOB, reference TEXT, after_training INTEGER);
CREATE TABLE training_images (
  number INTEGER PRIMARY KEY, iteration INTEGER NOT NULL, name TEXT NOT NULL,
  digest BLOB NOT NULL, label TEXT, after_training INTEGER);
CREATE TABLE assessments (
  instruction INTEGER NOT NULL, iteration INTEGER NOT NULL, first_teacher REAL,
  first_student REAL, second_teacher REAL, second_student REAL, difficulty REAL,
  difficult INTEGER, last_text TEXT, after_training INTEGER,
  PRIMARY KEY (iteration, instruction)) WITHOUT ROWID;
CREATE TABLE proposals (
  source INTEGER NOT NULL, iteration INTEGER NOT NULL, number INTEGER NOT NULL,
  outcome INTEGER NOT NULL, instruction INTEGER, rouge_l REAL, form TEXT, after_training INTEGER,
  PRIMARY KEY (iteration, source, number)) WITHOUT ROWID;
CREATE TABLE evaluations (
  iteration INTEGER NOT NULL, eval_set INTEGER NOT NULL, subject TEXT NOT NULL,
  items INTEGER NOT NULL, correct INTEGER NOT NULL, credits BLOB, after_training INTEGER,
  PRIMARY KEY (iteration, eval_set, subject)) WITHOUT ROWID;
CREATE TABLE evaluation_categories (
  iteration INTEGER NOT NULL, eval_set INTEGER NOT NULL, subject TEXT NOT NULL,
  place INTEGER NOT NULL, name TEXT NOT NULL, items INTEGER NOT NULL, correct INTEGER NOT NULL,
  after_training INTEGER, PRIMARY KEY (iteration, eval_set, subject, place)) WITHOUT ROWID;
CREATE INDEX assessments_difficulty ON assessments (iteration, difficult, difficulty)
  WHERE last_text IS NULL;
CREATE INDEX assessments_disagreement ON assessments (iteration, abs(first_teacher - first_student - second_teacher + second_student))
  WHERE last_text IS NULL;
CREATE VIRTUAL TABLE question_words
  USING fts5 (text, content = 'instructions', content_rowid = 'id', detail = 'none');
CREATE TRIGGER instructions_words AFTER INSERT ON instructions BEGIN
  INSERT INTO question_words (rowid, text) VALUES (new.id, new.text);
END;
CREATE TRIGGER instructions_words_gone AFTER DELETE ON instructions BEGIN
  INSERT INTO question_words (question_words, rowid, text) VALUES ('delete', old.id, old.text);
END;

INSERT INTO run VALUES
  (1, 'finished', NULL, 189, 159, 0);
INSERT INTO facts VALUES
  ('pixel_mapping', '{"alpha":"blend","range":"0-65535"}'),
  ('task_prompt', '?'),
  ('teacher_limits', '{"maxRequests":80}');
INSERT INTO results VALUES
  (1, x'0f208f3dd122e389292bdb73da4e3ba793dfeea322f31c245a655f5685f56abc', NULL, NULL, NULL, 1799052158590, 0, 9, 'sand', x'', NULL),
  (2, x'5972097607090a0b32422a658d9ae2433ead2f58c9cd626dfbcc067b8fa6a34a', NULL, NULL, NULL, 1799052158619, 0, 9, 'sand', x'', NULL),
  (3, x'552132d31a8888a4f55e732b2e7f293b44c4fd4333bff8c282534eee06e04b75', NULL, NULL, NULL, 1799052158619, 0, 9, 'water', x'', NULL),
  (4, x'd0693d17c6ffacf81e8ef24ab62f1fa27516dce2b6f649ba2499d480fa7c6a32', NULL, NULL, NULL, 1799052158627, 0, 9, 'water', x'', NULL),
  (5, x'8e86855fe4375994ab0ab07050164a8ca250b270d51233971a658d13735a038b', NULL, NULL, NULL, 1799052158627, 0, 9, 'water', x'', NULL),
  (6, x'b45dc614d0a5963af78738917a8fef7878a8daefb2d60bd23ef51f26ab5ee724', NULL, NULL, NULL, 1799052158638, 0, 9, 'water', x'', NULL),
  (7, x'6b28074edef8103164abb44b6f844d7830d3360ee3d9ceac2dde3e071e8f6630', NULL, NULL, NULL, 1799052158638, 0, 9, 'sand', x'', NULL),
  (8, x'b05e9f0886398fe075e52ac6caa7a144eae2d2c2974214c0989639936b799cca', NULL, NULL, NULL, 1799052158644, 0, 9, 'sand', x'', NULL),
  (9, x'11a7259a65965deec02be5e3e553140a4c1061394eae38563da8ef0ecdb07681', NULL, NULL, NULL, 1799052158654, 0, 9, 'sand', x'', NULL),
  (10, x'3bb7a78368c46efd67f691cf20cf5424f3dbfa383627184fa80f976b9d683aef', NULL, NULL, NULL, 1799052158683, 0, 9, 'water', x'', NULL),
  (11, x'2f2b4b1fb5c58f8078110328a992e30ff126a66ccd72f3fb802e5432459534ad', NULL, NULL, NULL, 1799052158691, 0, 9, 'sand', x'', NULL),
  (12, x'407db93570f3fd6192cf413452166522304b6491c16742657a359fb85fba39aa', NULL, NULL, NULL, 1799052158699, 0, 9, 'sand', x'', NULL),
  (13, x'caff09b054e1a8569649b0f167b0140fc8eb311f90eb63804ccf178a7290aa60', NULL, NULL, NULL, 1799052158699, 0, 9, 'sand', x'', NULL),
  (14, x'628f54fe2ce5db6f50277e5198e946fb5e01059824088dfd37bb1a9f9b7cc9cc', NULL, NULL, NULL, 1799052158702, 0, 9, 'sand', x'', NULL),
  (15, x'58ff7109ae2ad4bcfce922b3f7d1202bc2bedebb6bd6f44774af91f632b1b663', NULL, NULL, NULL, 1799052158783, 0, 9, 'sand', x'', NULL),
  (16, x'e4434f472ef3029b1a6773bc4ee138c696391baf158c69fb6baa1a1ef87a2d12', NULL, NULL, NULL, 1799052158783, 0, 9, 'sand', x'', NULL),
  (17, x'2e7de924b2d0da24ab6d2dfe19bf3c1dd4d15fea43077f653d1566abfb52a715', NULL, NULL, NULL, 1799052158783, 0, 9, 'sand', x'', NULL),
  (18, x'e7da3605ee03e6347b3b086277a3acdb7753f1e1ffcd5baceeb93d73a1b1e6a1', NULL, NULL, NULL, 1799052158783, 0, 9, 'sand', x'', NULL),
  (19, x'73f0f9fe094a27d21ec0c299717e91fc4694431787581fabe54d4da7d0e6a6af', NULL, NULL, NULL, 1799052158794, 0, 9, 'sand', x'', NULL),
  (20, x'6b2797471f91ef7ed6fe9f776609716f524542d71a57c0bacd39373ae46922ba', NULL, NULL, NULL, 1799052158798, 0, 9, 'water', x'', NULL),
  (21, x'8838cd6d91bdb370ac4d7a43df54d13dbca69193b899bb89ed7021b1e52068db', NULL, NULL, NULL, 1799052158814, 0, 9, 'water', x'', NULL),
  (22, x'000c1c4abc3e397a5dfcce17c1dbcc8eec36739ea26ab8c531caa59fb8706fa5', NULL, NULL, NULL, 1799052158826, 0, 9, 'sand', x'', NULL),
  (23, x'b28aa6a09c359aeece68c8ca38a6639447714b908dd31b58c6149c7c4a85cd6b', NULL, NULL, NULL, 1799052158849, 0, 9, 'water', x'', NULL),
  (24, x'095ce1cab43e067ed2f65ab42fdf474175ee8a080ff4ef8a030b4845e9237b71', NULL, NULL, NULL, 1799052158856, 0, 9, 'water', x'', NULL),
  (25, x'5fd32041c89dbe79c1f94801c3d6629051e96bae7025c2bc3f693b5c336a3c38', NULL, NULL, NULL, 1799052158870, 0, 9, 'sand', x'', NULL),
  (26, x'5d0a996f5ce76bed078128e8e1bb0cb0f81e5b887aeb9f6a5a547c94086c4747', NULL, NULL, NULL, 1799052158887, 0, 9, 'sand', x'', NULL),
  (27, x'c6f0081ed8e3d1e82d2fbcd2fe9d8e49c95ee2dd9318c569a4754678e8e5f61e', NULL, NULL, NULL, 1799052158887, 0, 9, 'sand', x'', NULL),
  (28, x'8544247f80d313a63e99df8ac9d0a15f292060ad0eab9c9fefdf8fd2ae12a35d', NULL, NULL, NULL, 1799052158887, 0, 9, 'sand', x'', NULL),
  (29, x'110128f4643a66adf565e564de80fa0582f199345020bd1ca1528660f4c48b58', NULL, NULL, NULL, 1799052158888, 0, 9, 'sand', x'', NULL),
  (30, x'4b6a51adf73e0fd8e63138eae341ee893630a988d9ba1337ac06e61605e21773', NULL, NULL, NULL, 1799052158902, 0, 9, 'water', x'', NULL),
  (31, x'bc60d4cba66880636b63ffbb8a5b0daecad439ed9cccaa3aca6c8a13e0fba3e9', NULL, NULL, NULL, 1799052158903, 0, 9, 'sand', x'', NULL),
  (32, x'ce8fb35077332edc7c982e226da8bdfb311c71497bdde24ee8077856694a0918', NULL, NULL, NULL, 1799052158903, 0, 9, 'sand', x'', NULL),
  (33, x'43b92527d7dd9a7f36ddd52b35963ce9680fa337e77246f70bb4c54773dd4659', NULL, NULL, NULL, 1799052158908, 0, 9, 'water', x'', NULL),
  (34, x'7637fe4f208ea974f54a1a2fb1e441d4146def407c21d538a55dc80c913e2c17', NULL, NULL, NULL, 1799052158922, 0, 9, 'water', x'', NULL),
  (35, x'6ed7e0bd6d970a232a358f30bc1c3296ea808a388cbc244222c26e5e40e06344', NULL, NULL, NULL, 1799052158934, 0, 9, 'water', x'', NULL),
  (117, x'481cb0c8ce5e729a5e247d3eb9339ec51637e855e2027bc265020fd4ee4aca7c', NULL, NULL, NULL, 1799052160327, 0, 9, 'sand', x'', NULL),
  (118, x'b748506a18c17aa0ff784b37a79c1e17dc03cefba2ac319be41d6648f607a6a3', NULL, NULL, NULL, 1799052160327, 0, 9, 'sand', x'', NULL),
  (119, x'6b6846f86430b1ed3f8b47aac43ef58086b6daff55802251c706e3636381c133', NULL, NULL, NULL, 1799052160327, 0, 9, 'sand', x'', NULL),
  (120, x'7b0d6feef60520a7372faa29625546d603f54b2ab91c2ee9abd800e9dfa6ad77', NULL, NULL, NULL, 1799052160327, 0, 9, 'water', x'', NULL),
  (121, x'64b77a259f9f3bc355adde7707e827f0e2a84daa2b01307a19a8245d3c0ae6dd', NULL, NULL, NULL, 1799052160327, 0, 9, 'sand', x'', NULL),
  (122, x'13701de76baf58d1dcc5dd82630c6216ade85f5189c731a0bfd60146330fbe08', NULL, NULL, NULL, 1799052160338, 0, 9, 'water', x'', NULL),
  (123, x'487a9a14a4fe1bf8c54072a30b0b88a7fd10562e5c6dd12f7830ed996885a281', NULL, NULL, NULL, 1799052160346, 0, 9, 'sand', x'', NULL),
  (124, x'cff52813d98e32f1821f64b3d680e01a4863f5a4e9eaaef04e938522f96d8b75', NULL, NULL, NULL, 1799052160346, 0, 9, 'sand', x'', NULL),
  (125, x'3584564f67f4f3d47dfcf87eba719a53999629a7fa23dac611df01017a143821', NULL, NULL, NULL, 1799052160346, 0, 9, 'sand', x'', NULL),
  (126, x'97eb22e96f74520fef265b82826907eeded43a5adce10f11d8d5b4de27165f1a', NULL, NULL, NULL, 1799052160346, 0, 9, 'sand', x'', NULL),
  (127, x'0b21fa7a113e2efc43ebb8fec0cfddedcfa3a45d86f13e757b6d39d7f1a419f5', NULL, NULL, NULL, 1799052160346, 0, 9, 'sand', x'', NULL),
  (128, x'3ecf618f55d2e776f1d8636d5e44476446f24cddc6ba0eca5f1613f48a47fe4e', NULL, NULL, NULL, 1799052160354, 0, 9, 'water', x'', NULL),
  (129, x'244bdbb354b81d6d15f8c1d87e768072cfb7ceb8a08de2f7bb75d8873c016592', NULL, NULL, NULL, 1799052160379, 0, 9, 'sand', x'', NULL),
  (130, x'616b555f76c1af3f42d8dc7a99704cb916a57110c938741029dcf1000010700b', NULL, NULL, NULL, 1799052160399, 0, 9, 'water', x'', NULL),
  (131, x'3b6293edd5646a0ccec041a13d80b28a063c1a8e61096e47f9f6b0c7813728fd', NULL, NULL, NULL, 1799052160399, 0, 9, 'water', x'', NULL),
  (132, x'ee4eea6165ad1ea4385b3dba7bba5dbaade49b4a4a3b67fd7d2dad067b748104', NULL, NULL, NULL, 1799052160402, 0, 9, 'sand', x'', NULL),
  (133, x'dddceffa23f5a389b2df9a5d39431840b76657ef8a13dd5adb3a2bddb3f0eeef', NULL, NULL, NULL, 1799052160402, 0, 9, 'sand', x'', NULL),
  (134, x'9d41f5a188af5df64500510e0d10c398dd6c68b6ca99964ef4626fe95378b29f', NULL, NULL, NULL, 1799052161338, 0, 9, 'sand', x'', NULL),
  (135, x'3afb8ab3e008ba2f63d8ccce260ad213b9f60606167c4d6d2462b75ed81ec309', NULL, NULL, NULL, 1799052161342, 0, 9, 'sand', x'', NULL),
  (136, x'f391f426a75cd864cb0851f6471a029988e72fa5420ef4a3645a513c9edbd2bc', NULL, NULL, NULL, 1799052161350, 0, 9, 'sand', x'', NULL),
  (137, x'5349cc4c5bc6d99741a7b0a823006910404d1db63c0463fbcaaa6ac03e48f592', NULL, NULL, NULL, 1799052161350, 0, 9, 'water', x'', NULL);
INSERT INTO training_images VALUES
  (1, 1, 'run-00019.png', x'c9cc3c18d74afd396261a274095c2bf0909d5681c22d7c94d28a7ba86872387b', NULL, NULL),
  (2, 1, 'run-00108.png', x'b91c30a20f45c34cbf53881c314d0b2be7c800f0bfa48cc321c81f50af3f4154', NULL, NULL),
  (3, 1, 'run-00003.png', x'dbee9935d697b013764bd03f216ac425d91c5ae358ba7b09b223956e5f8f4cde', NULL, NULL),
  (4, 1, 'run-00028.png', x'3320b29bf8730c91c6380e60cd0dd61ab8e3ab9310b02a504c69de2daceea690', NULL, NULL),
  (5, 1, 'run-00015.png', x'c0482e980bc2f16eec9c2936809c7ad8a536a8da0cb078344c9dd430a89d68cf', NULL, NULL),
  (6, 1, 'run-00045.png', x'feb425253241daa784136f7b4ea89f7ba8d2b94b80d41ccc7bee6e32e3feee5f', NULL, NULL),
  (7, 1, 'run-00056.png', x'becfdc3e1828f04925820beaa2a7d7e81c3c0cc3e99e9a18e0c913cb97089d13', NULL, NULL),
  (8, 1, 'run-00076.png', x'c1da8dd54a983419464f7ebd8039db601f3a6c5806695e0bfabbbcd4421c72ec', NULL, NULL),
  (9, 1, 'run-00063.png', x'616ffd038965fa2b66f72df5c023449b0d63c793e9b1d107e1c6c92956fb608e', NULL, NULL),
  (10, 1, 'run-00004.png', x'3a3b9534a845cda4af9829c518cb53ef9d69ea8a2e678a1884b31d2d7242a08d', NULL, NULL),
  (11, 1, 'run-00047.png', x'cd9d2431c57d9e4d0217002fe159e24c573c1f1f0cd87374977703e4e1ed43f9', NULL, NULL),
  (12, 1, 'run-00027.png', x'965cfab77bdaff4a63ae47aa53aca92d0c24aff7b577cdaa1e168387ec2e2799', NULL, NULL),
  (13, 1, 'run-00084.png', x'b64be21a1d425190ffaba9ede04b5b2c466e94fed7225b9ec19f0e894e148389', NULL, NULL),
  (14, 1, 'run-00007.png', x'f43292ae58a8354e99d9ffc2f6aba6d984b8a5c71a80f89ee82278d4b14a1877', NULL, NULL),
  (15, 1, 'run-00119.png', x'c85167abd1639177fa65f2394b6ac35bed40ec91e08839d1720a2a4c1b553380', NULL, NULL),
  (16, 1, 'run-00095.png', x'33236431efeae64d965e4291ddb723434b819b0a86e6ff9ae7c202bd243c8f1e', NULL, NULL),
  (17, 1, 'run-00040.png', x'a10a6eef35e08f9efb4ba4b0a21e88e036225b6bb7fb1ed43ed6cf9892926968', NULL, NULL),
  (18, 1, 'run-00018.png', x'c0ed4253b98e794bf82ee167312577184e3699f152a5d82db929ebfa1813ad72', NULL, NULL),
  (19, 1, 'run-00062.png', x'adb7370f27674f5e9c5d6d476c4d000723984510fa4d61b8354044fb436d9bf0', NULL, NULL),
  (20, 1, 'run-00037.png', x'bb2ded41ec00ec3059ca6557c7b0e83d9d3151852cda733e444ff1668beb74e6', NULL, NULL),
  (21, 1, 'run-00059.png', x'3d0c93675de947c9ddcd9dda1d713c11563155901d90415f2b618e986a80fb28', NULL, NULL),
  (22, 2, 'run-00044.png', x'2f4cc7ce54ad172271d23629800fe2543106e7de40206b35427fa93c8db37c1b', NULL, 1),
  (23, 2, 'run-00105.png', x'87c293dbbbdaa118aeca4de5a0a15145b53aa07ad98c1dbde21df3240990d8bd', NULL, 1),
  (24, 2, 'run-00049.png', x'3312b956d0ce5374c4deca6ac89de5e2c7ee31201291d914b9f897357f010cb3', NULL, 1),
  (25, 2, 'run-00014.png', x'5fe881c631856a7199c600f3855e30e806cfa969edf6118c0888851458645e76', NULL, 1),
  (26, 2, 'run-00102.png', x'862400f1ae0989a57749d1f79b14c9b7ac4fa9112962c40ef39200c7bfdd4143', NULL, 1),
  (27, 2, 'run-00111.png', x'e4c5cbd22146ec9f4e1ed95eeeadaf0e49cf9c434d60510e9cd8ce4fe816a568', NULL, 1),
  (28, 2, 'run-00057.png', x'5698aaf52f74b08e8f5ea87c871495f2a83065a256dce12dddd44b4c8dc27e53', NULL, 1),
  (29, 2, 'run-00026.png', x'dafcee39f10d6312baf2427276d16d7af79ab41bf1a23afaefe98322247f3105', NULL, 1),
  (30, 2, 'run-00100.png', x'8a9b3d46694e1714e7902845a2ef58998f11799f464cc56055e4ef9ae41b7ef3', NULL, 1),
  (31, 2, 'run-00070.png', x'd634a5a2ee09725de58b1d26ade145a3c135071a6d1db9e4a941868b85b05993', NULL, 1),
  (32, 2, 'run-00109.png', x'b87014577653276c576f9fea530f3d79bc5b0d9acec399832591cb43bcc80445', NULL, 1),
  (33, 2, 'run-00042.png', x'365b2c368f84e46fefa1e3c479691b5b66a7ee43edc6f00b7ba7927558fef2aa', NULL, 1),
  (34, 2, 'run-00038.png', x'678db0cba7d0628311213513fdba67613aec87648c75a617cfa1abf930bdf268', NULL, 1),
  (35, 2, 'run-00099.png', x'c35067f2460061221f9271d626853bb0d179bf3be856d7ce2d0fe17b9655c94c', NULL, 1),
  (36, 2, 'run-00089.png', x'd26585faa7406cbcf974a1d5dd24cc53e5a7e24ad93c16028e317a4b70e1f7ec', NULL, 1),
  (37, 2, 'run-00087.png', x'd237aabadb75036f9de69d998e0e9cadf13c4266ad93b050efeaf2eb729195b3', NULL, 1),
  (38, 2, 'run-00090.png', x'5659184f3c80889bb42767db4eefae57d2723ba4877412be015ca7aae678bbb7', NULL, 1),
  (39, 2, 'run-00082.png', x'7f031031891d3e2403e6348514a4ca0370281f91da534ebe0a483fdb0066dcae', NULL, 1),
  (40, 2, 'run-00055.png', x'a6c028a4653f7ef7a4d6493816ed535a76ae0ac7844173205cbda6c870396b9a', NULL, 1),
  (41, 2, 'run-00009.png', x'0142ba2721d27affa264d3e21ce645f13382ff5cf987a2ce5165dfea166fd87b', NULL, 1),
  (42, 2, 'run-00106.png', x'778f8f6e8d8d9dce49fe71198b82e08e6409c00ac16910ca75fd01c1890070c3', NULL, 1);
PRAGMA user_version = 24;
