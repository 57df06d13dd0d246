// The page of `comd review`: one disagreement at a time, decided on the keyboard.

import { at, h, show } from "./dom.js"
import { KeyRequired, loadImage, request } from "./server.js"

let page, problem
/** `/review` has the random sample, `/review/suspects` the answers that are most likely wrong. */
let base = "/review"
let [showsResult, hasSeenResult, isTyping, isSending] = [false, false, false, false]
/** The number of the latest request: the reply to an earlier one is out of date. */
let latest = 0

async function send(route, body) {
  const number = ++latest
  if (body) isSending = true
  try {
    const answer = await request(`${base}/${route}`,
      body && { method: "POST", body: JSON.stringify(body) })
    const reply = await answer.json()
    if (number !== latest) return
    if (answer.ok) [page, problem, isTyping] = [reply, null, false]
    else problem = reply.error
  } catch (error) {
    problem = error instanceof KeyRequired
      ? "The operator key is missing: open the whole URL that `comd review` has printed."
      : "`comd review` does not respond, so the last key press may not be saved."
  } finally {
    if (body) isSending = false
  }
  if (page?.isClear && !hasSeenResult) showsResult = hasSeenResult = true
  render()
}

const isDeciding = () => page?.item && !showsResult
const decide = (right, label) => isDeciding() && send("decide", { id: page.item.id, right, label })

function turnTo(next) {
  [base, showsResult, page.item] = [next, false, null]
  send("state")
}

const actions = {
  1: () => decide([true, false]),
  2: () => decide([false, true]),
  b: () => page.allowsBoth && decide([true, true]),
  t: () => isDeciding() && send("decide", { id: page.item.id, cannotTell: true }),
  n: () => { isTyping = Boolean(isDeciding()); render() },
  u: () => { showsResult = false; send("undo", {}) },
  r: () => { showsResult = true; render() },
  c: () => turnTo("/review"),
  w: () => turnTo("/review/suspects"),
}

const button = (key, ...text) =>
  h("button", { type: "button", onclick: () => isSending || actions[key]() }, h("kbd", key), text)

/** A document is shown field by field, with those marked in which the two answers differ. */
function answerText(text, other) {
  const [own, others] = [text, other].map(answer => {
    try { return page.isDocument ? JSON.parse(answer) : null } catch { return null }
  })
  if (own?.constructor !== Object) return text || "(no answer)"
  return Object.entries(own).map(([name, value]) => {
    const isSame = JSON.stringify(value) === JSON.stringify(others?.[name])
    return h(isSame ? "span.quiet" : "strong", `\n${name}: ${JSON.stringify(value)}`)
  })
}

function correction() {
  const onsubmit = event => {
    event.preventDefault()
    if (!isSending) decide([false, false], at("label").value)
  }
  // A text or a document is usually corrected, not written anew.
  const made = input => { input.value = page.choices ? "" : page.item.answers[0]; input.focus() }
  return h("form", { onsubmit },
    h("label", "The correct answer, or nothing. Enter saves it, Escape cancels.",
      h("input", { id: "label", list: "choices", autocomplete: "off", made })),
    h("datalist", { id: "choices" }, (page.choices ?? []).map(value => h("option", { value }))))
}

function question({ id, answers: [first, second] }) {
  const made = element => loadImage(element, id, "The image to decide about", `${base}/image`)
  return [
    h("div.image", { key: id, made }),
    h("div.pair", button("1", answerText(first, second)), button("2", answerText(second, first))),
    h("div.buttons", page.allowsBoth && button("b", "Both are right"), button("n", "Neither"),
      button("t", "Can't tell"), button("u", "Undo"), button("r", "Result")),
    isTyping && correction(),
  ]
}

const result = () => [
  h("div", { id: "result" }, h("h2", page.result[0]), page.result.slice(1).map(x => h("p", x))),
  h("div.buttons", button("c", "Continue the random sample"),
    button("w", "Answers that are most likely wrong"), button("u", "Undo")),
]

function render() {
  const waits = page && !page.item && page.isBusy && !showsResult
  show(at("review"),
    h("h1", page?.prompt ?? "comd review"),
    h("p.quiet", { id: "count" }, page && `${page.decided} decided and saved, ${page.open} waiting`),
    h("div", { role: "alert" }, problem && h("p.notice.bad", problem)),
    page && (isDeciding() ? question(page.item)
      : waits ? [h("p", "The models are answering more images…"), button("r", "Result")]
      : result()))
}

addEventListener("keydown", event => {
  if (isTyping && event.key === "Escape") { isTyping = false; render() }
  const isPlain = !(event.repeat || event.ctrlKey || event.metaKey || event.altKey)
  if (!page || isTyping || isSending || !isPlain || !Object.hasOwn(actions, event.key)) return
  event.preventDefault()
  actions[event.key]()
})

setInterval(() => { if (!isSending && !page?.item) send("state") }, 1000)
send("state")
