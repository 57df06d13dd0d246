// Usage: swift run -c release predict STUDENT IMAGE...
import Comd

let arguments = CommandLine.arguments.dropFirst()
let student = try await Student.load(arguments.first ?? "runs/first/student")
for path in arguments.dropFirst() {
  let prediction = try await student.predict(imageAt: path)
  print(path, prediction.answer, prediction.confidence ?? 0)
}
