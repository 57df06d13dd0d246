// The examples view: judged instructions with images, answers and scores. Filters are in the URL.

import { at, h, show } from "./dom.js"
import { ask, loadImage } from "./server.js"
import { decimal, number } from "./words.js"

const PAGE = 20
const form = at("choice")
let asked = null

export const exampleAddress = (id, iteration) =>
  `./examples?${new URLSearchParams({ ...(iteration && { iteration }), id })}`

/**
 * The judge's position bias: how much the scores differ between the two answer orders.
 *
 * Each order gives the teacher a margin over the student. The orders contradict each other if their
 * winners differ.
 */
export function disagreement({ teacher_first: first, student_first: second }) {
  const leads = [first[0] - first[1], second[0] - second[1]]
  const [one, other] = leads.map(winner)
  const words = one === other ? `Both orders: ${one}.`
    : leads[0] * leads[1] > 0 ? `Both orders: ${one} and ${points(Math.abs(leads[1]))}.`
      : `Teacher's answer first: ${pairWords(first)}. Student's answer first: `
        + `${pairWords(second)}.`
  return { isContrary: leads[0] * leads[1] < 0, words }
}

const pairWords = pair => `teacher ${points(pair[0])}, student ${points(pair[1])}`
const winner = lead => lead === 0 ? "a tie"
  : `${lead > 0 ? "teacher" : "student"} better by ${points(Math.abs(lead))}`
const points = value => Math.round(value * 10) / 10

export async function open(query) {
  for (const field of form.elements) {
    const value = query.get(field.name)
    if (field.type === "checkbox") field.checked = value != null
    else if (field.options) choose(field, value)
    else field.value = value ?? ""
  }
  const address = asked = query.toString()
  show(at("examples-count"), "…")
  let found
  try {
    found = await find(query)
  } catch {
    if (asked === address) show(at("examples-count"), "Could not load the examples.")
    return
  }
  if (asked !== address) return
  if (found.examples) fillChoices(found)
  showExamples(found, query)
}

/** If the query has an ID but no iteration, also searches earlier iterations. */
async function find(query) {
  const found = await ask(`/examples.json?${query}`)
  if (!query.has("id") || query.has("iteration")) return found
  for (let iteration = found.newest - 1; iteration > 0 && !found.examples.length; iteration--) {
    const earlier = await ask(`/examples.json?${query}&iteration=${iteration}`)
    if (earlier.examples?.length) return earlier
  }
  if (found.examples?.length) return found
  try {
    const subject = encodeURIComponent(`instruction ${query.get("id")}`)
    const { lines } = await ask(`/explain.json?subject=${subject}`)
    return { ...found, waiting: lines }
  } catch { return found /* Explanations require a running coordinator. */ }
}

/** Selects a value, adding an option for it if there is none yet. */
function choose(field, value) {
  if (value && ![...field.options].some(option => option.value === value)) {
    field.append(new Option(value, value))
  }
  field.value = value ?? field.options[0]?.value ?? ""
}

function fillChoices({ iteration, newest, tasks = [] }) {
  const { iteration: iterations, task } = form.elements
  const kind = task.value
  show(iterations, Array.from({ length: newest }, (_, place) =>
    h("option", { value: place + 1 }, place + 1)))
  show(task, h("option", { value: "" }, "all"),
    tasks.map(name => h("option", { value: name }, name)))
  choose(iterations, String(iteration))
  choose(task, kind)
}

function showExamples(found, query) {
  const { examples = [], total = 0, is_more: isMore, iteration, waiting = [] } = found
  const offset = Number(query.get("offset")) || 0
  const single = query.has("id")
  show(at("examples-count"), !iteration
    ? ["Nothing has been judged yet. Examples appear during the first assessing phase.",
      waiting.map(line => h("p", line))]
    : single ? [examples.length ? "" : `Instruction ${query.get("id")} has not been judged yet. `,
      waiting.map(line => h("p", line)),
      h("a", { href: `./examples?iteration=${iteration}` },
        `all instructions of iteration ${iteration}`)]
      : total === 0 ? "No instructions match these filters."
        : `${number(offset + 1)} to ${number(offset + examples.length)} of ${number(total)}`
          + (isMore ? " or more" : ""))
  show(at("examples"), examples.map(example => card(example, iteration, single)))
  const page = (from, text) => {
    const there = new URLSearchParams(query)
    from > 0 ? there.set("offset", from) : there.delete("offset")
    return h("a", { href: `./examples?${there}` }, text)
  }
  show(at("examples-pages"), !single && [
    offset > 0 && page(Math.max(0, offset - PAGE), "← previous page"),
    offset + examples.length < total && page(offset + examples.length, "next page →"),
  ])
}

function card(example, iteration, single) {
  const { id, question, task, pictures = [], written = [], written_ids: ids = [] } = example
  const { isContrary, words } = disagreement(example)
  const address = exampleAddress(id, iteration)
  return h(single ? "article.single" : "article", { key: `${iteration}/${id}` },
    h("div.images", pictures.map(digest => h("a.image", { href: address, tabindex: -1,
      key: digest, made: link => loadImage(link, digest, `image for instruction ${id}`) }))),
    h("div",
      h("h2", { dir: "auto" }, h("a", { href: address }, question)),
      h("p.quiet", `instruction ${id}, ${task}, `, example.is_difficult
        ? h("strong", `difficult (${decimal(example.difficulty, 2)})`)
        : `easy (${decimal(example.difficulty, 2)})`),
      h("div.pair", answer("Teacher", example.teacher), answer("Student", example.student)),
      h("div.scores", scores(example),
        h("p", isContrary && h("strong.worse", "The winner depends on the order. "), words)),
      example.parent && h("p.small", "Generated from: ", example.parent_id == null ? example.parent
        : h("a", { href: exampleAddress(example.parent_id), dir: "auto" }, example.parent)),
      written.length > 0 && h("div.small", "Instructions generated from this one:",
        h("ul", written.map((text, place) => h("li", ids[place] == null ? text
          : h("a", { href: exampleAddress(ids[place]), dir: "auto" }, text)))))))
}

const answer = (who, text) => h("div", h("h3", who),
  text == null ? h("p.quiet", "no answer") : h("p.response", { dir: "auto" }, text))

const scores = ({ teacher_first: first, student_first: second }) => h("table",
  h("thead", h("tr",
    ["scores", "teacher", "student"].map(text => h("th", { scope: "col" }, text)))),
  h("tbody", [["teacher first", first], ["student first", second]].map(([name, pair]) =>
    h("tr", h("th", { scope: "row" }, name), pair.map(score =>
      h("td", score === Math.max(...pair) ? h("strong", points(score)) : points(score)))))))

function choice() {
  const query = new URLSearchParams([...new FormData(form)].filter(([, value]) => value))
  history.replaceState(null, "", `./examples?${query}`)
  open(query)
}

let typing = null
form.addEventListener("input", event => {
  clearTimeout(typing)
  typing = setTimeout(choice, event.target.type === "search" ? 300 : 0)
})
form.addEventListener("submit", event => event.preventDefault())
