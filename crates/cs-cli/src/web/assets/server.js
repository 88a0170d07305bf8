// Talks to the server. All addresses are relative, so that a proxy may put the page below a path.

// All tabs share the key. Its name has the path, since one host may have several such pages.
const KEY = `key ${location.pathname}`;

// Returns the status, the body as nodes, and the ID of a job that goes on. Status 0 means no answer.
export async function post(path, body, more = {}) {
  const template = document.createElement("template");
  try {
    const headers = { "x-cosync-key": localStorage.getItem(KEY) ?? "", prefer: "respond-async", ...more };
    const response = await fetch(path, { method: "POST", headers, body, signal: AbortSignal.timeout(120_000) });
    const text = await response.text();
    // Only our own server's HTML is shown as such. A proxy that fails sends its own.
    if (response.status > 501) throw new Error("the proxy cannot reach the server");
    if (response.headers.get("content-type")?.startsWith("text/html")) template.innerHTML = text;
    else template.content.append(text);
    showLocalTimes(template.content);
    return { status: response.status, nodes: template.content, job: response.headers.get("x-cosync-job") };
  } catch {
    template.content.append("cosync does not answer.");
    return { status: 0, nodes: template.content };
  }
}

export const send = (request) => post("do", JSON.stringify(request));

// Exchanges the token at the end of a link for a key. Returns the refusal, if there is one.
export async function signIn(link) {
  const answer = await post("session", link.match(/[0-9a-f]{64}/)?.[0] ?? "");
  if (answer.status !== 200) return answer;
  localStorage.setItem(KEY, answer.nodes.textContent);
}

const TIMES = new Intl.DateTimeFormat(undefined, { dateStyle: "medium", timeStyle: "medium" });

// The server may be in another time zone than the browser.
function showLocalTimes(nodes) {
  for (const time of nodes.querySelectorAll("time")) time.textContent = TIMES.format(new Date(time.dateTime));
  for (const field of nodes.querySelectorAll("[data-time]")) {
    const time = new Date(field.dataset.time);
    field.defaultValue = new Date(time - time.getTimezoneOffset() * 60_000).toISOString().slice(0, 19);
  }
}
