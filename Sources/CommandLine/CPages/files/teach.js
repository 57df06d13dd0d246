// The page of `--teacher human`: one image at a time, labeled on the keyboard. It never shows what
// the student thinks, so that every answer can certify the student.

import { at, h, show } from "./dom.js"
import { KeyRequired, ask, fetchImage, request } from "./server.js"

/** The time in which the last answer of a round can be undone, in milliseconds. */
const SUBMIT_DELAY = 1500
const DIGITS = "1234567890"
const LISTED_CLASSES_MAX = 30

/** The server's state, which is `HumanTeacher.Page`, and the run's status while nothing is asked. */
let page, status
/** Why the server could not be asked, and why it has refused the last answer. */
let outage, refusal
/** For the image that is shown: the classes of the fields so far, and the search for the next. */
let chosen = []
let typed = ""
let highlighted = 0

let isSending = false
let submitTimer = null
/** The number of the latest request: the reply to an earlier one is out of date. */
let latest = 0
/** The decoded images of the next questions, by their id; null while one is loading. */
const images = new Map()

const currentId = () => page?.questions[0]
const currentField = () => page.fields[chosen.length]
const canAnswer = () => !isSending && images.get(currentId())
const isRoundComplete = () => !currentId() && page.undoable > 0

// The server

async function send(route, body) {
  const number = ++latest
  if (body) {
    isSending = true
    refusal = null
    cancelSubmit()
  }
  try {
    const answer = await request(`/review/${route}`,
      body && { method: "POST", body: JSON.stringify(body) })
    const reply = await answer.json()
    if (number !== latest) return
    outage = null
    if (answer.ok) receive(reply)
    else refusal = reply.error
  } catch (error) {
    if (error instanceof KeyRequired) {
      refusal = "The operator key is missing: open the whole URL that comd has printed."
    } else {
      outage = "comd has ended or is unreachable: see its terminal. Your answers are saved, "
        + "and rerunning the command continues with the next image."
    }
  } finally {
    if (body) isSending = false
  }
  render()
}

function receive(state) {
  if (state.questions[0] !== currentId()) {
    chosen = []
    typed = ""
  }
  page = state
  for (const id of images.keys()) if (!page.questions.includes(id)) images.delete(id)
  for (const id of page.questions) if (!images.has(id)) preload(id)
  if (isRoundComplete()) submitTimer ??= setTimeout(submit, SUBMIT_DELAY)
  else cancelSubmit()
}

async function preload(id) {
  images.set(id, null)
  const image = await fetchImage(`/review/image/${id}`, "The image to label")
  // After a failure, the next poll tries again.
  if (image instanceof Image) images.set(id, image)
  else images.delete(id)
  render()
}

const submit = () => send("submit", {})

function cancelSubmit() {
  clearTimeout(submitTimer)
  submitTimer = null
}

async function poll() {
  if (!isSending) await send("state")
  if (page?.isFinished) return
  const isWaiting = page && !currentId()
  // A busy coordinator may be slow to report its status, which must not delay the next image.
  if (isWaiting) ask("/status.json").then(fetched => { status = fetched }, () => { status = null })
  else status = null
  setTimeout(poll, isWaiting ? 250 : 1000)
}

// Choosing a class

/** The key of each class, if there are at most ten and digits are not needed to type them. */
function shortcuts(names) {
  if (names.every(name => /^[a-z0-9]$/.test(name))) return names
  const usesDigits = names.some(name => /^[^a-z]*[0-9]/i.test(name))
  return names.length > DIGITS.length || usesDigits ? [] : [...DIGITS.slice(0, names.length)]
}

/** The indices of the classes that contain the typed text, the best match first. */
function matches() {
  const names = currentField().classes
  const text = typed.trim().toLowerCase()
  const tests = [
    name => name === typed.trim(),
    name => name.toLowerCase() === text,
    name => name.toLowerCase().startsWith(text),
    name => name.toLowerCase().split(/[\s_-]/).some(word => word.startsWith(text)),
    name => name.toLowerCase().includes(text),
  ]
  const ranks = names.map(name => tests.findIndex(test => test(name)))
  return [...names.keys()].filter(index => ranks[index] >= 0).sort((a, b) => ranks[a] - ranks[b])
}

function search(text) {
  typed = text
  highlighted = 0
  render()
  at("label")?.focus()
}

function ignoreKey() {
  refusal = "A key was ignored, because the next image was not shown yet."
  search("")
}

function choose(index) {
  if (index === undefined) return
  if (!canAnswer()) return ignoreKey()
  const classes = [...chosen, index]
  const isComplete = classes.length === page.fields.length
  chosen = isComplete ? [] : classes
  if (isComplete) send("decide", { id: currentId(), classes })
  search("")
}

function cannotTell() {
  if (!canAnswer()) return ignoreKey()
  send("decide", { id: currentId(), cannotTell: true })
  search("")
}

function undo() {
  if (chosen.length > 0) chosen.pop()
  else if (!isSending) send("undo", {})
  search("")
}

function moveHighlight(step) {
  const last = Math.min(matches().length, LISTED_CLASSES_MAX) - 1
  highlighted = Math.max(0, Math.min(last, highlighted + step))
  render()
}

/** What a key does; undefined if it is left to the browser. */
function actionOf({ key, ctrlKey, metaKey, altKey, target }) {
  if (ctrlKey || metaKey) return key === "z" ? undo : undefined
  if (altKey) return undefined
  if (key === "ArrowLeft" && !typed) return undo
  if (key === "Enter" && isRoundComplete() && target.localName !== "button") return submit
  if (!currentId()) return undefined
  if (key === "Escape") return () => search("")
  if (key === "ArrowDown") return () => moveHighlight(1)
  if (key === "ArrowUp") return () => moveHighlight(-1)
  if (typed) return undefined
  if (key === "?") return cannotTell
  const index = shortcuts(currentField().classes).indexOf(key)
  return index < 0 ? undefined : () => choose(index)
}

addEventListener("keydown", event => {
  const action = page && !event.isComposing && actionOf(event)
  if (action) {
    event.preventDefault()
    if (!event.repeat) action()
  } else if (/^\S$/.test(event.key) && !event.ctrlKey && !event.metaKey) {
    at("label")?.focus()
  }
})

// Rendering

const button = (key, text, onclick, more = {}) =>
  h("button", { type: "button", onclick, ...more }, key && h("kbd", key), text)

function classPicker() {
  const field = currentField()
  const keys = typed ? [] : shortcuts(field.classes)
  const found = matches()
  const isSearching = typed.trim() !== ""
  const onsubmit = event => {
    event.preventDefault()
    if (isSearching) choose(found[highlighted])
  }
  const buttons = found.slice(0, LISTED_CLASSES_MAX).map((index, place) =>
    button(keys[index], field.classes[index], () => choose(index),
      { "aria-current": isSearching && place === highlighted && "true" }))
  const fieldTitle = `${field.name} (field ${chosen.length + 1} of ${page.fields.length}). `
  return h("form", { onsubmit },
    h("label", page.fields.length > 1 && h("strong", fieldTitle),
      "Type a few letters of the class, and press Enter.",
      h("input", {
        id: "label", autocomplete: "off", oninput: event => search(event.target.value),
        fill: input => { if (input.value !== typed) input.value = typed },
      })),
    h("div.buttons", { id: "classes" }, buttons,
      found.length === 0 && h("span.quiet", "No class matches."),
      found.length > buttons.length && h("span.quiet", `and ${found.length - buttons.length} more`)))
}

function question(id) {
  const fill = element => element.replaceChildren(images.get(id) ?? "Loading…")
  return [
    h("div.image", { key: id, fill }),
    classPicker(),
    h("div.buttons", button("?", "Can't tell", cannotTell), button("←", "Undo", undo)),
  ]
}

function waiting() {
  const { done = 0, waiting = 0, leased = 0 } = status?.jobs ?? {}
  const total = done + waiting + leased
  const minutes = Math.ceil((status?.eta_seconds ?? 0) / 60)
  const timeLeft = minutes > 1 ? `, about ${minutes} minutes left` : ""
  return [
    h("p", "The student is working. If it needs more answers, the next image appears here."),
    done < total && h("label", `${done} of ${total} images${timeLeft}`,
      h("progress", { value: done, max: total })),
  ]
}

function content() {
  if (page.isFinished) return h("h2", { id: "result" }, "Finished. The result is in the terminal.")
  if (currentId()) return question(currentId())
  if (!isRoundComplete()) return waiting()
  return [
    h("p", { id: "complete" }, "This round is complete. The student gets your answers in a moment."),
    h("div.buttons", button("Enter", "Continue now", submit), button("←", "Undo", undo)),
  ]
}

function render() {
  const problem = outage ?? refusal
  const last = page?.lastAnswer == null ? "" : `. Last answer: ${page.lastAnswer || "can't tell"}`
  document.title = currentId() ? "Your turn – comd" : "comd"
  show(at("review"),
    h("h1", page?.prompt ?? "comd"),
    h("p.quiet", { id: "count" }, page && `${page.answered} answered and saved${last}`),
    h("div", { role: "alert" }, problem && h("p.notice.bad", problem)),
    page && content())
}

poll()
