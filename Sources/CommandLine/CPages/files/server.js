// The HTTP client. Sends the key, if there is one, with every request.

/** Where comd's server is. Behind a proxy, as in JupyterHub, that is a path such as /proxy/8000/. */
const root = new URL(".", location.href)

// The servers behind one proxy share an origin, and therefore their storage.
const stored = `comd-key ${root.pathname}`

/** Moves a key from the URL into the tab's storage. Returns whether there was one. */
function takeKey() {
  const handed = new URLSearchParams(location.hash.slice(1)).get("key")
  if (!handed) return false
  sessionStorage.setItem(stored, handed)
  history.replaceState(null, "", location.pathname + location.search)
  return true
}
takeKey()
// A browser does not reload the page if a pasted URL differs only in its key.
addEventListener("hashchange", () => takeKey() && location.reload())

export const hasKey = () => sessionStorage.getItem(stored) != null
export const isOperator = () => hasKey() && !sessionStorage.getItem(stored).startsWith("view-")
export const setKey = key => sessionStorage.setItem(stored, key.trim())

export const isLocal = ["localhost", "127.0.0.1", "[::1]"].includes(location.hostname)

/** The key is missing or invalid. */
export class KeyRequired extends Error {}

/** `path` is a route of comd's server, such as /status.json. */
export async function request(path, options = {}) {
  const headers = hasKey() ? { Authorization: `Bearer ${sessionStorage.getItem(stored)}` } : {}
  const answer = await fetch(new URL(`.${path}`, root), {
    cache: "no-store", signal: AbortSignal.timeout(10_000), ...options, headers })
  if (answer.status === 401) throw new KeyRequired()
  return answer
}

/** Fetches JSON. Null fields are dropped, so they behave like missing fields. */
export async function ask(path) {
  const answer = await request(path)
  const text = await answer.text()
  if (!answer.ok) throw new Error(`${path}: ${answer.status} ${text}`)
  return JSON.parse(text, (_, value) => value ?? undefined)
}

/** Fetches and decodes an image. Returns its element, or a message on failure. */
export async function fetchImage(path, alt) {
  try {
    const answer = await request(path, { cache: "default" })
    if (!answer.ok) throw new Error(answer.status)
    const image = Object.assign(new Image(), { alt, src: URL.createObjectURL(await answer.blob()) })
    await image.decode()
    URL.revokeObjectURL(image.src)
    return image
  } catch {
    return "Image unavailable."
  }
}

/** Loads an image into an element, or shows a message on failure. */
export async function loadImage(element, digest, alt, folder = "/picture") {
  element.append(await fetchImage(`${folder}/${digest}`, alt))
}

/** Sends a command to the coordinator. Returns an error message, or null on success. */
export async function command(name, worker) {
  try {
    const answer = await request("/command", {
      method: "POST", body: JSON.stringify({ command: name, ...(worker && { worker }) }) })
    return answer.ok ? null : (await answer.json()).error
  } catch (error) {
    return error instanceof KeyRequired ? "Invalid operator key."
      : "The coordinator did not respond."
  }
}
