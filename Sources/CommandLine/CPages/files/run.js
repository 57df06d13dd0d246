// The run overview: ETA, progress, what the run is waiting for, and highlights.

import { at, facts, h, show, table } from "./dom.js"
import { ask, loadImage } from "./server.js"
import {
  clock, count, decimal, duration, isOver, moment, number, percent, phaseDescription, phaseTitle,
} from "./words.js"
import { changes, describeChange, showAccuracy } from "./learning.js"
import { slowest, whySlow } from "./workers.js"
import { disagreement, exampleAddress } from "./examples.js"

/** A short status for the header of every view. */
export function brief(status) {
  if (isOver(status)) return null
  if (status.paused) return "paused"
  return status.run_eta_seconds == null ? null : `ETA ${moment(endOf(status))}`
}

/** The ETA, rounded to five minutes if it is hours away, to avoid flicker. */
function endOf({ run_eta_seconds: left }) {
  const step = left > 7200 ? 300 : 60
  return Math.round((Date.now() / 1000 + left) / step) * step
}

export function open() { showAccuracy.shown = null }

export function draw(seen) {
  const { status, history } = seen
  show(at("ends"), ending(status, history), troubles(status))
  show(at("glance"), glance(seen))
  showAccuracy(seen)
  show(at("jobs"), jobs(status))
  show(at("recent"), recent(status))
  lookForDisagreement(seen)
}

function ending(status, history) {
  if (isOver(status)) {
    const [first, last] = [history.phases?.[0], history.phases?.at(-1)]
    const end = last?.name === "finished" && last.at
    return [
      h("h1", status.phase === "stopped" ? "Stopped"
        : end ? `Finished ${moment(end)}` : "Finished"),
      end && h("p", `Total time: ${duration(end - first.at)}.`),
      h("p", status.waiting_for.replaceAll("`", "")),
    ]
  }
  const left = status.run_eta_seconds
  const headline = status.paused ? "Paused"
    : left == null ? "Running (no ETA yet)" : `ETA ${moment(endOf(status))}`
  const iteration = status.phase.match(/ (\d+)$/)?.[1]
  const [done, all, what] = progress(status)
  return [
    h("h1", headline),
    status.run_progress != null && h("p.bar",
      h("progress", { value: status.run_progress, "aria-label": "whole run" }),
      h("span", [`${percent(status.run_progress)} of the run`,
        !status.paused && left != null && `${duration(left)} left`].filter(Boolean).join(", "))),
    h("h2", phaseDescription(status.phase), iteration > 0 && h("span.quiet",
      ` iteration ${iteration} of ${status.iterations}`)),
    all > 0 && h("p.bar",
      h("progress.thin", { value: done / all, "aria-label": "this phase" }),
      h("span", [`${number(done)} of ${count(all, what)}`,
        status.eta_seconds != null && `${duration(status.eta_seconds)} left`,
        what === "job" && status.jobs_per_second != null && rate(status.jobs_per_second),
      ].filter(Boolean).join(", "))),
    h("p", h("span.quiet", "Status: "), status.waiting_for.replaceAll("`", "")),
  ]
}

const rate = perSecond => perSecond < 1 ? `${decimal(perSecond * 60, 1)} jobs/min`
  : `${decimal(perSecond, 1)} jobs/s`

function progress({ training, stage, jobs }) {
  if (training) return [training.steps, training.steps_total, "step"]
  if (stage) return [stage.done, stage.total, stage.unit.replace(/s$/, "")]
  return [jobs.done, jobs.done + jobs.waiting + jobs.leased, "job"]
}

const troubles = status => status.troubles?.length > 0 && h("div.notice.bad",
  h("strong", "Failures being retried"),
  h("ul", status.troubles.map(each => h("li", each))))

/** Four summary cards, each with a link to the details. */
function glance({ status, report }) {
  return h("div.answers", [
    slowWorkerCard(status),
    regressionCard(report),
    positionBiasCard(),
    instructionsCard(status),
  ].map(([title, text, detail, address, link]) => h("section",
    h("h2", title), h("p.main", text), detail && h("p", detail),
    address && h("p", h("a", { href: address }, link)))))
}

function slowWorkerCard(status) {
  const title = "Slowest worker"
  const worker = slowest(status.workers)
  if (!status.workers.length) {
    return [title, isOver(status) ? "All workers have left" : "No workers connected"]
  }
  if (!worker) return [title, "No slow workers", `${count(status.workers.length, "worker")} active`,
    "./workers", "all workers"]
  return [title, `${worker.name}: ${percent(worker.speed)} of median speed`,
    whySlow(worker, status.workers), `./workers?worker=${encodeURIComponent(worker.name)}`,
    `more about ${worker.name}`]
}

function regressionCard(report) {
  const title = "Largest regression"
  const kinds = changes(report)
  if (!kinds.length) {
    return [title, "No data yet", "Available after the student's second evaluation."]
  }
  const worse = kinds.filter(kind => kind.worst < 0)
  return [title, worse[0]?.name ?? "None", worse[0] && describeChange(worse[0]), "./#accuracy",
    "all categories"]
}

/** The example whose scores depend most on the answer order; fetched once per phase. */
const disputed = { phase: null, example: null, iteration: null }

async function lookForDisagreement(seen) {
  const { status } = seen
  if (disputed.phase === status.phase) return
  disputed.phase = status.phase
  try {
    const found = await ask("/examples.json?order=disagreement")
    disputed.example = found.examples?.[0]
    disputed.iteration = found.iteration
    show(at("glance"), glance(seen))
  } catch {
    disputed.phase = null
  }
}

function positionBiasCard() {
  const title = "Largest position bias of the judge"
  const { example, iteration } = disputed
  if (!example) return [title, "Nothing has been judged yet"]
  const digest = example.pictures?.[0]
  return [title, [
    digest && h("span.thumb.image",
      { key: digest, made: element => loadImage(element, digest, "") }),
    h("a.clipped", { href: exampleAddress(example.id, iteration), dir: "auto" }, example.question),
  ],
    disagreement(example).words, `./examples?iteration=${iteration}&order=disagreement`,
    "all instructions, by position bias"]
}

function instructionsCard(status) {
  return ["Instructions", `${number(status.tuning_pool)} new in this iteration`,
    `${number(status.cache_pool)} in total. `
      + `Judged: ${number(status.judged)}, of which ${number(status.difficult)} difficult.`,
    "./examples?difficult=1", "difficult instructions"]
}

function jobs(status) {
  const { jobs, servers } = status
  return [
    h("h2", isOver(status) ? "Jobs" : "Jobs in this phase"),
    facts([
      ["done", number(jobs.done)],
      ["leased", number(jobs.leased)],
      ["queued", number(jobs.waiting)],
      ["reassigned (worker lost or stalled)", number(jobs.reassigned)],
      ["speculatively duplicated (worker too slow)", number(jobs.speculated)],
      ["quarantined after repeated failures", number(jobs.quarantined)],
    ]),
    servers?.length > 0 && [
      h("h3", "Endpoint usage, whole run"),
      table("endpoint usage", ["role", "requests", "input tokens", "output tokens", "cost"],
        servers.map(server => [server.role, number(server.requests), number(server.prompt_tokens),
          number(server.reply_tokens), server.cost == null ? "–" : decimal(server.cost, 2)])),
    ],
  ]
}

const recent = status => status.recent?.length
  ? h("ol.events", status.recent.slice(-12).reverse().map(event =>
    h("li", h("time", clock(event.at)), h("span", phaseTitle(event.what)))))
  : h("p.quiet", "no events yet")
