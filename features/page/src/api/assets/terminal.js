// Connects xterm.js to a command on the agent (terminal/mod.rs).

import { Terminal } from "/ui/assets/xterm-6.0.0.mjs";

// In UTF-16 units, so that a request stays below the agent's limit of 64 KiB.
const INPUT_LENGTH_MAX = 8192;
const FONT_SIZE_PX = 13;
const SCROLLBAR_PX = 16;
// The agent sends an event every five seconds.
const SILENCE_MAX_MS = 15_000;
const RECONNECT_MS = 2000;
const HIDDEN_LOOK_EVERY_MS = 30_000;

const box = document.getElementById("terminal");
const state = document.getElementById("terminal-state");
const terminal = new Terminal({
  fontFamily: getComputedStyle(box).fontFamily,
  fontSize: FONT_SIZE_PX,
  scrollback: 5000,
  minimumContrastRatio: 4.5,
  theme: { background: "#12151a", foreground: "#e7eaee" },
});
// Requests leave one at a time, so that keys keep their order.
const queue = [];
let isSending = false;
let hasEnded = false;
let isRepeating = false;
let seenBytes = 0;
let source;
let nextConnection;

async function send(input) {
  const last = queue.at(-1);
  if (input.text && last?.text && last.text.length + input.text.length <= INPUT_LENGTH_MAX) last.text += input.text;
  else queue.push(input);
  if (isSending) return;
  isSending = true;
  while (queue.length && !hasEnded) {
    const request = { method: "POST", headers: { "content-type": "application/json" }, body: JSON.stringify(queue.shift()) };
    const response = await fetch(`${location.pathname}/input`, request).catch(() => null);
    if (hasEnded) break;
    if (response?.ok) {
      state.textContent = "running";
      continue;
    }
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

function show(update) {
  const decode = (text) => Uint8Array.from(atob(text), (character) => character.charCodeAt(0));
  if (update.repeated) {
    // Otherwise the answers to old queries, such as for the cursor's position, would be typed into the shell.
    terminal.write("", () => (isRepeating = true));
    terminal.write(decode(update.repeated), () => (isRepeating = false));
  }
  terminal.write(decode(update.output));
  seenBytes = update.total_bytes;
  if (update.end) end(update.end);
}

function connectIn(ms) {
  clearTimeout(nextConnection);
  nextConnection = setTimeout(connect, ms);
}

function connect() {
  if (hasEnded) return;
  source?.close();
  connectIn(SILENCE_MAX_MS);
  source = new EventSource(`${location.pathname}/output?seen=${seenBytes}`);
  source.onopen = () => (state.textContent = "running");
  source.onmessage = ({ data }) => {
    show(JSON.parse(data));
    // Browsers open only six connections to a host, so a hidden tab just looks now and then.
    if (document.hidden) source.close();
    connectIn(document.hidden ? HIDDEN_LOOK_EVERY_MS : SILENCE_MAX_MS);
  };
  source.onerror = async () => {
    source.close();
    state.textContent = "reconnecting";
    connectIn(RECONNECT_MS);
    const response = await fetch(location.href, { method: "HEAD" }).catch(() => null);
    if ([401, 403].includes(response?.status)) end("your login has ended");
    if (response?.status === 404) end("this terminal has ended, or another node has it");
  };
}

terminal.open(box);
terminal.onData((text) => isRepeating || type(text));
terminal.focus();
new ResizeObserver(fit).observe(box);
// It is not the default, because xterm.js then ignores text that comes without keys, as from dictation or a phone.
document.getElementById("screen-reader").onchange = ({ target }) => (terminal.options.screenReaderMode = target.checked);

connect();
document.addEventListener("visibilitychange", connect);
