// Builds elements. A string always becomes a text node, so data is never parsed as HTML.

const nodesOf = (children) =>
  children.flat(Infinity).filter((child) => child !== null && child !== undefined && child !== false)
    .map((child) => (child instanceof Node ? child : document.createTextNode(child)));

function fill(element, children) {
  const hasAttributes = children[0]?.constructor === Object;
  for (const [name, value] of Object.entries(hasAttributes ? children.shift() : {})) {
    if (name.startsWith("on")) element.addEventListener(name.slice(2), value);
    else if (value === true) element.setAttribute(name, "");
    else if (value !== false && value !== null && value !== undefined)
      element.setAttribute(name, value);
  }
  element.append(...nodesOf(children));
  return element;
}

// h("td.number.muted", { title: "x" }, "text", element, [more]); the attributes are optional.
export function h(selector, ...children) {
  const [tag, ...classes] = selector.split(".");
  const element = document.createElement(tag);
  if (classes.length > 0) element.className = classes.filter(Boolean).join(" ");
  return fill(element, children);
}

export const svg = (tag, ...children) =>
  fill(document.createElementNS("http://www.w3.org/2000/svg", tag), children);

export const replace = (parent, ...children) => parent.replaceChildren(...nodesOf(children));

// Like replace, but changes only what differs, so that the focus, a selection and scroll positions
// survive an update. An element that is updated in place keeps its old listeners.
export function patch(parent, ...children) {
  const wanted = nodesOf(children);
  const present = [...parent.childNodes];
  wanted.forEach((node, index) => {
    if (index < present.length) patchNode(present[index], node);
    else parent.append(node);
  });
  for (const node of present.slice(wanted.length)) node.remove();
}

function patchNode(old, node) {
  if (old.isEqualNode(node)) return;
  if (old.nodeName !== node.nodeName || node instanceof Text) return old.replaceWith(node);
  for (const name of old.getAttributeNames()) if (!node.hasAttribute(name)) old.removeAttribute(name);
  for (const { name, value } of node.attributes)
    if (old.getAttribute(name) !== value) old.setAttribute(name, value);
  patch(old, ...node.childNodes);
}

// Returns the current value of a color of style.css, for drawing on a canvas.
export function color(name) {
  const probe = document.body.appendChild(h("span"));
  probe.style.color = `var(--${name})`;
  const value = getComputedStyle(probe).color;
  probe.remove();
  return value;
}
