import CComdPages
import Foundation

/// The dashboard's static files, by name.
let pageFiles: [String: Data] = {
  var files: [String: Data] = [:]
  while let page = unsafe comd_page_at(files.count)?.pointee {
    files[unsafe String(cString: page.name)] = unsafe Data(bytes: page.bytes, count: page.count)
  }
  return files
}()

/// The MIME type of a file.
func mediaType(of name: String) -> String {
  switch name.split(separator: ".").last {
  case "html": "text/html; charset=utf-8"
  case "css": "text/css; charset=utf-8"
  case "js": "text/javascript; charset=utf-8"
  case "svg": "image/svg+xml"
  case _: "text/plain; charset=utf-8"
  }
}
