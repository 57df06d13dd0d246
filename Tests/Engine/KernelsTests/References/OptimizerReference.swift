import ComdBasics
import Foundation

@testable import ComdKernels

/// The reference implementation of `Optimizer.apply`; bit-identical.
func adamWReference(
  _ optimizer: Optimizer, _ gradient: FloatBuffer, to weights: FloatBuffer, moments: [FloatBuffer],
  step: Int, learningRate: Float, scale: Float
) {
  let (beta1, beta2) = (Float(optimizer.beta1), Float(optimizer.beta2))
  let rate = learningRate / Float(1 - pow(Double(beta1), Double(step + 1)))
  let correction = Float(1 - pow(Double(beta2), Double(step + 1))).squareRoot()
  let decayFactor = 1 - learningRate * Float(optimizer.weightDecay)
  for i in 0..<weights.count {
    let g = gradient[i] * scale
    let m = moments[0][i].addingProduct(1 - beta1, g - moments[0][i])
    let v = (moments[1][i] * beta2).addingProduct((1 - beta2) * g, g)
    moments[0][i] = m
    moments[1][i] = v
    let denominator = v.squareRoot() / correction + Float(optimizer.epsilon)
    weights[i] = weights[i] * decayFactor - rate * m / denominator
  }
}

/// The reference implementation of `sumOfSquares`.
func sumOfSquaresReference(_ x: FloatBuffer) -> Double {
  var sum = 0.0
  for i in 0..<x.count { sum += Double(x[i]) * Double(x[i]) }
  return sum
}
