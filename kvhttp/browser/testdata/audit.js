// audit returns what is wrong with the look of the page, as a list of sentences.
function audit(width) {
  const faults = new Set();
  const fault = (what, node) => faults.add(what + ": " + node.textContent.trim().slice(0, 40));

  function texts() {
    const all = [], walker = document.createTreeWalker(document.body, NodeFilter.SHOW_TEXT);
    while (walker.nextNode()) {
      const node = walker.currentNode, parent = node.parentElement;
      if (node.data.trim() && !parent.closest(".hidden, .skip:not(:focus)") && parent.checkVisibility()) {
        all.push(node);
      }
    }
    return all;
  }

  function layout(nodes) {
    if (innerWidth !== width || document.documentElement.scrollWidth > width) {
      faults.add("overflow: the page is wider than the screen");
    }
    const lines = [], range = document.createRange();
    for (const node of nodes) {
      const box = node.parentElement.closest("td, th, dd, li, .tag, .card, body");
      const room = box.getBoundingClientRect();
      range.selectNodeContents(node);
      for (const {left, right, top, bottom} of range.getClientRects()) {
        if (left < room.left - 1 || right > room.right + 1) { fault("overflow", node); }
        // The box of a line is higher than its letters, by more in some fonts than in others.
        const air = (bottom - top) / 5;
        lines.push({node, left, right, top: top + air, bottom: bottom - air});
      }
    }
    lines.sort((a, b) => a.top - b.top).forEach((a, i) => {
      for (let j = i + 1; j < lines.length && lines[j].top < a.bottom; j++) {
        const b = lines[j];
        if (Math.min(a.right, b.right) - Math.max(a.left, b.left) > 1) { fault("overlap", a.node); }
      }
    });
    const first = document.querySelector(".problem");
    if (first && first.getBoundingClientRect().top > 700) { fault("below the fold", first); }
  }

  function luminance(colour) {
    const [r, g, b] = colour.match(/[\d.]+/g).map(v => v / 255)
      .map(v => v <= 0.04045 ? v / 12.92 : ((v + 0.055) / 1.055) ** 2.4);
    return 0.2126 * r + 0.7152 * g + 0.0722 * b;
  }

  function behind(element) {
    if (element.dataset.state) { return getComputedStyle(element.querySelector("rect")).fill; }
    const colour = getComputedStyle(element).backgroundColor;
    return colour === "rgba(0, 0, 0, 0)" ? behind(element.parentElement) : colour;
  }

  // contrast holds all text to what WCAG AA asks of small text.
  function contrast(nodes) {
    for (const element of new Set(nodes.map(n => n.parentElement))) {
      const ink = getComputedStyle(element)[element instanceof SVGElement ? "fill" : "color"];
      const ratio = (luminance(ink) + 0.05) / (luminance(behind(element)) + 0.05);
      if (!(Math.max(ratio, 1 / ratio) >= 4.5)) { fault("contrast", element); }
    }
  }

  const closed = document.querySelectorAll("details:not([open])");
  closed.forEach(d => { d.open = true; });
  const nodes = texts();
  layout(nodes);
  contrast(nodes);
  closed.forEach(d => { d.open = false; });
  document.querySelectorAll(":is(svg, progress):not([aria-label], [aria-hidden]), th:not([scope])")
    .forEach(e => fault("no label", e));
  if (document.querySelectorAll("h1").length !== 1) { faults.add("not one headline"); }
  return Array.from(faults).slice(0, 10);
}
