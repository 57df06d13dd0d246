import Foundation
import ModelTypes

@testable import Kernels

/// The reference implementation of `adamW`; bit-identical.
func adamWReference(
  _ parameters: FloatBuffer, firstMoments: FloatBuffer, secondMoments: FloatBuffer,
  gradients: FloatBuffer,
  _ step: AdamWStep
) {
  precondition(
    parameters.count == firstMoments.count && parameters.count == secondMoments.count
      && parameters.count == gradients.count, "equal counts expected")
  let (first, second) = step.corrections
  let rate = step.learningRate / first
  let correction = second.squareRoot()
  let decayFactor = 1 - step.learningRate * step.weightDecay
  for i in 0..<parameters.count {
    let g = gradients[i] * step.gradientScale
    let m = firstMoments[i].addingProduct(1 - step.beta1, g - firstMoments[i])
    let v = (secondMoments[i] * step.beta2).addingProduct((1 - step.beta2) * g, g)
    firstMoments[i] = m
    secondMoments[i] = v
    let denominator = v.squareRoot() / correction + step.eps
    parameters[i] = parameters[i] * decayFactor - rate * m / denominator
  }
}

/// The reference implementation of `sumOfSquares`.
func sumOfSquaresReference(_ x: FloatBuffer) -> Double {
  var sum = 0.0
  for i in 0..<x.count { sum += Double(x[i]) * Double(x[i]) }
  return sum
}
