/// The records of a TensorBoard event file: `proto/tensorboard.proto` in TFRecord framing.
public enum TensorBoardEvent {
  /// The first record of a file.
  ///
  /// - Parameter time: seconds since 1970.
  public static func header(at time: Double) -> [UInt8] {
    record(at: time) { $0["file_version"].set("brain.Event:2") }
  }

  /// One point of each of several curves. Values are rounded to f32.
  ///
  /// - Parameter time: seconds since 1970.
  public static func scalars(
    _ scalars: [(tag: String, value: Double)], step: Int, at time: Double
  ) -> [UInt8] {
    record(at: time) { event in
      event["step"].bits = UInt64(clamping: step)
      event["summary"].makeChild()["value"].set(scalars) { value, scalar in
        value["tag"].set(scalar.tag)
        value["simple_value"].choose()
        value["simple_value"].bits = UInt64(Float(scalar.value).bitPattern)
      }
    }
  }

  private static func record(at time: Double, _ write: (CMessage) -> Void) -> [UInt8] {
    let event = CMessageType.summaryEvent.pack {
      $0["wall_time"].bits = time.bitPattern
      write($0)
    }
    return [littleEndian(UInt64(event.count)), event].flatMap { $0 + littleEndian(maskedCRC($0)) }
  }

  /// CRC-32C, which zlib does not have, rotated and offset as TFRecord requires.
  private static func maskedCRC(_ bytes: [UInt8]) -> UInt32 {
    var crc = UInt32.max
    for byte in bytes {
      crc ^= UInt32(byte)
      for _ in 0..<8 { crc = (crc >> 1) ^ ((crc & 1) * 0x82F6_3B78) }
    }
    crc = ~crc
    return (crc >> 15 | crc << 17) &+ 0xA282_EAD8
  }

  private static func littleEndian(_ number: some FixedWidthInteger) -> [UInt8] {
    stride(from: 0, to: number.bitWidth, by: 8).map { UInt8(truncatingIfNeeded: number >> $0) }
  }
}
