// The history view: a timeline of job throughput, with worker and training events.

import { at, facts, h, show, table } from "./dom.js"
import { color, lineChart, write } from "./chart.js"
import { clock, count, duration, isOver, moment, number, phaseTitle } from "./words.js"

const EVENTS_SHOWN = 40
const MARK_ROW = 16
let shown = null
let showsAll = false
/** Whether the pointer is over the timeline. */
let isHovered = false

export function open() { shown = null }

export function draw({ status, history }) {
  if (shown === history || !history.phases?.length) return
  shown = history
  const phases = phasesOf(history, isOver(status))
  const bars = intervals(history, isOver(status))
  const hasLine = bars.length > 1
  at("timeline").hidden = !hasLine
  show(at("history-summary"), summary(history, bars), hasLine && legend)
  if (hasLine) drawTimeline(history, phases, bars)
  else show(at("timeline-at"), isOver(status) ? "This run did not record job completion times."
    : "The timeline appears after a few minutes.")
  show(at("phases"), phaseTable(phases, hasLine))
  showEvents(history.events ?? [])
}

/** The phases with display names and durations; the current phase extends to now. */
function phasesOf({ phases }, hasEnded) {
  const now = Date.now() / 1000
  return phases.filter(phase => phase.name !== "finished").map(phase => ({
    ...phase, name: phaseTitle(phase.name), isNow: phase.seconds == null && !hasEnded,
    seconds: phase.seconds ?? Math.max(0, now - phase.at) }))
}

/** Jobs per interval, with gaps filled with zero. Omits the current, incomplete interval. */
function intervals({ throughput = [], interval_seconds: step }, hasEnded) {
  if (!throughput.length) return []
  const jobs = new Map(throughput.map(each => [each.at, each.jobs]))
  const [first, last] = [throughput[0].at, throughput.at(-1).at]
  const steps = Math.round((last - first) / step)
  if (steps > 1000) return throughput
  const all = Array.from({ length: steps + 1 }, (_, place) => first + place * step)
    .map(at => ({ at, jobs: jobs.get(at) ?? 0 }))
  return hasEnded || all.length < 3 ? all : all.slice(0, -1)
}

function summary(history, bars) {
  const most = bars.reduce((best, bar) => bar.jobs > best.jobs ? bar : best, { jobs: 0 })
  return facts([
    ["started", moment(history.phases[0].at)],
    bars.length > 0 && ["jobs so far", number(bars.reduce((sum, bar) => sum + bar.jobs, 0))],
    most.jobs > 0 && ["peak throughput",
      `${number(most.jobs * 60 / history.interval_seconds)} jobs/min, ${moment(most.at)}`],
  ])
}

const legend = h("p.legend", h("span.line-1", "jobs/min"), h("span.joined", "worker joined"),
  h("span.lost", "worker lost or left"), h("span.training", "training"))

/** The marker type of an event on the timeline. */
const kindOf = event => event.kind !== "worker" ? "training"
  : /^(joined|came back|is back)/.test(event.what) ? "joined" : "lost"

function drawTimeline(history, phases, bars) {
  const element = at("timeline")
  const step = history.interval_seconds
  const events = (history.events ?? []).map(event => ({ ...event, type: kindOf(event) }))
  const most = Math.max(...bars.map(bar => bar.jobs)) * 60 / step
  const end = bars.at(-1).at + step
  const rows = [...bars, { at: end, jobs: bars.at(-1).jobs }]
    .map(bar => [new Date(bar.at * 1000), bar.jobs * 60 / step])
  element.setAttribute("role", "img")
  element.setAttribute("aria-label", "jobs per minute over time; the events are listed below")
  lineChart(element, {
    labels: ["time", "jobs/min"], rows, range: [0, (most || 1) * 1.35],
    options: {
      stepPlot: true, fillGraph: true, strokeWidth: 1.5,
      interactionModel: mouse, highlightCallback: (_, x) => readOut(x / 1000, bars, step, events),
      unhighlightCallback: () => {
        isHovered = false
        show(at("timeline-at"), hint)
      },
      underlayCallback: (canvas, area, chart) => {
        drawPhases(canvas, area, chart, phases)
        drawEvents(canvas, area, chart, events)
      },
    },
  })
  if (!isHovered) show(at("timeline-at"), hint)
}

const hint = "Hover for details. To zoom, drag over a range or select a phase below. "
  + "Double-click to reset."

/** Dragging zooms. Touch events are left to the browser so that the page still scrolls. */
const mouse = {
  mousedown: Dygraph.defaultInteractionModel.mousedown,
  dblclick: Dygraph.defaultInteractionModel.dblclick,
}

function readOut(time, bars, step, events) {
  isHovered = true
  const bar = bars.findLast(bar => bar.at <= time) ?? bars[0]
  const here = events.filter(event => event.at >= bar.at && event.at < bar.at + step)
  const texts = here.slice(0, 4).map(event => phaseTitle(`${event.subject} ${event.what}`))
  if (here.length > 4) texts.push(`${here.length - 4} more events`)
  show(at("timeline-at"), h("strong", `${clock(bar.at)}–${clock(bar.at + step)}: `),
    [count(bar.jobs, "job"), ...texts].join("; "))
}

function drawPhases(canvas, area, chart, phases) {
  phases.forEach((phase, place) => {
    const [from, to] = [phase.at, phase.at + phase.seconds].map(at =>
      Math.min(area.x + area.w, Math.max(area.x, chart.toDomXCoord(at * 1000))))
    canvas.fillStyle = color(place % 2 ? "--band" : "--ground")
    canvas.fillRect(from, area.y, to - from, area.h)
    canvas.fillStyle = color("--quiet")
    write(canvas, phase.name, from + 4, area.y + 12, to - from - 6)
  })
}

/** Draws rows of markers below the phase names: workers joined, workers lost, training events. */
function drawEvents(canvas, area, chart, events) {
  const types = ["joined", "lost", "training"]
  for (const { at, type } of events) {
    const x = chart.toDomXCoord(at * 1000)
    if (x < area.x || x > area.x + area.w) continue
    const y = area.y + 26 + MARK_ROW * 0.75 * types.indexOf(type)
    canvas.fillStyle = color(`--${type}`)
    canvas.beginPath()
    if (type === "training") canvas.rect(x - 1, y - 4, 2, 8)
    else {
      const tip = type === "joined" ? -4 : 4
      canvas.moveTo(x, y + tip)
      canvas.lineTo(x - 4, y - tip)
      canvas.lineTo(x + 4, y - tip)
    }
    canvas.fill()
  }
}

function phaseTable(phases, hasLine) {
  const longest = Math.max(...phases.map(phase => phase.seconds), 1)
  return table("phases", ["phase", "started", "duration", ""], phases.toReversed().map(phase => [
    hasLine ? h("button.link", { type: "button", onclick: () => zoomTo(phase) }, phase.name)
      : phase.name,
    clock(phase.at), duration(phase.seconds) + (phase.isNow ? " so far" : ""),
    h("td.bars", h("meter", { value: phase.seconds / longest,
      "aria-label": `${phase.name} relative to the longest phase` })),
  ]))
}

function zoomTo(phase) {
  const margin = phase.seconds * 0.05 + 30
  at("timeline").chart?.updateOptions({ dateWindow:
    [phase.at - margin, phase.at + phase.seconds + margin].map(at => at * 1000) })
  at("timeline").scrollIntoView({ block: "nearest" })
}

function showEvents(events) {
  const newest = events.toReversed()
  const some = showsAll ? newest : newest.slice(0, EVENTS_SHOWN)
  const show1 = () => { showsAll = true; showEvents(events) }
  show(at("events"), some.length ? h("ol.events", some.map(event =>
    h("li", h("time", clock(event.at)), h("span", h(`i.${kindOf(event)}`),
      phaseTitle(`${event.subject} ${event.what}`))))) : h("p.quiet", "no events yet"),
  some.length < newest.length && h("button", { type: "button", onclick: show1 },
    `all ${number(newest.length)} events`))
}
