(function () {
  "use strict";
  const lost = document.getElementById("lost"), pause = document.getElementById("pause");
  const body = document.body;
  const oldAfter = 8000, giveUpAfter = 15000, hiddenEvery = 10000;
  let since = Date.now(), asked = since, failed = 0, hasMoved = false;

  // A command that the reader has selected must not turn into another one before it is copied.
  const alike = (a, b) => a.nodeName === b.nodeName && a.id === b.id &&
    (a.nodeName !== "CODE" || a.textContent === b.textContent);
  const paused = () => body.hasAttribute("data-paused");

  // patch changes only what differs. So the focus, selected text and open parts stay as they are.
  function patch(old, fresh) {
    if (old === pause || old.isEqualNode(fresh)) { return; }
    if (old.nodeType !== Node.ELEMENT_NODE) { old.nodeValue = fresh.nodeValue; return; }
    for (const name of old.getAttributeNames()) {
      if (name !== "open" && !fresh.hasAttribute(name)) { old.removeAttribute(name); }
    }
    for (const {name, value} of fresh.attributes) {
      if (old.getAttribute(name) !== value) { old.setAttribute(name, value); }
    }
    const rest = Array.from(old.childNodes);
    for (const child of Array.from(fresh.childNodes)) {
      // A text must not displace an element that comes before the next text.
      const at = (child.tagName ? rest : rest.slice(0, 1)).findIndex(n => alike(n, child));
      if (at < 0) { old.insertBefore(child, rest[0] || null); continue; }
      rest.splice(0, at).forEach(n => n.remove());
      patch(rest.shift(), child);
    }
    rest.forEach(n => n.remove());
  }

  function show(next) {
    if (!next.getElementById("pause")) { throw new Error("another page"); }
    if (paused()) { return; }
    // After an upgrade the content may not fit this style and script.
    const differs = tag =>
      !Array.from(document.querySelectorAll(tag)).some(
        own => own.textContent === next.querySelector(tag).textContent);
    if (differs("style") || differs("footer + script")) { location.reload(); return; }
    document.title = next.title;
    body.className = next.body.className;
    patch(document.querySelector("main"), next.querySelector("main"));
    since = Date.now();
    failed = 0;
    hasMoved = false;
    lost.hidden = true;
    delete body.dataset.lost;
  }

  // The text names a moment and stays as it is, so that a screen reader says it once.
  function warn(isRefused) {
    if (!lost.hidden && !hasMoved) { return; }
    hasMoved = false;
    lost.hidden = false;
    lost.textContent = "No answer since " + new Date(since).toISOString().slice(11, 19) +
      " UTC. What you see is old: " + (isRefused ? "the host is not ready, or is stopping." :
      "the process may have ended, or the network is cut.");
    const others = Array.from(document.querySelectorAll("#others a"), a => a.cloneNode(true));
    if (others.length > 0) { lost.append(" Ask another host:", ...others); }
    retract("No answer", "This host does not answer.");
  }

  // The host answers, but no longer runs the node that the address names.
  function tellMove() {
    if (hasMoved) { return; }
    hasMoved = true;
    const link = document.createElement("a");
    link.href = location.origin + location.pathname;
    link.textContent = "Open the page of the host";
    lost.hidden = false;
    lost.replaceChildren("What you see is old. The copy may have moved to another host.", link);
    retract("Not here", "This host no longer runs this copy.");
  }

  // The old verdict must not stand as if it were true now.
  function retract(verdict, headline) {
    document.title = document.title.replace(/^[^:]*/, verdict);
    document.querySelector(".pill").textContent = verdict;
    document.querySelector("h1").textContent = headline;
    document.querySelector(".safety")?.remove();
    body.dataset.lost = "";
  }

  async function refresh() {
    // A tab in the background asks seldom, but it asks: its title shows the verdict.
    const rests = document.hidden && Date.now() - asked < hiddenEvery;
    if (rests || paused()) { setTimeout(refresh, 250); return; }
    asked = Date.now();
    const late = setTimeout(warn, oldAfter);
    let isRefused = false;
    try {
      // The address may hold a user and a password, which fetch refuses.
      const answer = await fetch(location.origin + location.pathname + location.search,
        {cache: "no-store", signal: AbortSignal.timeout(giveUpAfter)});
      isRefused = answer.status === 503;
      if (answer.status === 404 && new URLSearchParams(location.search).has("node")) {
        tellMove();
      } else {
        show(new DOMParser().parseFromString(await answer.text(), "text/html"));
      }
    } catch {
      if (++failed >= 2) { warn(isRefused); }
    }
    clearTimeout(late);
    setTimeout(refresh, body.classList.contains("syncing") ? 500 : 1500);
  }

  pause.hidden = false;
  pause.addEventListener("click", () => {
    pause.textContent = body.toggleAttribute("data-paused") ? "Paused: resume" : "Pause";
  });
  setTimeout(refresh, 500);
})();
