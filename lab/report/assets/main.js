// Starts a report. A diagram is loaded when it comes near the viewport, or when the page is idle.
lab.diagrams = new Map(); // by scenario

const loads = new Map(); // promises by figure

// open creates a figure's diagram once. Every caller can wait until the diagram exists.
lab.open = (figure) => {
  if (!loads.has(figure)) loads.set(figure, loadDiagram(figure));
  return loads.get(figure);
};

const loadDiagram = async (figure) => {
  const name = figure.dataset.scenario;
  const runs = await lab.unpack(figure.querySelector(".data").textContent);
  figure.querySelector(".needs-script")?.remove();
  lab.diagrams.set(name, new lab.Diagram(figure.querySelector(".diagram"), runs));
};

// keepPlace returns to the reader's place after a reload. The browser would restore it too early,
// because each diagram moves the text below it when it is loaded.
const keepPlace = async (figures) => {
  const {id, top} = history.state || {id: decodeURIComponent(location.hash.slice(1)), top: 0},
    place = document.getElementById(id);
  if (place) {
    for (const f of figures) await lab.open(f);
    for (const d of lab.diagrams.values()) d.paint();
    scrollBy(0, place.getBoundingClientRect().top - top);
  }
  addEventListener("scrollend", () => {
    const sections = [...document.querySelectorAll("main > section")],
      top = (e) => e.getBoundingClientRect().top,
      current = sections.findLast((s) => top(s) < innerHeight / 2);
    history.replaceState(current ? {id: current.id, top: top(current)} : {}, "");
  });
};

lab.ready = (async () => {
  const figures = [...document.querySelectorAll("figure[data-scenario]")];
  const near = new IntersectionObserver(
    (entries) => {
      for (const e of entries) if (e.isIntersecting) lab.open(e.target);
    },
    {rootMargin: "600px"},
  );
  for (const f of figures) near.observe(f);
  for (const b of document.querySelectorAll("button[data-from]")) {
    b.addEventListener("click", async () => {
      const figure = document.querySelector(
        `figure[data-scenario="${CSS.escape(b.dataset.scenario)}"]`,
      );
      if (!figure) return;
      await lab.open(figure);
      lab.diagrams.get(b.dataset.scenario).show(Number(b.dataset.from), Number(b.dataset.to));
      figure.scrollIntoView({block: "start"});
    });
  }
  for (const c of document.querySelectorAll("canvas[data-symbol]")) lab.drawSymbol(c);
  // Printing cannot wait for a promise, so all diagrams are loaded in advance.
  const loadAll = async () => {
    for (const f of figures) await lab.open(f);
    document.documentElement.dataset.drawn = "all";
  };
  if (window.requestIdleCallback) requestIdleCallback(loadAll, {timeout: 4000});
  else setTimeout(loadAll, 1000);
  addEventListener("beforeprint", () => {
    for (const d of lab.diagrams.values()) d.paint(3, 860);
  });
  addEventListener("afterprint", () => {
    for (const d of lab.diagrams.values()) d.draw();
  });
  addEventListener("resize", () => lab.diagrams.forEach((d) => d.draw()));
  await keepPlace(figures);
})();
