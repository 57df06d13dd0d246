// The dashboard: polls the coordinator once per second and shows one of four views.

import { at, h, show } from "./dom.js"
import { KeyRequired, ask, command, hasKey, isLocal, isOperator, setKey } from "./server.js"
import { clock, isOver, phaseTitle } from "./words.js"
import * as run from "./run.js"
import * as examples from "./examples.js"
import * as workers from "./workers.js"
import * as past from "./history.js"

const screens = {
  "/": { name: "Run", section: at("run-screen"), ...run },
  "/examples": { name: "Examples", section: at("examples-screen"), ...examples },
  "/workers": { name: "Workers", section: at("workers-screen"), ...workers },
  "/history": { name: "History", section: at("history-screen"), ...past },
}
const HISTORY_SECONDS = 10

/** The latest responses. `since`: when the coordinator stopped responding, in milliseconds. */
const seen = { status: {}, history: {}, report: {}, since: null, wantsKey: false }
let screen = screens["/"]
let historyAt = -Infinity
let timer = null
let isAsking = false

async function look() {
  clearTimeout(timer)
  if (document.hidden || isAsking) return
  isAsking = true
  const isFirst = !seen.status.run
  let pause = 1000
  try {
    const isDue = performance.now() - historyAt > HISTORY_SECONDS * 1000
    const [status, history, report] = await Promise.all([ask("/status.json"),
      isDue ? ask("/history.json") : seen.history, isDue ? ask("/report.json") : seen.report])
    if (isDue) historyAt = performance.now()
    Object.assign(seen, { status, history, report, since: null, wantsKey: false })
  } catch (error) {
    seen.wantsKey = error instanceof KeyRequired
    if (!seen.wantsKey) seen.since ??= Date.now()
    pause = 3000
  } finally {
    isAsking = false
  }
  draw()
  if (isFirst) at(location.hash.slice(1))?.scrollIntoView()
  if (!seen.wantsKey) timer = setTimeout(look, pause)
}

function draw() {
  const { status } = seen
  showKeyForm(seen.wantsKey)
  document.title = `${screen.name} – ${status.run ?? "comd"}`
  show(at("run-name"), h("strong", status.run ?? "comd"), " ", phaseTitle(status.phase))
  show(at("brief"), run.brief(status))
  const pause = at("pause")
  pause.hidden = !isOperator() || !status.run || isOver(status)
  show(pause, status.paused ? "Resume the run" : "Pause the run")
  show(at("notices"), notices(status))
  show(at("footer"), isOperator() ? null : h("p.small",
    "Read-only view. ", h("code", "comd dashboard"),
    " prints a URL with the operator key, which lets you pause the run and remove workers."))
  if (status.run) screen.draw?.(seen)
}

function notices(status) {
  return [
    seen.since && h(isOver(status) ? "p.notice" : "p.notice.bad", h("strong", isOver(status)
      ? "The run has ended and its coordinator has exited. " : "The coordinator is unreachable. "),
      `Last updated at ${clock(seen.since / 1000)}; retrying.`),
    seen.wantsKey && hasKey() && h("p.notice.bad", "Invalid operator key."),
    !status.run && !seen.since && !seen.wantsKey && h("p.notice", "The run is starting."),
    !isLocal && location.protocol !== "https:" && h("p.notice.bad",
      h("strong", "This connection is not encrypted. "),
      "Others on the network can read this dashboard and your key."),
  ]
}

function showKeyForm(isWanted) {
  if (at("key-form").hidden !== isWanted) return
  at("key-form").hidden = !isWanted
  at("main").hidden = isWanted
  if (isWanted) at("key").focus()
}

/** The page's path on comd's server, without the prefix that a proxy may put before it. */
const route = () => location.pathname.slice(location.pathname.lastIndexOf("/"))

/** Shows the view for the current URL. */
function open(isFirst) {
  screen = screens[route()] ?? screens["/"]
  for (const each of Object.values(screens)) each.section.hidden = each !== screen
  for (const link of document.querySelectorAll("header nav a")) {
    const isHere = link.pathname === location.pathname
    isHere ? link.setAttribute("aria-current", "page") : link.removeAttribute("aria-current")
  }
  screen.open?.(new URLSearchParams(location.search), seen)
  draw()
  if (!isFirst) at(location.hash.slice(1) || "main")?.focus()
}

addEventListener("click", event => {
  const link = event.target.closest?.("a[href^='./']")
  if (!link || event.button || event.ctrlKey || event.metaKey || event.shiftKey) return
  event.preventDefault()
  history.pushState(null, "", link.href)
  open()
  if (!location.hash) scrollTo(0, 0)
  else at(location.hash.slice(1))?.scrollIntoView()
})
addEventListener("popstate", () => open())
document.addEventListener("visibilitychange", look)
at("pause").addEventListener("click", async () => {
  const problem = await command(seen.status.paused ? "resume" : "pause")
  if (problem) alert(problem)
  look()
})
at("key-form").addEventListener("submit", event => {
  event.preventDefault()
  setKey(at("key").value)
  look()
  open(true)
})

open(true)
look()
