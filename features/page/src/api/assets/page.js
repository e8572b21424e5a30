// Keeps a page current by one event stream (live.rs). Without this script the page works, and does not update.

const LOG_LINES_MAX = 2000;
const SILENCE_MAX_MS = 10_000;
const FIELDS = ":is(input, select, textarea)";
const RECONNECT_MS = 2000;

const shape = document.querySelector("main").dataset.shape;
const sections = document.querySelectorAll("[data-section]");
const log = document.getElementById("log");
const offline = document.getElementById("offline");
// Ages are counted by the agent's clock.
const skew = Date.now() - Number(document.body.dataset.now);
// Sections that wait, because somebody types, clicks or has selected text there.
const pending = new Map();
const shown = new Map();
let source;
// The lines of a restarted log, while somebody reads further up in the old ones.
let heldLines = null;
let heard = Date.now();
let tried = 0;

const timeOfDay = new Intl.DateTimeFormat([], { timeStyle: "medium", hourCycle: "h23" });
const minuteOfDay = new Intl.DateTimeFormat([], { timeStyle: "short", hourCycle: "h23" });
const dateAndTime = new Intl.DateTimeFormat([], { month: "short", day: "numeric", hour: "2-digit", minute: "2-digit", hourCycle: "h23" });

function age(ms) {
  const seconds = Math.max(0, ms / 1000);
  const [length, unit] = [[86400, "d"], [3600, "h"], [60, "min"]].find(([length]) => seconds >= 2 * length) ?? [1, "s"];
  return `${Math.floor(seconds / length)} ${unit}`;
}

function clock(at, formatOfToday = timeOfDay) {
  return (at.toDateString() === new Date().toDateString() ? formatOfToday : dateAndTime).format(at);
}

function showTimes(root) {
  for (const time of root.querySelectorAll("time[data-at]")) {
    const at = new Date(Number(time.dataset.at));
    const formatOfToday = time.classList.contains("minute") ? minuteOfDay : timeOfDay;
    const text = time.classList.contains("age") ? age(Date.now() - skew - at) : clock(at, formatOfToday);
    time.title ||= at.toISOString();
    if (time.textContent !== text) time.textContent = text;
  }
}

function isInUse(section) {
  const selection = getSelection();
  const isEdited = [...section.querySelectorAll(FIELDS)].some((field) => field.value !== (field.defaultValue ?? ""));
  return isEdited || section.querySelector(`${FIELDS}:focus, :active`) || (!selection.isCollapsed && section.contains(selection.anchorNode));
}

// Keeps what is open, scrolled and focused.
function replace(section, html) {
  const open = [...section.querySelectorAll("details[open]")].map((details) => details.id);
  const scrolled = [...section.querySelectorAll(".scroll")].map((box) => box.scrollLeft);
  const focusable = () => [...section.querySelectorAll("a, button, summary")];
  const focused = focusable().indexOf(document.activeElement);
  section.innerHTML = html;
  showTimes(section);
  for (const details of section.querySelectorAll("details")) details.open = open.includes(details.id);
  section.querySelectorAll(".scroll").forEach((box, index) => (box.scrollLeft = scrolled[index] ?? 0));
  focusable()[focused]?.focus({ preventScroll: true });
}

function showPending() {
  for (const [number, html] of pending) {
    const section = sections[number];
    const waits = isInUse(section);
    section.classList.toggle("outdated", Boolean(waits) && shown.has(number) && shown.get(number) !== html);
    if (waits) continue;
    replace(section, html);
    shown.set(number, html);
    pending.delete(number);
  }
}

function isAtEndOfLog() {
  return log.scrollHeight - log.scrollTop - log.clientHeight < 40;
}

// The agent sends the latest lines again to each connection, and when the log gets another source.
function restartLog(lines) {
  heldLines = lines;
  if (!isAtEndOfLog()) return;
  heldLines = null;
  log.replaceChildren();
  addLines(lines);
}

function addLines(lines) {
  if (heldLines) {
    heldLines = [...heldLines, ...lines].slice(-LOG_LINES_MAX);
    return;
  }
  const follows = isAtEndOfLog();
  log.append(...lines.map((line) => `${line}\n`));
  removeOldestLines();
  if (follows) log.scrollTop = log.scrollHeight;
}

// The line that somebody reads stays in its place. The browsers' own scroll anchoring does not always ensure that.
function removeOldestLines() {
  if (log.childNodes.length <= LOG_LINES_MAX) return;
  const distanceToEnd = log.scrollHeight - log.scrollTop;
  while (log.childNodes.length > LOG_LINES_MAX) log.firstChild.remove();
  log.scrollTop = log.scrollHeight - distanceToEnd;
}

function reload() {
  source.close();
  location.reload();
}

function connect() {
  source?.close();
  // Browsers open only six connections to a host, so a hidden tab gives up its own.
  if (document.hidden) return;
  tried = Date.now();
  source = new EventSource(location.href);
  source.onmessage = ({ data }) => {
    const update = JSON.parse(data);
    heard = Date.now();
    offline.hidden = true;
    if (update.shape && update.shape !== shape) return reload();
    if (update.section) pending.set(...update.section);
    if (update.lines) addLines(update.lines);
    if (update.new_log) restartLog([]);
    showPending();
  };
  source.onerror = async () => {
    source.close();
    // The login may have ended.
    const answer = await fetch(location.href, { method: "HEAD" }).catch(() => null);
    if ([401, 403].includes(answer?.status)) reload();
  };
}

function watchConnection() {
  if (document.hidden) return;
  const isClosed = source.readyState === EventSource.CLOSED;
  const patience = isClosed ? RECONNECT_MS : SILENCE_MAX_MS;
  if (Date.now() - Math.max(heard, tried) < patience) return;
  offline.querySelector("time").textContent = clock(new Date(heard));
  offline.hidden = false;
  connect();
}

log?.addEventListener("scroll", () => heldLines && restartLog(heldLines));

addEventListener("keydown", (event) => {
  const search = document.getElementById("search");
  if (search && event.key === "/" && !event.target.matches(FIELDS) && !event.ctrlKey && !event.metaKey) {
    event.preventDefault();
    search.focus();
  }
});

// A double click must not run a job twice. A download leaves the page open.
addEventListener("submit", ({ target, submitter }) => {
  if (target.method === "post" && submitter && !("download" in target.dataset)) submitter.disabled = true;
});
addEventListener("pageshow", ({ persisted }) => persisted && location.reload());

showTimes(document);
setInterval(() => showTimes(document), 1000);
if (shape) {
  connect();
  document.addEventListener("visibilitychange", connect);
  setInterval(watchConnection, 1000);
}
