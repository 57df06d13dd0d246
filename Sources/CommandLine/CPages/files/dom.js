// A minimal virtual DOM: elements are plain objects, and only changes are applied to the page.

/**
 * Describes an element: `h("a.small", { href: "./" }, "the run")`.
 *
 * Attributes that are functions become properties of the element, such as `onclick`. Two of them
 * receive the element and fill it: `made` on creation, `fill` on every render. An element is
 * recreated when its `key` changes.
 */
export function h(name, ...children) {
  const [tag, ...classes] = name.split(".")
  const given = isAttributes(children[0]) ? children.shift() : {}
  const attributes = classes.length ? { class: classes.join(" "), ...given } : given
  return { tag, attributes, children }
}

const isAttributes = value =>
  value != null && typeof value === "object" && !Array.isArray(value) && !value.tag

/** Replaces an element's content with these children. Strings are never parsed as HTML. */
export function show(parent, ...children) {
  const wanted = children.flat(Infinity).filter(child => child != null && child !== false)
  wanted.forEach((child, place) => {
    const old = parent.childNodes[place]
    if (typeof child !== "object") {
      if (old?.nodeType !== Node.TEXT_NODE) put(parent, document.createTextNode(child), old)
      else if (old.data !== String(child)) old.data = child
      return
    }
    const { tag, attributes, children } = child
    const isOld = old?.localName === tag && old.key === attributes.key
    const element = isOld ? old : document.createElement(tag)
    if (!isOld) put(parent, element, old)
    setAttributes(element, attributes)
    if (attributes.fill) attributes.fill(element)
    else if (!attributes.made) show(element, children)
    else if (!isOld) attributes.made(element)
  })
  while (parent.childNodes.length > wanted.length) parent.lastChild.remove()
}

const put = (parent, node, old) => old ? old.replaceWith(node) : parent.append(node)

function setAttributes(element, attributes) {
  const before = element.described ?? {}
  for (const name of Object.keys({ ...before, ...attributes })) {
    const value = attributes[name]
    if (before[name] === value) continue
    if (name === "key" || typeof (value ?? before[name]) === "function") element[name] = value
    else if (value == null || value === false) element.removeAttribute(name)
    else element.setAttribute(name, value === true ? "" : value)
  }
  element.described = attributes
}

export const at = id => document.getElementById(id)

/** A table in a region that scrolls sideways when the window is narrow. */
export function table(label, heads, rows) {
  return h("div.wide", { tabindex: 0, role: "region", "aria-label": label },
    h("table",
      h("thead", h("tr", heads.map((head, place) =>
        h(rows[0]?.[place]?.attributes?.class?.includes("text") ? "th.text" : "th",
          { scope: "col" }, head)))),
      h("tbody", rows.map(([first, ...cells]) =>
        h("tr", h("th", { scope: "row" }, first), cells.map(cell => cell?.tag === "td" ? cell
          : h("td", cell)))))))
}

/** A definition list that omits entries without a value. */
export const facts = pairs => h("dl", pairs.filter(pair => pair && pair[1] != null)
  .map(([name, value]) => h("div", h("dt", name), h("dd", value))))
