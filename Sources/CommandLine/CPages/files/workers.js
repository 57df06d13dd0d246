// The workers view: activity, speed, and controls to drain or revoke a worker.

import { at, facts, h, show, table } from "./dom.js"
import { ask, command, isOperator } from "./server.js"
import { bytes, count, duration, isOver, median, number, percent } from "./words.js"

/** A worker is slow below this fraction of the median speed. */
const SLOW = 0.5
/** Matches a worker's activity if it explains a low speed. */
const SLOW_CAUSES = /wait|cannot|failed|late|did not|heartbeat|silent/
const ROWS = 100
const EXPLAIN_SECONDS = 5
const byName = new Intl.Collator("en", { numeric: true })

const isSlow = worker => worker.speed != null && worker.speed < SLOW

/** The slowest worker, if it is slow. */
export function slowest(workers) {
  const slow = workers.filter(isSlow)
  return slow.length ? slow.reduce((a, b) => a.speed <= b.speed ? a : b) : null
}

/** Likely causes of a worker's low speed, based on its status. */
export function whySlow(worker, workers) {
  const threads = median(workers.map(each => each.threads))
  const reasons = [
    SLOW_CAUSES.test(worker.doing) && worker.doing,
    worker.threads < threads && `It has ${count(worker.threads, "thread")}; the median is `
      + `${threads}.`,
  ].filter(Boolean)
  return reasons.join(" ") || "It has at least the median number of threads. "
    + "Check for other load on its machine, "
    + "and check its network."
}

const form = at("workers-choice").elements
let chosen = null
let shownRows = ROWS
let latest = null
const explained = { name: null, at: 0, lines: [] }

export function open(query) {
  chosen = query.get("worker")
}

export function draw(seen) {
  latest = seen
  const { workers, away = [] } = seen.status
  const found = ordered(workers.filter(worker => worker.name.includes(form.text.value.trim())))
  show(at("workers-summary"), isOver(seen.status) && !workers.length
    ? h("p", "The run has ended and all workers have left.") : summary(workers, away))
  showChosen(seen.status)
  show(at("workers"), workers.length > 0 && workerTable(found.slice(0, shownRows), workers),
    found.length > shownRows && h("button", { type: "button", onclick: showMore },
      `all ${number(found.length)} workers`))
  show(at("away"), away.length > 0 && [h("h2", "Disconnected"),
    table("disconnected workers", ["worker", "reason"],
      away.map(worker => [link(worker.name), h("td.text", worker.doing)]))])
}

function showMore() {
  shownRows = Infinity
  draw(latest)
}

const orders = {
  attention: (a, b) => attention(b) - attention(a),
  name: () => 0,
  jobs: (a, b) => b.accepted - a.accepted,
}
const attention = worker => worker.health === "suspect" ? 3 : isSlow(worker) ? 2 - worker.speed : 0
const ordered = workers => workers.toSorted((a, b) =>
  orders[form.order.value](a, b) || byName.compare(a.name, b.name))

function summary(workers, away) {
  if (!workers.length) {
    return h("p.notice.bad", h("strong", "No workers connected. "),
      "Start a worker with its access file.")
  }
  const slow = slowest(workers)
  const silent = workers.filter(worker => worker.health === "suspect").length
  const slowCount = workers.filter(isSlow).length
  return [
    h("p", [count(workers.length, "worker"), `${number(slowCount)} slow`,
      `${number(silent)} unresponsive`,
      `${number(away.length)} disconnected`].join(", ") + "."),
    slow && slow.name !== chosen && h("p.notice", h("strong", "Slowest: ", link(slow.name),
      `, at ${percent(slow.speed)} of median speed. `), whySlow(slow, workers)),
  ]
}

const link = name => h("a", { href: `./workers?worker=${encodeURIComponent(name)}` }, name)

function workerTable(some, all) {
  const hasDropped = all.some(worker => worker.dropped > 0)
  return table("workers", ["worker", "speed", "activity", "jobs done", "leased", "busy time",
    "threads", "memory", "last seen", ...(hasDropped ? ["invalid messages"] : [])],
  some.map(worker => [
    link(worker.name),
    h(isSlow(worker) ? "td.worse" : "td", worker.speed == null ? "–" : percent(worker.speed),
      isSlow(worker) && " slow"),
    h(worker.health === "alive" ? "td.text" : "td.text.worse", worker.doing),
    number(worker.accepted), number(worker.holding), duration(worker.busy_seconds),
    number(worker.threads), bytes(worker.memory_bytes) ?? "–", duration(worker.silent_seconds),
    ...(hasDropped ? [number(worker.dropped)] : []),
  ]))
}

/** The worker selected in the URL, with the coordinator's explanation of its state. */
function showChosen({ workers, away = [] }) {
  const panel = at("worker")
  panel.hidden = !chosen
  if (!chosen) return
  explain()
  const worker = workers.find(each => each.name === chosen)
  const gone = away.find(each => each.name === chosen)
  show(panel, h("h2", chosen), h("a.close", { href: "./workers" }, "close"),
    explained.name === chosen && explained.lines.map(line => h("p", line)),
    worker && isSlow(worker) && h("p", h("strong.worse",
      `Slow: ${percent(worker.speed)} of median speed. `), whySlow(worker, workers)),
    worker && facts([
      ["jobs done", number(worker.accepted)], ["leased", count(worker.holding, "job")],
      ["busy time", duration(worker.busy_seconds)], ["threads", number(worker.threads)],
      ["memory", bytes(worker.memory_bytes)], ["last seen", duration(worker.silent_seconds)],
    ]),
    !worker && h("p", gone ? gone.doing : "No worker with this name is connected."),
    isOperator() && h("p.buttons",
      worker && worker.health !== "draining" && h("button",
        { type: "button", key: `drain ${chosen}`, onclick: () => tell("drain") },
        "Drain (finish jobs, then leave)"),
      h("button.danger", { type: "button", key: `revoke ${chosen}`, onclick: () => tell("revoke") },
        "Revoke its key")))
}

async function explain() {
  if (explained.name === chosen && Date.now() - explained.at < EXPLAIN_SECONDS * 1000) return
  const name = chosen
  explained.at = Date.now()
  if (explained.name !== name) Object.assign(explained, { name, lines: [] })
  try {
    const { lines } = await ask(`/explain.json?subject=${encodeURIComponent(name)}`)
    if (explained.name === name) explained.lines = lines
  } catch { /* The table has the same information, and a notice reports connection errors. */ }
}

async function tell(order) {
  const name = chosen
  const question = `Revoke the key of ${name}? The worker is disconnected immediately and cannot `
    + "reconnect with this key."
  if (order === "revoke" && !confirm(question)) return
  const problem = await command(order, name)
  if (problem) alert(problem)
}

at("workers-choice").addEventListener("input", () => latest && draw(latest))
at("workers-choice").addEventListener("submit", event => event.preventDefault())
