// Sends forms, and shows their progress, questions and results.

import { send } from "./server.js";

const copyOf = (id) => document.getElementById(id).content.cloneNode(true);

// Shows a dialog. Resolves to the `data-close` of the button that closes it.
function showDialog(nodes) {
  const dialog = document.createElement("dialog");
  const buttons = nodes.querySelector("[data-close]") ? "" : '<div class="buttons"><button data-close>Close</button></div>';
  dialog.append(nodes);
  dialog.insertAdjacentHTML("beforeend", buttons);
  dialog.ariaLabel = dialog.querySelector("h2").textContent;
  dialog.addEventListener("click", ({ target }) => {
    const closer = target.closest("[data-close], a");
    if (closer) dialog.close(closer.dataset.close ?? "");
  });
  document.body.append(dialog);
  dialog.showModal();
  dialog.querySelectorAll("[data-news]").forEach(watch);
  return new Promise((resolve) => {
    dialog.addEventListener("close", () => {
      dialog.remove();
      resolve(dialog.returnValue);
    });
  });
}

// Replaces a part of a dialog whenever the server has news about it.
async function watch(part) {
  if (!part.isConnected) return;
  const { status, nodes } = await send(JSON.parse(part.dataset.news));
  if (status === 200 && nodes.textContent && nodes.textContent !== part.textContent) part.replaceChildren(nodes);
  setTimeout(watch, 1500, part);
}

export function addMessage() {
  const message = copyOf("message").firstElementChild;
  message.querySelector("button").onclick = () => message.remove();
  document.getElementById("said").append(message);
  return message;
}

// Shows an answer: in a dialog if it has a heading, else as a message. A failure stays until it is closed.
export function showAnswer({ status, nodes }) {
  if (nodes.querySelector("h2")) return void showDialog(nodes);
  const message = addMessage();
  message.firstChild.append(nodes);
  message.classList.add(status === 200 ? "done" : "failed");
  message.querySelector("[data-save]")?.click();
  if (status === 200) setTimeout(() => message.remove(), 5000 + 50 * message.textContent.length);
}

// Follows a job to its end. A tab that is loaded again finds its jobs in the session.
async function follow(answer) {
  const { job } = answer;
  if (!job) return answer;
  const message = addMessage();
  const stop = () => send({ request: "job", job, stop: true });
  Object.assign(message.querySelector("button"), { textContent: "Stop", onclick: stop });
  sessionStorage.setItem(job, "job");
  while (answer.job) {
    const request = { request: "job", job };
    message.hidden = answer.nodes.querySelector("h2") !== null;
    if (message.hidden) request.answer = await showDialog(answer.nodes);
    else if (message.firstChild.textContent !== answer.nodes.textContent) message.firstChild.replaceChildren(answer.nodes);
    answer = await send(request);
  }
  // Loading the tab again breaks off the last request, and must not lose the job.
  if (answer.status !== 0) sessionStorage.removeItem(job);
  message.remove();
  return answer;
}

export function followEarlierJobs() {
  for (const job of Object.keys(sessionStorage).filter((name) => sessionStorage.getItem(name) === "job")) {
    follow({ job, nodes: new DocumentFragment() }).then(showAnswer);
  }
}

// Returns the fields of a form, without the blanks and quotes that a shell would remove too.
export function fieldsOf(form, button) {
  const fields = Object.fromEntries(new FormData(form, button));
  for (const field of form.querySelectorAll("input:not([type])")) fields[field.name] = field.value.trim();
  for (const { name } of form.querySelectorAll(".folder input")) {
    fields[name] = fields[name].replace(/^(["'])(.*)\1$/, "$2");
  }
  for (const { name, value } of form.querySelectorAll("[type=datetime-local]")) {
    fields[name] = new Date(value).toISOString();
  }
  if ("page" in fields) fields.page = location.origin + location.pathname;
  return fields;
}

async function isSure(form) {
  const question = copyOf("question");
  question.querySelector("p").textContent = form.dataset.sure;
  question.querySelector(".primary").textContent = form.querySelector("button").textContent;
  return (await showDialog(question)) === "yes";
}

// Sends the request in `data-request` with the fields of the form. Returns the answer, unless nothing was sent.
export async function submit(form, button) {
  const request = { ...JSON.parse(form.dataset.request), ...fieldsOf(form, button) };
  if (form.isSent || (form.dataset.sure && !(await isSure(form)))) return;
  const dialog = form.closest("dialog");
  if (request.request === "pick") return void (await browse(dialog, request));
  dialog?.close();
  document.querySelectorAll(".message.done, .message.failed").forEach((message) => message.remove());
  form.isSent = true;
  const answer = await follow(await send(request));
  form.isSent = false;
  return answer;
}

// Shows another directory in the picker.
async function browse(dialog, request) {
  const { status, nodes } = await send(request);
  if (status === 200) {
    dialog.replaceChildren(nodes);
    (dialog.querySelector("li button") ?? dialog.querySelector(".primary")).focus();
  } else {
    dialog.querySelector("[role=alert]")?.remove();
    const alert = Object.assign(document.createElement("p"), { role: "alert", className: "bad" });
    alert.append(nodes);
    dialog.lastElementChild.before(alert);
  }
}

async function pick(field) {
  const answer = await send({ request: "pick", at: field.value.trim() });
  if (answer.status !== 200) return showAnswer(answer);
  field.value = (await showDialog(answer.nodes)) || field.value;
}

// Browsers have no clipboard for plain HTTP. There, the text is selected for the user to copy.
async function copy(button) {
  const text = button.previousElementSibling;
  getSelection().selectAllChildren(text);
  const copied = navigator.clipboard?.writeText(text.textContent) ?? Promise.reject();
  button.textContent = await copied.then(() => "Copied", () => "Selected");
}

addEventListener("click", ({ target }) => {
  if (target.matches("[data-pick]")) pick(target.parentElement.querySelector("input"));
  if (target.matches("[data-copy]")) copy(target);
  if (target.matches("[data-print]")) print();
});
