import ComdBasics
import Foundation

/// A line of a chart, with a point for each available value.
package struct ChartLine {
  package var name: String
  package var points: [(x: Double, y: Double)]
  /// Each point's confidence interval, which need not be symmetric; empty if there are none.
  package var intervals: [(lower: Double, upper: Double)] = []

  package init(
    name: String, points: [(x: Double, y: Double)], intervals: [(lower: Double, upper: Double)] = []
  ) {
    self.name = name
    self.points = points
    self.intervals = intervals
  }
}

/// Lines over counts as inline SVG; colors come from the page's classes `s0`, `s1`, ….
///
/// - Parameters:
///   - top: the upper end of the y axis; nil for a round number above all values.
///   - tick: formats a value of the y axis.
package func lineChart(
  _ title: String, _ lines: [ChartLine], top: Double? = nil, tick: @escaping (Double) -> String
) -> String {
  let all = lines.flatMap(\.points)
  guard let left = all.map(\.x).min(), let right = all.map(\.x).max() else { return "" }
  let heights = all.map(\.y) + lines.flatMap(\.intervals).map(\.upper)
  let frame = ChartFrame(upper: top ?? roundedUp(heights.max() ?? 1), tick: tick)
  func x(_ value: Double) -> Double {
    let fraction = right > left ? (value - left) / (right - left) : 0.5
    return frame.left + fraction * frame.plotWidth
  }
  var body = ""
  var lastLabel: Double?
  for value in Set(all.map(\.x)).sorted() {
    // Labels that are closer than this would overlap.
    if let lastLabel, x(value) - lastLabel < 40 { continue }
    lastLabel = x(value)
    body += frame.label(String(format: "%.0f", value), x: x(value))
  }
  return frame.figure(title, body + frame.draw(lines, x: x), legend: lines.map(\.name))
}

/// Fractions against speeds on a logarithmic axis, as inline SVG.
package func speedChart(
  _ title: String, _ lines: [ChartLine], marking point: (x: Double, y: Double)?
)
  -> String
{
  let all = lines.flatMap(\.points)
  guard let left = all.map(\.x).min(), let right = all.map(\.x).max(), left > 0, right < 1e9,
    let lowest = all.map(\.y).min()
  else { return "" }
  let span = [0.04, 0.08, 0.2, 0.4, 0.6].first { 1 - $0 <= lowest } ?? 1
  let frame = ChartFrame(lower: 1 - span, upper: 1, tick: wholePercent)
  // The axis extends beyond the slowest and the fastest point by this factor.
  let padding = 1.2
  func x(_ speed: Double) -> Double {
    let fraction =
      PortableMath.log(padding * speed / left) / PortableMath.log(padding * padding * right / left)
    return frame.left + fraction * frame.plotWidth
  }
  var body = frame.draw(lines, x: x)
  let roundSpeeds = (-2...8).flatMap { power in
    [1, 2, 5].map { $0 * PortableMath.pow(10, integer: power) }
  }
  for speed in roundSpeeds where (left / padding...right * padding).contains(speed) {
    body += frame.label(String(format: "%g", speed), x: x(speed))
  }
  if let point {
    body += String(
      format: "<circle cx=\"%.1f\" cy=\"%.1f\" r=\"8\" fill=\"none\" stroke=\"currentColor\"/>",
      x(point.x), frame.y(point.y))
  }
  return frame.figure(title, body, legend: lines.map(\.name))
}

/// Groups of bars of counts, as inline SVG: one group for each label, one bar for each name.
package func barChart(_ title: String, labels: [String], names: [String], counts: [[Int]]) -> String
{
  guard !labels.isEmpty, !names.isEmpty else { return "" }
  let gridStep = roundedUp(Double(counts.joined().max() ?? 0) / 4).rounded(.up)
  let frame = ChartFrame(upper: 4 * gridStep) { String(format: "%.0f", $0) }
  var body = ""
  let group = frame.plotWidth / Double(labels.count)
  let bar = group * 0.8 / Double(names.count)
  for (place, label) in labels.enumerated() {
    let start = frame.left + Double(place) * group + group * 0.1
    for (index, count) in counts[place].enumerated() {
      let top = frame.y(Double(count))
      body += String(
        format: "<rect class=\"bar s%d\" x=\"%.1f\" y=\"%.1f\" width=\"%.1f\" height=\"%.1f\">",
        index % 8, start + Double(index) * bar, top, max(1, bar - 1), frame.bottom - top)
      body += "<title>\(escaped(names[index])): \(count)</title></rect>"
    }
    body += frame.label(label, x: start + group * 0.4)
  }
  return frame.figure(title, body, legend: names)
}

/// One horizontal bar. Its value and its interval are fractions of the axis, from 0 to 1.
package struct ChartRow {
  var name: String
  var value: Double
  var interval: ClosedRange<Double>?
  /// The value in words, at the end of the row.
  var label: String

  package init(name: String, value: Double, interval: ClosedRange<Double>? = nil, label: String) {
    self.name = name
    self.value = value
    self.interval = interval
    self.label = label
  }
}

/// Horizontal bars as inline SVG.
///
/// - Parameter target: where to draw a dashed line, as a fraction of the axis.
package func rowChart(_ title: String, _ rows: [ChartRow], target: Double? = nil) -> String {
  if rows.isEmpty { return "" }
  let rowHeight = 30.0
  let nameLengthMax = 18
  func x(_ fraction: Double) -> Double { 130 + 280 * min(1, max(0, fraction)) }
  var body = ""
  for (index, row) in rows.enumerated() {
    let middle = rowHeight * (Double(index) + 0.5)
    let name = row.name.count > nameLengthMax ? row.name.prefix(nameLengthMax - 1) + "…" : row.name
    body += text(name, x: x(0) - 8, y: middle + 4, anchor: "end")
    body += String(
      format: "<rect class=\"bar s4\" x=\"%.1f\" y=\"%.1f\" width=\"%.1f\" height=\"18\"/>",
      x(0), middle - 9, x(row.value) - x(0))
    if let interval = row.interval {
      body += String(
        format: "<path stroke=\"currentColor\" d=\"M%.1f %.1fv8m0 -4H%.1fm0 -4v8\"/>",
        x(interval.lowerBound), middle - 4, x(interval.upperBound))
    }
    body += text(row.label, x: x(1) + 8, y: middle + 4, anchor: "start")
  }
  let height = rowHeight * Double(rows.count)
  if let target {
    body += String(
      format: "<path class=\"line s5\" stroke-dasharray=\"4 3\" d=\"M%.1f 0V%.1f\"/>", x(target),
      height)
    body += text("target", x: x(target), y: height + 14, anchor: "middle")
  }
  return """
    <figure><figcaption>\(escaped(title))</figcaption>
    <svg viewBox="0 0 480 \(Int(height) + 20)" role="img">\(body)</svg></figure>
    """
}

/// The position of the plot within a chart of 640 × 300 SVG user units.
private struct ChartFrame {
  let left = 56.0
  let right = 624.0
  let top = 16.0
  let bottom = 264.0
  /// The ends of the y axis, and how its values are written.
  var lower = 0.0
  let upper: Double
  let tick: (Double) -> String
  var plotWidth: Double { right - left }

  func y(_ value: Double) -> Double {
    guard upper > lower else { return bottom }
    let fraction = (value - lower) / (upper - lower)
    return bottom - min(1, max(0, fraction)) * (bottom - top)
  }

  func draw(_ lines: [ChartLine], x: (Double) -> Double) -> String {
    var body = ""
    for (index, line) in lines.enumerated() {
      let places = line.points.map { (x($0.x), y($0.y)) }
      let path = places.map { String(format: "%.1f,%.1f", $0.0, $0.1) }.joined(separator: " ")
      // There are eight colors.
      let dashes = index < 8 ? "" : " stroke-dasharray=\"6 4\""
      body += "<polyline class=\"line s\(index % 8)\"\(dashes) points=\"\(path)\"/>"
      for (place, point) in zip(places, line.points) {
        body += String(
          format: "<circle class=\"dot s%d\" cx=\"%.1f\" cy=\"%.1f\" r=\"3\">",
          index % 8, place.0, place.1)
        body += "<title>\(escaped(line.name)): \(tick(point.y))</title></circle>"
      }
      for (point, interval) in zip(line.points, line.intervals) {
        body += String(
          format: "<path class=\"line s%d\" d=\"M%.1f %.1fV%.1f\"/>", index % 8, x(point.x),
          y(interval.lower), y(interval.upper))
      }
    }
    return body
  }

  /// A label of the x axis.
  func label(_ label: String, x: Double) -> String {
    text(label, x: x, y: bottom + 18, anchor: "middle")
  }

  /// The body over four grid lines with their values.
  func figure(_ title: String, _ body: String, legend: [String]) -> String {
    let grid = (0...4).map { step in
      let value = lower + (upper - lower) * Double(step) / 4
      let y = y(value)
      return String(
        format: "<line class=\"grid\" x1=\"%.0f\" x2=\"%.0f\" y1=\"%.1f\" y2=\"%.1f\"/>",
        left, right, y, y) + text(tick(value), x: left - 8, y: y + 4, anchor: "end")
    }
    let names = legend.enumerated().map { index, name in
      "<span class=\"key\"><i class=\"s\(index % 8)\"></i>\(escaped(name))</span>"
    }
    return """
      <figure><figcaption>\(escaped(title))</figcaption>
      <svg viewBox="0 0 640 300" role="img">\(grid.joined())\(body)</svg>
      <div class="legend">\(names.joined())</div></figure>
      """
  }
}

private func text(_ text: String, x: Double, y: Double, anchor: String) -> String {
  String(format: "<text x=\"%.1f\" y=\"%.1f\" text-anchor=\"\(anchor)\">", x, y)
    + escaped(text) + "</text>"
}

package func wholePercent(_ share: Double) -> String { String(format: "%.0f %%", 100 * share) }

/// The smallest of 1, 2, 2.5 and 5 times a power of ten that is not below the value.
private func roundedUp(_ value: Double) -> Double {
  guard value > 0, value.isFinite else { return 1 }
  let power = PortableMath.pow(10, integer: Int(PortableMath.log10(value).rounded(.down)))
  return [1, 2, 2.5, 5, 10].map { $0 * power }.first { $0 >= value * (1 - 1e-9) } ?? 10 * power
}

/// Escapes a string for HTML content and quoted attributes.
package func escaped(_ text: String) -> String {
  // Iterate over scalars: a `Character` can contain a `<` after another scalar.
  var result = String.UnicodeScalarView()
  for scalar in text.unicodeScalars {
    switch scalar {
    case "&": result += "&amp;".unicodeScalars
    case "<": result += "&lt;".unicodeScalars
    case ">": result += "&gt;".unicodeScalars
    case "\"": result += "&quot;".unicodeScalars
    case "'": result += "&#39;".unicodeScalars
    case _: result.append(scalar)
    }
  }
  return String(result)
}
