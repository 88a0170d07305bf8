// Fetches the parts of the page from the server, and sends the commands of the user.

const main = document.querySelector("main");
const said = document.querySelector("#said");
let key = sessionStorage.getItem("key");
let shown = "";
let isLost = false;

async function post(path, body) {
  try {
    const response = await fetch(path, { method: "POST", headers: { "x-cosync-key": key ?? "" }, body });
    const type = response.headers.get("content-type");
    if (type === "application/octet-stream") return { ok: true, text: "", file: await response.blob() };
    return { ok: response.ok, isHtml: type.startsWith("text/html"), text: await response.text() };
  } catch {
    return { ok: false, isHtml: false, text: "The page cannot reach cosync. Run `cosync web` again." };
  }
}

// The address has a token that works once. The page exchanges it for a key, and removes it.
async function begin() {
  const token = location.hash.slice(1);
  if (/^[0-9a-f]{64}$/.test(token)) {
    history.replaceState(null, "", "#/");
    const answer = await post("/session", token);
    if (answer.ok) {
      key = answer.text;
      sessionStorage.setItem("key", key);
    }
  }
  await show();
}

const place = () => location.hash.startsWith("#/") ? location.hash.slice(1) : "/";

// Changes only what differs, so that focus, typed text and selections stay. A form with another
// request is replaced, so that a click never sends a request that appeared under the mouse.
function update(old, now) {
  if (old.nodeName !== now.nodeName || old.dataset?.request !== now.dataset?.request) {
    old.replaceWith(now);
    return;
  }
  if (now.nodeType === Node.TEXT_NODE) {
    if (old.data !== now.data) old.data = now.data;
    return;
  }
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
function updateChildren(old, children) {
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

async function show() {
  const path = place();
  const answer = await post("/view", path);
  if (path !== place()) return;
  if (!answer.ok) {
    if (!shown) main.textContent = "";
    if (!isLost) say(answer);
    isLost = true;
    return;
  }
  if (isLost) said.textContent = "";
  isLost = false;
  const now = main.cloneNode(false);
  now.innerHTML = answer.text;
  if (path === shown) update(main, now);
  else main.replaceChildren(...now.childNodes);
  shown = path;
  document.title = `${main.querySelector("h1")?.textContent ?? ""} – cosync`;
  for (const link of document.querySelectorAll("nav a")) {
    const to = link.hash.slice(1);
    const isHere = to === path || (to !== "/" && path.startsWith(to));
    if (isHere) link.setAttribute("aria-current", "page");
    else link.removeAttribute("aria-current");
  }
}

function say({ ok, isHtml, text }) {
  if (isHtml) said.innerHTML = text;
  else said.textContent = text;
  said.classList.toggle("failed", !ok);
  said.scrollIntoView({ block: "nearest" });
}

function save(file, name) {
  const link = Object.assign(document.createElement("a"), { href: URL.createObjectURL(file), download: name });
  link.click();
  URL.revokeObjectURL(link.href);
}

// A form has a request in `data-request`. The fields of the form are added to it.
main.addEventListener("submit", async (event) => {
  event.preventDefault();
  const form = event.target;
  if (form.isSent || (form.dataset.sure && !confirm(form.dataset.sure))) return;
  form.isSent = true;
  said.textContent = "One moment…";
  const fields = Object.fromEntries(new FormData(form, event.submitter));
  const answer = await post("/do", JSON.stringify({ ...JSON.parse(form.dataset.request), ...fields }));
  form.isSent = false;
  if (answer.ok) form.reset();
  if (answer.file) save(answer.file, form.dataset.save);
  say(answer);
  await show();
});

addEventListener("hashchange", async () => {
  said.textContent = "";
  await show();
  main.focus();
});

// The part of the address after `#` selects the page, so the skip link must not change it.
document.querySelector(".skip").addEventListener("click", (event) => {
  event.preventDefault();
  main.focus();
});

await begin();
for (;;) {
  await new Promise((resolve) => setTimeout(resolve, 2000));
  if (!document.hidden) await show();
}
