// Shows the page that the address names, and keeps it up to date.

import { fieldsOf, followEarlierJobs, showAnswer, submit } from "./forms.js";
import { post, send, signIn } from "./server.js";
import { showThumbnails } from "./thumbnails.js";
import { updateChildren } from "./update.js";
import "./uploads.js";

const main = document.querySelector("main");
const place = () => (location.hash.startsWith("#/") ? location.hash.slice(1) : "/");

let shown = null; // The place that `main` shows.
let asked = 0; // The number of the last request for a view. Answers to earlier ones are dropped.
let timer;
const pageBefore = new Map(); // For each page of a long list, the one that led to it.

async function show() {
  const [number, path, begun] = [++asked, place(), performance.now()];
  clearTimeout(timer);
  const { status, nodes } = await post("view", path);
  if (number !== asked) return;
  document.getElementById("lost").hidden = status !== 0;
  if (status === 200) render(path, nodes);
  else if (status !== 0) render("signed out", document.getElementById("signed-out").content.cloneNode(true));
  // A view that is much work for the node is asked for less often. A hidden tab only keeps the server running.
  timer = setTimeout(show, document.hidden ? 60_000 : Math.min(30_000, Math.max(2000, 5 * (performance.now() - begun))));
}

function render(path, nodes) {
  const { device, waiting = 0 } = nodes.querySelector("[data-device]")?.dataset ?? {};
  const [back, next] = ["prev", "next"].map((way) => nodes.querySelector(`[rel=${way}]`));
  if (next) pageBefore.set(next.getAttribute("href"), `#${path}`);
  if (back && pageBefore.has(`#${path}`)) back.setAttribute("href", pageBefore.get(`#${path}`));
  if (path === shown) {
    updateChildren(main, [...nodes.childNodes]);
  } else {
    main.replaceChildren(nodes);
    if (shown !== null) main.focus({ preventScroll: true });
    scrollTo(0, 0);
  }
  shown = path;
  main.querySelectorAll("[data-load]").forEach((part) => part.turn || inSight.observe(part));
  showThumbnails(main);
  const where = device ? ` on ${device}` : "";
  document.getElementById("device").textContent = where;
  document.querySelector("header [href='#/decide']").dataset.count = waiting;
  document.title = `${main.querySelector("h1")?.textContent ?? ""} – cosync${where}`;
  const page = path.split(/[/?]/)[1];
  for (const link of document.querySelectorAll("header nav a")) {
    const isHere = link.hash === `#/${page}` || link.dataset.also?.split(" ").includes(page);
    link.ariaCurrent = isHere ? "page" : null;
  }
}

// Fills a part such as a preview: when it comes into sight, and when a field of its form changes.
async function load(part) {
  inSight.unobserve(part);
  const [form, turn] = [part.closest("form"), (part.turn = Symbol())];
  const { nodes } = await send({ ...JSON.parse(part.dataset.load), ...(form && fieldsOf(form)) });
  if (turn === part.turn) part.replaceChildren(nodes);
}

const inSight = new IntersectionObserver((parts) => parts.forEach((it) => it.isIntersecting && load(it.target)), {
  rootMargin: "600px",
});
addEventListener("change", ({ target }) => target.form?.querySelectorAll("[data-load]").forEach(load));

// Returns the place in `data-go`, with the fields of the form as its query.
function target(form) {
  const pairs = Object.entries(fieldsOf(form)).map(([name, value]) => `${name}=${encodeURIComponent(value)}`);
  return form.dataset.go + (form.dataset.go.includes("?") ? "&" : "?") + pairs.join("&");
}

// A search changes the list, and leaves the focus in its field.
function search(form) {
  if (!form.isConnected) return;
  history.replaceState(null, "", target(form));
  shown = place();
  show();
}

let typing;
addEventListener("input", ({ target: field }) => {
  clearTimeout(typing);
  if (field.type === "search") typing = setTimeout(search, 250, field.form);
});

addEventListener("submit", async (event) => {
  event.preventDefault();
  const form = event.target;
  if (form.role === "search") return search(form);
  if (form.dataset.go) return location.assign(target(form));
  const [from, then] = [place(), form.closest("[data-then]")?.dataset.then];
  const answer = "signIn" in form.dataset ? await signIn(form.link.value) : await submit(form, event.submitter);
  if (answer?.status === 200 && then && place() === from) history.pushState(null, "", then);
  await show();
  if (answer?.status === 200) form.reset();
  // The button may be gone, and the keyboard must not start again at the top.
  if (document.activeElement === document.body) main.focus({ preventScroll: true });
  if (answer) showAnswer(answer);
});

// A link to sign in has its token before the page.
async function open() {
  const link = location.hash;
  const signing = link.match(/^#[0-9a-f]{64}(?:\/(\w*))?$/);
  if (signing) {
    history.replaceState(null, "", `#/${signing[1] ?? ""}`);
    const refusal = await signIn(link);
    await show();
    if (refusal && shown === "signed out") showAnswer(refusal);
  } else {
    await show();
  }
}

addEventListener("hashchange", open);
addEventListener("storage", show);
document.addEventListener("visibilitychange", () => document.hidden || show());

// The part of the address after `#` selects the page, so the skip link must not change it.
document.querySelector(".skip").addEventListener("click", (event) => {
  event.preventDefault();
  main.focus();
});

document.getElementById("plain").hidden = isSecureContext;
await open();
followEarlierJobs();
