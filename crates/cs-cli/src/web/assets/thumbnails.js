// Shows pictures in a list. Each is loaded when it comes into sight, and only a small copy stays in memory.

import { send } from "./server.js";

const SIDE = 96;
const AT_ONCE = 2;

const waiting = new Set();
let running = 0;

async function draw(part) {
  const picture = (await send(JSON.parse(part.dataset.thumbnail))).nodes.querySelector("img");
  if (!picture) return;
  const image = Object.assign(new Image(), { src: picture.getAttribute("src") });
  await image.decode();
  const canvas = Object.assign(document.createElement("canvas"), { width: SIDE, height: SIDE });
  const scale = SIDE / Math.min(image.width, image.height);
  const [width, height] = [image.width * scale, image.height * scale];
  const context = Object.assign(canvas.getContext("2d"), { imageSmoothingQuality: "high" });
  context.drawImage(image, (SIDE - width) / 2, (SIDE - height) / 2, width, height);
  part.replaceChildren(canvas);
}

async function work() {
  running += 1;
  for (const part of waiting) {
    waiting.delete(part);
    inSight.unobserve(part);
    // A file that is no picture keeps its icon.
    if (part.isConnected) await draw(part).catch(() => {});
  }
  running -= 1;
}

const inSight = new IntersectionObserver(
  (parts) => {
    for (const { target, isIntersecting } of parts) isIntersecting ? waiting.add(target) : waiting.delete(target);
    while (running < AT_ONCE && waiting.size > 0) work();
  },
  { rootMargin: "200px" },
);

export function showThumbnails(parent) {
  for (const part of parent.querySelectorAll("[data-thumbnail]")) {
    if (!part.isKnown) inSight.observe(part);
    part.isKnown = true;
  }
}
