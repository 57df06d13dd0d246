import ComdMessages
import Foundation
import Testing

@Suite("Portable elementary functions")
struct PortableMathTests {
  /// 20,000 numbers that cover a range evenly.
  private func points(_ range: ClosedRange<Double>) -> [Double] {
    (0..<20_000).map { range.lowerBound + (range.upperBound - range.lowerBound) * Double($0) / 2e4 }
  }

  private func worstULPs(_ inputs: [Double], _ ours: (Double) -> Double, _ libm: (Double) -> Double)
    -> Double
  {
    inputs.reduce(0) { max($0, abs(ours($1) - libm($1)) / libm($1).ulp) }
  }

  @Test("exp is within 2 ulp of libm's, down to subnormal results")
  func exponential() {
    let inputs = points(-745...709.7) + points(-1...1) + points(-1e-9...1e-9)
    #expect(worstULPs(inputs, PortableMath.exp) { exp($0) } <= 2)
    var together = inputs
    PortableMath.exp(inPlace: &together)
    #expect(together.elementsEqual(inputs.map(PortableMath.exp)))
    #expect(PortableMath.exp(0) == 1)
    #expect(PortableMath.exp(-.infinity) == 0)
    #expect(PortableMath.exp(709.9) == .infinity)
    #expect(PortableMath.exp(.nan).isNaN)
  }

  @Test("log is within 3 ulp of libm's, also near 1 and for subnormal numbers")
  func logarithm() {
    let inputs =
      points(-744...709).map { exp($0) } + points(0.5...2) + points(0.999_999...1.000_001)
    #expect(worstULPs(inputs, PortableMath.log) { log($0) } <= 3)
    #expect(PortableMath.log(1) == 0)
    #expect(PortableMath.log(0) == -.infinity)
    #expect(PortableMath.log(.infinity) == .infinity)
    #expect(PortableMath.log(-1).isNaN && PortableMath.log(.nan).isNaN)
  }

  @Test("sin and cos are within 3e-16 of libm's up to a million")
  func angles() {
    let inputs = points(-7...7) + points(0...1e6)
    #expect(inputs.allSatisfy { abs(PortableMath.sin($0) - sin($0)) <= 3e-16 })
    #expect(inputs.allSatisfy { abs(PortableMath.cos($0) - cos($0)) <= 3e-16 })
    #expect(PortableMath.cos(0) == 1 && PortableMath.cos(.pi) == -1)
    #expect(PortableMath.sin(.infinity).isNaN)
  }

  @Test("pow rounds to the same f32 as libm's for rotary embeddings, and is exact for 10^n")
  func powers() {
    for base in [1e4, 1e5, 5e5, 1e6] {
      let exponents = (0..<128).map { Double($0) / 128 }
      #expect(exponents.allSatisfy { Float(PortableMath.pow(base, $0)) == Float(pow(base, $0)) })
    }
    #expect((0...22).allSatisfy { PortableMath.pow(10, integer: $0) == Double("1e\($0)") })
    #expect(PortableMath.pow(10, integer: -2) == 0.01)
    #expect(PortableMath.pow(0, 0) == 1 && PortableMath.pow(0, 0.5) == 0)
  }

  @Test("logGamma and erfc agree with libm's to 12 digits")
  func specialFunctions() {
    for x in points(0.001...40) + points(40...1e7) {
      let expected: Double = lgamma(x).0
      if abs(PortableMath.logGamma(x) - expected) > 1e-13 * max(1, expected) {
        Issue.record("logGamma(\(x))")
        break
      }
    }
    #expect(points(0...26).allSatisfy { abs(PortableMath.erfc($0) / erfc($0) - 1) < 1e-12 })
  }

  @Test("give the same bits on every platform")
  func bits() {
    let functions = [PortableMath.exp, PortableMath.log, PortableMath.sin, PortableMath.cos]
    let digest = functions.reduce(0 as UInt64) { digest, function in
      points(0.001...50).reduce(digest) { $0 &* 31 &+ function($1).bitPattern }
    }
    #expect(digest == 12_887_163_249_058_042_168)
  }
}
