// Human-readable formatting of numbers, times and phases.

const whole = new Intl.NumberFormat("en", { maximumFractionDigits: 0 })
const timeOfDay = new Intl.DateTimeFormat("en",
  { hour: "2-digit", minute: "2-digit", hourCycle: "h23" })
const dayOfYear = new Intl.DateTimeFormat("en",
  { weekday: "short", day: "numeric", month: "short" })

export const number = value => whole.format(value ?? 0)
export const decimal = (value, digits) => value.toFixed(digits)
export const percent = part => `${Math.round(part * 100)} %`
export const count = (many, one, more = one + "s") => `${number(many)} ${many === 1 ? one : more}`

/** `42 s`, `12 min`, `2 h 35 min`, `3 days 4 h`; null if the value is missing. */
export function duration(seconds) {
  if (seconds == null) return null
  if (seconds < 9.95) return `${Math.max(0, seconds).toFixed(1).replace(".0", "")} s`
  if (seconds < 60) return `${Math.round(seconds)} s`
  const minutes = Math.round(seconds / 60)
  if (minutes < 60) return `${minutes} min`
  const hours = Math.floor(minutes / 60)
  if (hours < 48) return `${hours} h` + (minutes % 60 ? ` ${minutes % 60} min` : "")
  return `${Math.floor(hours / 24)} days` + (hours % 24 ? ` ${hours % 24} h` : "")
}

/** The time of day of a Unix timestamp. */
export const clock = at => timeOfDay.format(at * 1000)

/** `today at 21:14`, `tomorrow at 03:10`, `on Tue, Dec 22 at 03:10`. */
export function moment(at) {
  const midnight = new Date().setHours(0, 0, 0, 0)
  const days = Math.round((new Date(at * 1000).setHours(0, 0, 0, 0) - midnight) / 86_400_000)
  const day = { "-1": "yesterday", 0: "today", 1: "tomorrow" }[days]
    ?? `on ${dayOfYear.format(at * 1000)}`
  return `${day} at ${clock(at)}`
}

export const bytes = many => many == null ? null
  : many < 2 ** 30 ? `${Math.round(many / 2 ** 20)} MiB` : `${Math.round(many / 2 ** 30)} GiB`

/** The median; the upper one for an even count. */
export const median = values => values.toSorted((a, b) => a - b)[values.length >> 1]

/** Whether the run has ended. */
export const isOver = status => ["finished", "stopped"].includes(status.phase)

/** Displays the stored phase name "tuning N" as "fine-tuning N", also inside a message. */
export const phaseTitle = text => text?.replace(/(?<![\w-])tuning(?= \d)/g, "fine-tuning")

/** Phase descriptions, keyed by the first word of the phase name. */
const descriptions = {
  preparing: "Loading models and data",
  bootstrapping: "Generating the first instructions about the images",
  pretraining: "Pretraining the student",
  answering: "Generating the teacher's answers",
  probing: "Computing features of the images, and fitting a classifier's heads",
  replaying: "Generating the untrained student's answers to other instructions",
  tuning: "Fine-tuning the student on the teacher's answers",
  evaluating: "Evaluating the student",
  selecting: "Selecting the candidates on which the student is least sure",
  "judge-check": "Testing the judge on pairs whose better answer is known",
  assessing: "Generating the student's answers and judging them against the teacher's",
  predicting: "Predicting every image of the folder",
  certifying: "Checking the student's answers with the teacher",
  judging: "Judging the validation answers that are too long to be compared directly",
  augmenting: "Generating new instructions that target the student's weaknesses",
}
export const phaseDescription = phase => descriptions[phase.split(" ")[0]] ?? phase
