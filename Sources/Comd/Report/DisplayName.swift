/// The wording for a stored name in text and HTML output. JSON keeps the stored names, which are
/// part of its format. Any other name is returned unchanged.
package func displayName(_ stored: String) -> String {
  switch stored {
  case "stage 1": "pretraining"
  case "held-out": "validation set"
  case "given up by the workers": "quarantined"
  case "the picture is missing": "missing image"
  case "the picture lies elsewhere": "image not in the image folders"
  case "the picture cannot be read": "unreadable image"
  case "several pictures": "multiple images"
  case "no picture is named": "placeholder without an image"
  case "not in the encoding of the file": "invalid encoding"
  case "a field is missing or odd": "missing or invalid field"
  case "broken": "malformed"
  default: stored
  }
}
