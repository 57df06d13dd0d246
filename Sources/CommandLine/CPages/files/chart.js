// Line charts drawn with dygraphs, in the dashboard's colors.

/* global Dygraph */

// The library's legend sets style attributes, which the Content Security Policy forbids.
Dygraph.PLUGINS = Dygraph.PLUGINS.filter(plugin => plugin !== Dygraph.Plugins.Legend)

const isDark = matchMedia("(prefers-color-scheme: dark)")
const color = name => getComputedStyle(document.documentElement).getPropertyValue(name).trim()
const drawn = new Set()

const colors = () => ({
  colors: ["--line-1", "--line-2", "--line-3"].map(color),
  axisLineColor: color("--border"), gridLineColor: color("--border"),
})

isDark.addEventListener("change", () => {
  for (const chart of drawn) chart.updateOptions(colors())
})

/**
 * Creates a line chart in an element, or updates the existing one.
 *
 * `rows` are `[x, y…]`, `labels` their names. `marks` (`{ x, text }`) are vertical lines, `range`
 * is the y range, and `isWhole` selects integer x ticks. `options` are passed to dygraphs.
 */
export function lineChart(element, { labels, rows, marks, range, isWhole, options }) {
  const all = {
    ...colors(), labels, strokeWidth: 2, gridLineWidth: 1, axisLabelFontSize: 12, rightGap: 12,
    valueRange: range ?? null, interactionModel: {}, resizable: "passive",
    underlayCallback: (canvas, area, chart) => drawMarks(canvas, area, chart, marks ?? []),
    series: Object.fromEntries(labels.slice(2).map((label, place) =>
      [label, { strokePattern: place ? [2, 3] : [7, 4], strokeWidth: 1.5 }])),
    axes: {
      x: isWhole && { axisLabelWidth: 20,
        ticker: () => rows.map(([x]) => ({ v: x, label: String(x) })) } || {},
      y: { axisLabelWidth: 36 },
    },
    drawPoints: isWhole === true, pointSize: 3, xRangePad: isWhole ? 8 : 0,
    ...options,
  }
  if (element.chart) return element.chart.updateOptions({ ...all, file: rows })
  for (const chart of drawn) if (!chart.maindiv_?.isConnected) forget(chart)
  element.chart = new Dygraph(element, rows, all)
  drawn.add(element.chart)
}

function forget(chart) {
  drawn.delete(chart)
  chart.destroy()
}

function drawMarks(canvas, area, chart, marks) {
  canvas.strokeStyle = color("--border")
  canvas.fillStyle = color("--quiet")
  for (const { x, text } of marks) {
    const left = Math.round(chart.toDomXCoord(x)) + 0.5
    canvas.beginPath()
    canvas.moveTo(left, area.y)
    canvas.lineTo(left, area.y + area.h)
    canvas.stroke()
    write(canvas, text, left + 4, area.y + 12)
  }
}

/** Draws a label on a chart, unless it is wider than `width`. */
export function write(canvas, text, left, base, width = Infinity) {
  canvas.font = "12px system-ui, sans-serif"
  if (canvas.measureText(text).width <= width) canvas.fillText(text, left, base)
}

export { color }
