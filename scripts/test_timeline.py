"""Tests the log analysis of the fault tolerance benchmark, Benchmarks/timeline.py."""

import json
import sys
import unittest

import launcher

sys.path.append(str(launcher.TOP / "Benchmarks"))
import timeline
from timeline import Kill, Step


def log(*events):
    return "".join(json.dumps(event) + "\n" for event in events)


def comd_log(*messages):
    """Writes one message in each second, from time 0."""
    return "".join(
        log({"time": f"1970-01-01T00:00:{second:02}.000Z", "message": message})
        for second, message in enumerate(messages)
    )


class ReadingTests(unittest.TestCase):
    def test_a_comd_worker_contributes_only_with_ranks_in_the_committed_attempt(self):
        coordinator = comd_log(
            "pretraining step 0, attempt 1 was aborted: w1#a1 was lost",
            "durable: pretraining step 0 committed, attempt 2",
        )
        logs = {
            "w1": comd_log("pretraining step 0, attempt 1: rank 0 in 0.5 seconds"),
            "w2": comd_log("ready", "pretraining step 0, attempt 2: rank 0 in 0.25 seconds"),
            "w3": comd_log("pretraining step 0, attempt 2: started"),
        }
        found = timeline.read_comd(coordinator, logs, tokens_per_step=100)
        self.assertEqual(found.steps, [Step(1, 100, {"w2"})])
        self.assertEqual(found.computing, [(-0.5, 0), (0.75, 1)])
        self.assertEqual(found.retried_steps, 1)

    def test_a_torchft_step_counts_once_for_all_workers(self):
        failed = {"event": "failed", "step": 0}
        committed = {"event": "committed", "step": 0, "tokens": 50, "computing": [0, 1]}
        logs = {
            "w1": "other output\n" + log(failed, committed | {"time": 3}),
            "w2": log(failed, committed | {"time": 2}) + '{"event": "comm',
        }
        found = timeline.read_torchft(logs)
        self.assertEqual(found.steps, [Step(2, 50, {"w1", "w2"})])
        self.assertEqual(found.retried_steps, 1)


class MeasuringTests(unittest.TestCase):
    def test_a_kill_costs_the_pause_and_the_skipped_tokens(self):
        steps = [Step(time, 100, {"w1", "w2"}) for time in range(5)]
        steps += [Step(time, 50, {"w1"}) for time in (8, 9)]
        steps += [Step(time, 100, {"w1", "w3"}) for time in range(10, 20)]
        self.assertEqual(
            timeline.kill_costs(steps, [Kill(4.5, "w3")]),
            {"seconds_lost": [3 + 1], "longest_step": [4], "seconds_to_contribute": [5.5]},
        )
        with self.assertRaisesRegex(ValueError, "w4 did not contribute"):
            timeline.kill_costs(steps, [Kill(4.5, "w4")])

    def test_overlapping_passes_count_once(self):
        computing = [(9, 12), (-1, 3), (1, 2), (2, 4), (13, 14)]
        self.assertEqual(timeline.idle_share(computing, 0, 10), 0.5)

    def test_table_cells(self):
        self.assertEqual(timeline.median_and_range([9, 1, 2], ".1f"), "2.0 (1.0 to 9.0)")
        runs = [{"weights": weights} for weights in "aab"]
        self.assertEqual(timeline.count_equal(runs[1:], runs), "1 of 2")
        self.assertEqual(timeline.count_equal(runs, []), "–")
