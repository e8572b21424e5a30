// Connects xterm.js to a command on the agent (terminal/mod.rs).

import { Terminal } from "/ui/assets/xterm-6.0.0.mjs";

// In UTF-16 units, so that a request stays below the agent's limit of 64 KiB.
const INPUT_LENGTH_MAX = 8192;
const FONT_SIZE_PX = 13;
const SCROLLBAR_PX = 16;

const box = document.getElementById("terminal");
const state = document.getElementById("terminal-state");
const terminal = new Terminal({
  fontFamily: getComputedStyle(box).fontFamily,
  fontSize: FONT_SIZE_PX,
  scrollback: 5000,
  minimumContrastRatio: 4.5,
  screenReaderMode: true,
  theme: { background: "#12151a", foreground: "#e7eaee" },
});
// Requests leave one at a time, so that keys keep their order.
const queue = [];
let isSending = false;
let hasEnded = false;

async function send(input) {
  const last = queue.at(-1);
  if (input.text && last?.text && last.text.length + input.text.length <= INPUT_LENGTH_MAX) last.text += input.text;
  else queue.push(input);
  if (isSending) return;
  isSending = true;
  while (queue.length && !hasEnded) {
    const request = { method: "POST", headers: { "content-type": "application/json" }, body: JSON.stringify(queue.shift()) };
    const response = await fetch(`${location.pathname}/input`, request).catch(() => null);
    if (response?.ok || hasEnded) continue;
    // The rest of a command line could mean something else.
    queue.length = 0;
    state.textContent = "some keys were lost";
  }
  isSending = false;
}

function type(text) {
  // The pattern counts whole characters, each of up to two units.
  for (const part of text.match(new RegExp(`.{1,${INPUT_LENGTH_MAX / 2}}`, "gsu")) ?? []) send({ text: part });
}

function fit() {
  const screen = box.querySelector(".xterm-screen").getBoundingClientRect();
  const columns = Math.max(20, Math.floor((box.clientWidth - SCROLLBAR_PX) / (screen.width / terminal.cols)));
  const rows = Math.max(5, Math.floor(box.clientHeight / (screen.height / terminal.rows)));
  if (!Number.isFinite(columns + rows)) return;
  terminal.resize(columns, rows);
  send({ size: { rows, columns } });
}

function end(why) {
  hasEnded = true;
  source.close();
  state.textContent = why;
  terminal.options.disableStdin = true;
}

terminal.open(box);
terminal.onData(type);
terminal.focus();
new ResizeObserver(fit).observe(box);

// After a break, the browser reconnects by itself, and says how much it has.
const source = new EventSource(`${location.pathname}/output`);
source.onopen = () => (state.textContent = "running");
source.onmessage = ({ data }) => {
  const update = JSON.parse(data);
  terminal.write(Uint8Array.from(atob(update.output), (character) => character.charCodeAt(0)));
  if (update.end) end(update.end);
};
source.onerror = () => {
  if (source.readyState === EventSource.CLOSED) end("the connection is lost: load the page again");
  else state.textContent = "reconnecting";
};
