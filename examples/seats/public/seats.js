const show = new URLSearchParams(location.search).get("show") ?? "friday";
const path = `/shows/${encodeURIComponent(show)}`;
const element = (selector) => document.querySelector(selector);

const RETRY_MS = 1000;
const MAX_RETRY_MS = 30_000;
/** A member that is cut off from the others keeps its sockets open, and sends nothing. A new socket starts with a fresh read. */
const RENEW_MS = 180_000;
/** Cloudflare and proxies close a silent socket. The platform answers `ping`, and does not wake the group. */
const PING_MS = 30_000;

/** The newest value of the read `seats`. */
let seats = {};

const buttons = new Map();
for (const row of "1234") {
  for (const letter of "ABCDEF") {
    const seat = row + letter;
    const button = Object.assign(document.createElement("button"), { textContent: seat });
    button.addEventListener("click", () => take(seat));
    buttons.set(seat, element("#seats").appendChild(button));
  }
}

/** The first click holds a seat, and the second books it. */
async function take(seat) {
  const [url, done] =
    seat in seats
      ? [path, "is yours."]
      : [`${path}/hold`, "is held for a minute. Click it again to book it."];
  const body = JSON.stringify({ seat, who: element("#who").value });
  try {
    const reply = await fetch(url, { method: "POST", body });
    element("#note").textContent = reply.ok ? `${seat} ${done}` : (await reply.json()).detail;
  } catch {
    element("#note").textContent = `No answer came. ${seat} may be yours.`;
  }
}

function draw() {
  for (const [seat, button] of buttons) {
    const { who, until } = seats[seat] ?? {};
    const isFree = who === undefined;
    button.className = isFree ? "" : until === null ? "booked" : "held";
    button.disabled = !isFree && (until === null || who !== element("#who").value);
    button.textContent = isFree ? seat : `${seat} ${who}`;
  }
}

/** The socket sends the seats when it opens, and whenever they differ. */
function watch(pauseMs) {
  const socket = new WebSocket(location.origin.replace("http", "ws") + path);
  const renewal = setTimeout(() => socket.close(), RENEW_MS);
  const pings = setInterval(() => socket.readyState === WebSocket.OPEN && socket.send("ping"), PING_MS);
  socket.addEventListener("message", ({ data }) => {
    if (data === "pong") return;
    const { value, error } = JSON.parse(data);
    if (error !== undefined) return socket.close();
    pauseMs = RETRY_MS;
    element("#connection").textContent = "Live";
    seats = value;
    draw();
  });
  socket.addEventListener("close", () => {
    clearTimeout(renewal);
    clearInterval(pings);
    element("#connection").textContent = "Reconnecting…";
    // The pause is random, because a deployment closes all sockets at once.
    setTimeout(() => watch(Math.min(2 * pauseMs, MAX_RETRY_MS)), pauseMs * (0.5 + Math.random()));
  });
}

element("h1").textContent = show;
element("#who").addEventListener("input", draw);
watch(RETRY_MS);
