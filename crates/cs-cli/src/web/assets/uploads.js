// Uploads files piece by piece. The server answers each piece with the offset at which to go on.

import { addMessage, showAnswer } from "./forms.js";
import { post } from "./server.js";

const PIECE = 1 << 20;
const AT_ONCE = 3;
const MOST_FILES = 10_000;
const NAMED = 3;

// A piece without an answer is sent again this often, for about ten minutes.
const [TRIES, PAUSE_MS] = [200, 3000];

// Under plain HTTP, a page cannot keep the screen on.
const KEEP = navigator.wakeLock ? "Keep this page open." : "Keep this page open, and the screen on.";

let running = 0;

const counted = (files) => (files === 1 ? "1 file" : `${files} files`);
const firstOf = (lines) => [...lines.slice(0, NAMED), ...(lines.length > NAMED ? [`And ${lines.length - NAMED} more.`] : [])];

function report(status, lines) {
  const nodes = new DocumentFragment();
  nodes.append(...lines.map((textContent) => Object.assign(document.createElement("p"), { textContent })));
  showAnswer({ status, nodes });
}

// Tells files apart that have the same name, size and time. `crypto.subtle` would need HTTPS.
async function checksum(file) {
  let sum = 0;
  for (let offset = 0; offset < file.size; offset += PIECE) {
    const bytes = new Uint8Array(await file.slice(offset, offset + PIECE).arrayBuffer());
    // FNV-1a
    for (let at = 0; at < bytes.length; at++) sum = Math.imul(sum ^ bytes[at], 0x01000193);
  }
  return sum >>> 0;
}

// The files of one choice, each with its path below the directory `place`.
class Batch {
  sent = 0;
  done = 0;
  failures = [];
  renames = [];
  isStopped = false;

  constructor(place, files) {
    Object.assign(this, { files, place: place.replace(/^#|\/$/g, ""), message: addMessage(), words: new Text() });
    const max = files.reduce((sum, [, file]) => sum + file.size, 1);
    this.bar = Object.assign(document.createElement("progress"), { max, ariaLabel: "Uploaded" });
    this.message.firstChild.append(this.words, this.bar);
    Object.assign(this.message.querySelector("button"), { textContent: "Stop", onclick: () => (this.isStopped = true) });
  }

  async run() {
    const queue = this.files.values();
    const work = async () => {
      for (const [path, file] of queue) {
        await this.send(path, file).catch(({ message }) => this.failures.push(`${path}: ${message}`));
      }
    };
    this.showProgress();
    await Promise.all(Array.from({ length: AT_ONCE }, work));
    this.message.remove();
    const all = counted(this.files.length);
    if (this.done === this.files.length) return report(200, [`Uploaded ${all}.`, ...firstOf(this.renames)]);
    const details = [...firstOf(this.failures), ...firstOf(this.renames)];
    report(0, [`Uploaded ${this.done} of ${all}. To go on, choose the same files again.`, ...details]);
  }

  async send(path, file) {
    if (this.isStopped) return;
    const facts = `size=${file.size}&modified=${Math.max(0, file.lastModified)}&sum=${await checksum(file)}`;
    const about = `${this.place}/${encodeURIComponent(path)}?${facts}`;
    for (let [offset, tries] = [0, 0]; !this.isStopped; ) {
      // This fails if the file has changed since it was chosen.
      const piece = await file.slice(offset, offset + PIECE).arrayBuffer();
      const { status, nodes } = await post("upload", piece, { "x-cosync-piece": `${about}&offset=${offset}` });
      if (status === 0 && ++tries < TRIES) {
        this.words.data = "The upload waits for the connection.";
        await new Promise((resolve) => setTimeout(resolve, PAUSE_MS));
        continue;
      }
      this.isStopped ||= status === 0 || status === 403;
      if (status !== 200) throw new Error(nodes.textContent);
      const next = JSON.parse(nodes.textContent);
      this.sent += next.offset - offset;
      [offset, tries] = [next.offset, 0];
      if (next.path) return this.arrived(file, next.path.split("/").pop());
      this.showProgress();
    }
  }

  arrived(file, name) {
    if (name !== file.name) this.renames.push(`${file.name} is called ${name}, since its name was taken.`);
    this.done += 1;
    this.showProgress();
  }

  showProgress() {
    const text = `Uploading: ${this.done} of ${counted(this.files.length)} done. ${KEEP}`;
    if (this.words.data !== text) this.words.data = text;
    this.bar.value = this.sent;
  }
}

async function upload(place, files) {
  if (files.length === 0) return;
  if (files.length > MOST_FILES) return report(0, [`Choose at most ${MOST_FILES.toLocaleString("en")} files at once.`]);
  running += 1;
  // A phone stops the page when its screen turns off.
  const awake = navigator.wakeLock?.request().catch(() => {});
  await new Batch(place, files).run();
  running -= 1;
  (await awake)?.release();
}

// Adds the files of what was dropped, also those in directories.
async function collect(entries, files) {
  for (const entry of entries) {
    if (files.length > MOST_FILES) break;
    if (entry.isFile) files.push([entry.fullPath.slice(1), await new Promise((...ends) => entry.file(...ends))]);
    const reader = entry.createReader?.();
    for (let some; reader && (some = await new Promise((...ends) => reader.readEntries(...ends))).length > 0; ) {
      await collect(some, files);
    }
  }
  return files;
}

addEventListener("change", ({ target }) => {
  if (!target.dataset.upload) return;
  upload(target.dataset.upload, [...target.files].map((file) => [file.name, file]));
  target.value = "";
});

const placeFor = (drag) => drag.dataTransfer.types.includes("Files") && document.querySelector("[data-upload]")?.dataset.upload;

addEventListener("dragover", (event) => placeFor(event) && event.preventDefault());
addEventListener("drop", (event) => {
  const place = placeFor(event);
  if (!place) return;
  event.preventDefault();
  const entries = [...event.dataTransfer.items].map((item) => item.webkitGetAsEntry()).filter(Boolean);
  collect(entries, []).then((files) => upload(place, files), ({ message }) => report(0, [message]));
});

addEventListener("beforeunload", (event) => {
  if (running > 0) event.preventDefault();
});
