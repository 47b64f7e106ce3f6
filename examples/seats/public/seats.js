const show = new URLSearchParams(location.search).get("show") ?? "friday";
const name = encodeURIComponent(show);
const element = (selector) => document.querySelector(selector);

const RETRY_MS = 1000;
const LONGEST_RETRY_MS = 30_000;
/** A member that is cut off from the others keeps its sockets open, and sends nothing. */
const READ_EVERY_MS = 180_000;

const buttons = new Map();
for (const row of "1234") {
  for (const letter of "ABCDEF") {
    const seat = row + letter;
    const button = Object.assign(document.createElement("button"), { textContent: seat });
    button.addEventListener("click", () => book(seat));
    buttons.set(seat, element("#seats").appendChild(button));
  }
}

async function book(seat) {
  const body = JSON.stringify({ seat, who: element("#who").value });
  try {
    const reply = await fetch(`/shows/${name}`, { method: "POST", body });
    element("#note").textContent = reply.ok ? `${seat} is yours.` : (await reply.json()).detail;
  } catch {
    element("#note").textContent = `No answer came. ${seat} may be booked.`;
  }
}

let isReading = false;
let isStale = false;

/** One read at a time, so that an older answer never replaces a newer one. */
async function refresh() {
  isStale = true;
  if (isReading) return;
  isReading = true;
  for (let pauseMs = RETRY_MS; isStale; ) {
    isStale = false;
    try {
      const reply = await fetch(`/shows/${name}`);
      if (reply.status >= 500) throw new Error(`HTTP ${reply.status}`);
      if (reply.ok) draw(await reply.json());
      else element("#note").textContent = (await reply.json()).detail;
    } catch {
      isStale = true;
      pauseMs = await pause(pauseMs);
    }
  }
  isReading = false;
}

function draw(holders) {
  for (const [seat, button] of buttons) {
    button.disabled = seat in holders;
    button.textContent = seat in holders ? `${seat} ${holders[seat]}` : seat;
  }
}

/** The socket carries no data. It sends a message when it opens and after each change, and the page then reads. */
function listen(pauseMs) {
  const socket = new WebSocket(`${location.origin.replace("http", "ws")}/g/${name}/v1/changes`);
  socket.addEventListener("message", () => {
    pauseMs = RETRY_MS;
    element("#connection").textContent = "Live";
    void refresh();
  });
  socket.addEventListener("close", async () => {
    element("#connection").textContent = "Reconnecting…";
    listen(await pause(pauseMs));
  });
}

/** Returns the next pause. Its length is random, because a deployment closes all sockets at once. */
async function pause(ms) {
  await new Promise((resolve) => setTimeout(resolve, ms * (0.5 + Math.random())));
  return Math.min(2 * ms, LONGEST_RETRY_MS);
}

element("h1").textContent = show;
listen(RETRY_MS);
void refresh();
setInterval(refresh, READ_EVERY_MS);
