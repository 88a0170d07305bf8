// Changes only what differs between two versions of a page, so that focus, typed text and selections stay.

// A form with another request is replaced, so that a click never sends a request that appeared
// under the mouse. A part that loads itself stays as long as its request does.
function update(old, now) {
  const differs = (name) => old.dataset?.[name] !== now.dataset?.[name];
  if (old.nodeName !== now.nodeName || ["request", "load", "thumbnail"].some(differs)) {
    old.replaceWith(now);
    return;
  }
  if (now.nodeType === Node.TEXT_NODE) {
    if (old.data !== now.data) old.data = now.data;
    return;
  }
  if (old.dataset.load || old.dataset.thumbnail) return;
  for (const { name } of [...old.attributes]) {
    // A `<details>` element that the user opened stays open.
    if (!now.hasAttribute(name) && name !== "open") old.removeAttribute(name);
  }
  for (const { name, value } of now.attributes) {
    if (old.getAttribute(name) !== value) old.setAttribute(name, value);
  }
  updateChildren(old, [...now.childNodes]);
}

// Updates a list of children. A child with `data-key` keeps its element when others are added or
// removed.
export function updateChildren(old, children) {
  const keyOf = (node) => node?.dataset?.key;
  const [had, has] = [old.childNodes, children].map((nodes) => new Set([...nodes].map(keyOf)));
  [...old.childNodes].filter((child) => keyOf(child) && !has.has(keyOf(child))).forEach((child) => child.remove());
  let place = old.firstChild;
  for (const child of children) {
    if (!place || (keyOf(child) ? !had.has(keyOf(child)) : keyOf(place))) {
      old.insertBefore(child, place);
    } else {
      const next = place.nextSibling;
      update(place, child);
      place = next;
    }
  }
  while (place?.nextSibling) place.nextSibling.remove();
  place?.remove();
}
