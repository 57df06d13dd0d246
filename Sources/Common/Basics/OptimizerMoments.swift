/// The values of optimizer state for each trained parameter: AdamW's first and second moment.
public let optimizerMoments = 2
