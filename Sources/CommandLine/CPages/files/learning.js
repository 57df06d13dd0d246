// The student's accuracy by iteration, compared with the teacher's, and the training loss.

import { at, h, show, table } from "./dom.js"
import { lineChart } from "./chart.js"
import { count, decimal, number, percent } from "./words.js"

const iterationName = iteration => iteration === 0 ? "baseline" : `iteration ${iteration}`
const since = iteration => iteration === 0 ? "since baseline" : `since iteration ${iteration}`

/** The iterations of a report. Iteration 0 has the evaluations from before fine-tuning. */
const iterationsOf = ({ first_evaluations: first, iterations = [] }) => [
  ...(first?.length ? [{ index: 0, evaluations: first }] : []), ...iterations]

/** A subject's results on one evaluation set, oldest first, each with its iteration. */
const evaluations = (iterations, subject, set) =>
  iterations.flatMap(({ index, evaluations = [] }) => evaluations
    .filter(each => each.subject === subject && each.set === set && each.items > 0)
    .map(each => ({ iteration: index, ...each })))

const setsOf = iterations =>
  [...new Set(iterations.flatMap(iteration => (iteration.evaluations ?? []).map(each => each.set)))]

/**
 * The change in the student's accuracy per category, largest regression first.
 *
 * `change` is relative to the previous evaluation and `changeInAll` to the first; `worst` is the
 * lower of the two.
 */
export function changes(report) {
  const iterations = iterationsOf(report)
  return setsOf(iterations).flatMap(set => {
    const all = evaluations(iterations, "student", set)
    const teacher = evaluations(iterations, "teacher", set).at(-1)
    const [before, last] = all.slice(-2)
    if (!last) return []
    const names = Object.keys(last.by_category ?? {})
    return (names.length ? names : [set]).map(name => {
      const share = each => each && (names.length ? each.by_category?.[name] : each.accuracy)
      const [first, previous, now] = [all[0], before, last].map(share)
      return { name, set, first, previous, now, teacher: share(teacher),
        items: last.items_by_category?.[name] ?? last.items,
        change: now - (previous ?? now), changeInAll: now - (first ?? now),
        worst: now - Math.max(previous ?? now, first ?? now),
        iterations: [all[0].iteration, before.iteration, last.iteration] }
    })
  }).sort((a, b) => a.worst - b.worst)
}

/**
 * Whether a change is within two standard errors of the difference of two proportions. This is
 * conservative: both evaluations use the same questions, which reduces the variance.
 */
function isWithinNoise(kind, before, change) {
  const mean = (kind.now + before) / 2
  return Math.abs(change) <= 2 * Math.sqrt(2 * mean * (1 - mean) / kind.items)
}

/** Describes a category's largest regression. */
export function describeChange(kind) {
  const before = kind.now - kind.worst
  const iteration = kind.iterations[kind.worst === kind.change ? 1 : 0]
  return `Accuracy ${percent(kind.now)}, down from ${percent(before)} `
    + (iteration > 0 ? `in iteration ${iteration}.` : "before fine-tuning.")
    + (isWithinNoise(kind, before, kind.worst) ? " Not statistically significant." : "")
}

function changeCell(kind, before, change) {
  if (before == null) return h("td", "–")
  const points = Math.round(change * 100)
  if (!points) return h("td.quiet", "no change")
  const isNoise = isWithinNoise(kind, before, change)
  return h(`td.${isNoise ? "quiet" : points < 0 ? "worse" : "better"}`,
    `${points < 0 ? "▼ " : "▲ "}${Math.abs(points)}`, isNoise && " (?)")
}

/** Redraws the parts that depend only on the report and the history, if these have changed. */
export function showAccuracy({ report, history }) {
  if (showAccuracy.shown === history) return
  showAccuracy.shown = history
  const iterations = iterationsOf(report)
  show(at("changes"), changeTable(changes(report)))
  show(at("iteration-table"), iterationTable(iterations))
  show(at("iteration-charts"), charts(history, iterations))
  show(at("competition"), competition(iterations.filter(iteration => iteration.competition)))
}

function changeTable(kinds) {
  if (!kinds.length) {
    return h("p.quiet", "Available after the student's second evaluation.")
  }
  const [first, before, last] = kinds[0].iterations
  const isSecond = first === before
  const clear = kinds.filter(kind => !isWithinNoise(kind, kind.previous, kind.change))
  const worse = clear.filter(kind => kind.change < 0).length
  const better = clear.filter(kind => kind.change > 0).length
  return [
    h("p", `Accuracy ${since(before)} fell in ${count(worse, "category", "categories")} and rose `
      + `in ${number(better)}. Changes are in percentage points; those marked (?) are not `
      + "statistically significant and are not counted."),
    table("accuracy by category", [
      "category", since(before),
      ...(isSecond ? [] : [since(first), iterationName(first)]), iterationName(before),
      iterationName(last), "teacher",
    ], kinds.map(kind => [
      [kind.name, kind.name !== kind.set && h("span.quiet", ` ${kind.set}`)],
      changeCell(kind, kind.previous, kind.change),
      ...(isSecond ? [] : [changeCell(kind, kind.first, kind.changeInAll), share(kind.first)]),
      share(kind.previous), share(kind.now), share(kind.teacher),
    ])),
  ]
}

const share = value => value == null ? "–" : percent(value)

/** One row per iteration, and one for the teacher. */
function iterationTable(iterations) {
  if (!iterations.length) return h("p.quiet", "The first iteration has not started.")
  const sets = setsOf(iterations)
  const some = value => value == null ? "–" : number(value)
  const results = (iterations, subject) =>
    sets.map(set => share(evaluations(iterations, subject, set).at(-1)?.accuracy))
  const lines = iterations.map(iteration => {
    const { index, pools, augmentation, tuning } = iteration
    // A competition has a table of its own.
    const assessment = iteration.competition ? null : iteration.assessment
    return [index || "baseline", some(pools?.tuning), some(pools?.cache),
      some(assessment?.judged), some(assessment?.difficult),
      share(assessment?.judged ? assessment.order_consistent : null), some(augmentation?.accepted),
      tuning?.loss_last == null ? "–" : decimal(tuning.loss_last, 3),
      ...results([iteration], "student")]
  })
  return table("iterations", ["iteration", "new instructions", "total instructions", "judged",
    "difficult", "position consistency", "generated and kept", "loss",
    ...sets.map(set => `accuracy: ${set}`)],
  [...lines, ["teacher", "", "", "", "", "", "", "", ...results(iterations, "teacher")]])
}

const lineNames = ["student", "student without images", "teacher"]

function charts(history, iterations) {
  const sets = setsOf(iterations).slice(0, 3).map(set => [set, resultLines(iterations, set)])
    .filter(([, lines]) => lines.rows.length > 1)
  return [
    ...sets.map(([set, lines]) => figure(`Accuracy (%): ${set}`, lines,
      h("p.legend", lineNames.map((name, place) => h(`span.line-${place + 1}`, name))))),
    history.loss?.length > 1 && figure("Training loss by step", lossLines(history.loss)),
  ]
}

const figure = (title, lines, legend) => h("figure", { key: title }, h("figcaption", title), legend,
  h("div.chart", { role: "img", "aria-label": `${title}; the table above has the numbers`,
    fill: element => lineChart(element, lines) }))

/** Student accuracy by iteration, with and without images, and the teacher as a flat line. */
function resultLines(iterations, set) {
  const percentage = each => each ? 100 * each.accuracy : null
  const blind = evaluations(iterations, "student-blind", set)
  const teacher = percentage(evaluations(iterations, "teacher", set).at(-1))
  return {
    labels: ["iteration", ...lineNames], range: [0, 104], isWhole: true,
    rows: evaluations(iterations, "student", set).map(each => [each.iteration, percentage(each),
      percentage(blind.find(other => other.iteration === each.iteration)), teacher]),
  }
}

/** How a student that chooses its instructions does against the teacher, and what it chooses. */
function competition(iterations) {
  if (!iterations.length) return []
  const outcomes = iterations.map(({ index, competition: each }) => [
    index, ...[each.wins, each.ties, each.losses].map(number), share(each.wins_and_ties?.value),
    number(each.not_compared)])
  const skills = skillCounts(iterations)
  return [
    h("h2", "The competition"),
    h("p", "In each iteration, the student is compared with the teacher on a random share of the "
      + "new instructions, before it is fine-tuned on them. The first iteration's instructions "
      + "are random, and the student chooses most of the later ones."),
    table("the student against the teacher",
      ["iteration", "wins", "ties", "losses", "wins and ties", "not compared"], outcomes),
    h("div.charts",
      iterations.length > 1 && figure("Wins and ties (%)", outcomeLines(iterations),
        h("p.legend", outcomeNames.map((name, place) => h(`span.line-${place + 1}`, name)))),
      h("figure", h("figcaption", "New instructions by skill"), skillBars(skills, iterations))),
  ]
}

const outcomeNames = ["student", "upper 95 % bound", "lower 95 % bound"]

const outcomeLines = iterations => ({
  labels: ["iteration", ...outcomeNames], range: [0, 104], isWhole: true,
  rows: iterations.map(({ index, competition: { wins_and_ties: estimate } }) =>
    [index, ...["value", "upper", "lower"].map(key => estimate ? 100 * estimate[key] : null)]),
})

/** The eight most frequent skills, each with its new instructions in each iteration. */
function skillCounts(iterations) {
  const bySkill = iterations.map(({ competition }) => new Map(Object.entries(competition.skills)))
  const sum = counts => counts.reduce((total, each) => total + each, 0)
  return [...new Set(bySkill.flatMap(skills => [...skills.keys()]))]
    .map(name => ({ name, counts: bySkill.map(skills => skills.get(name) ?? 0) }))
    .sort((a, b) => sum(b.counts) - sum(a.counts)).slice(0, 8)
}

function skillBars(skills, iterations) {
  const max = Math.max(1, ...skills.flatMap(skill => skill.counts))
  return table("new instructions by skill",
    ["skill", ...iterations.map(({ index }) => iterationName(index))],
    skills.map(({ name, counts }) => [name, ...counts.map(value =>
      [number(value), " ", h("progress.count", { value, max, "aria-hidden": "true" })])]))
}

/** The loss of all training runs in sequence, with a marker at the start of each. */
function lossLines(points) {
  let [offset, last, training] = [0, 0, points[0].training]
  const name = () => training === 0 ? "pretraining" : `iteration ${training}`
  const marks = [{ x: 0, text: name() }]
  const rows = points.map(point => {
    if (point.training !== training) {
      offset += last
      training = point.training
      marks.push({ x: offset, text: name() })
    }
    last = point.step
    return [offset + point.step, point.loss]
  })
  return { labels: ["step", "loss"], rows, marks }
}
