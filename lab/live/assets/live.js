// The controls of the live page. The server simulates, and the page draws what it reports. A run is
// its options and its actions: undo, links and the tour all replay these.
{
  const find = (id) => document.getElementById(id);
  const control = (name) => document.querySelector(`[data-do="${name}"]`);
  const initialActions = [{do: "write"}, {do: "run", for: 7000}];
  let run = null; // {id, options, update, diagram, narration, servers}
  let undos = []; // the actions of earlier states
  let requests = Promise.resolve(),
    pending = 0;
  let timer = null; // set while time runs by itself
  let tourStep = 0;

  const setStatus = (text, alarm = false) => {
    find("status").textContent = text;
    find("status").classList.toggle("alarm", alarm);
  };

  const post = async (path, body) => {
    const request = {
      method: "POST",
      headers: {"Content-Type": "application/json"},
      body: JSON.stringify(body),
    };
    const response = await fetch(path, request).catch(() => {
      throw new Error("No response. Is zebu lab serve still running?");
    });
    const answer = await response.json();
    if (!response.ok) throw Object.assign(new Error(answer.error), {status: response.status});
    return answer;
  };

  // queue runs tasks one after the other, in the order of the clicks.
  const queue = (task) => {
    pending++;
    requests = requests
      .then(task)
      .catch((e) => {
        pause();
        setStatus(e.message, true);
      })
      .finally(() => {
        pending--;
        // Browsers limit how often the address may change.
        if (run && !timer) history.replaceState(null, "", "#" + lab.link.format(run.options));
      });
  };

  const pause = () => {
    clearTimeout(timer);
    timer = null;
    control("play").ariaPressed = false;
  };

  // advanceTime simulates the time that next returns, twenty times a second, until that is 0.
  const advanceTime = (next) => {
    pause();
    control("play").ariaPressed = true;
    const current = (timer = setTimeout(
      () =>
        queue(async () => {
          if (timer !== current) return;
          const time = next();
          if (!time) {
            pause();
            return;
          }
          await send({do: "run", for: time});
          if (timer === current) advanceTime(next);
        }),
      50,
    ));
  };

  // load replaces the run.
  const load = async (options, focus) => {
    pause();
    const update = await post("/api/begin", options);
    const element = lab.element("div", {id: "diagram", className: "diagram"});
    run?.diagram.close();
    find("diagram").replaceWith(element);
    find("ensembles").replaceChildren();
    const empty = update.runs.map((r) => ({
      protocol: r.protocol,
      servers: r.servers,
      duration: 0,
      focus,
    }));
    const lane = Math.max(36, Math.min(100, 330 / empty.length / empty[0].servers));
    const diagram = new lab.Diagram(element, empty, {lane});
    run = {
      id: update.id,
      options,
      diagram,
      narration: new lab.Narration(find("narration"), options.scenario),
      servers: diagram.traces.map(
        (t, i) => new lab.Servers(find("ensembles"), t, (a) => act({...a, protocols: [i]})),
      ),
    };
    find("setups").textContent = update.runs
      .map((r) => `${lab.protocol(r.protocol).name}: ${r.setup}.`)
      .join(" ");
    showOptions(options, empty[0].servers);
    setStatus("");
    applyUpdate(update);
    diagram.home();
    diagram.paint(); // gives the narration its height
    run.narration.scrollToEnd();
  };

  const showOptions = (o, servers) => {
    for (const id of ["servers", "seed", "scenario"]) find(id).value = o[id];
    find("cold").checked = o.cold;
    for (const id of ["servers", "cold"]) find(id).disabled = o.scenario !== "";
    for (const box of find("protocols").querySelectorAll("input"))
      box.checked = o.protocols.includes(box.value);
    find("target").replaceChildren(new Option("the leader", 0), new Option("the old leader", -1));
    for (let s = 1; s <= servers; s++) find("target").append(new Option(lab.server(s), s));
  };

  const send = async (action) => {
    const {actions} = run.options,
      before = run.update.now;
    if (lab.link.append(actions, action).length > lab.link.maxActions) {
      throw new Error(
        `A run has at most ${lab.link.maxActions} actions. Undo some, or start again.`,
      );
    }
    try {
      applyUpdate(
        await post("/api/do", {id: run.id, since: run.update.runs.map((r) => r.next), ...action}),
      );
    } catch (e) {
      if (e.status !== 404) throw e;
      // The server has deleted the simulation.
      await load({...run.options, actions: lab.link.append(actions, action)});
    }
    // The next event is recorded as a time, so that many such steps are one action.
    const now = run.update.now,
      passed = now - before,
      v = run.diagram.viewOf(0);
    run.options.actions = lab.link.append(
      actions,
      action.do === "event" ? {do: "run", for: passed} : action,
    );
    // The view keeps its length, unless the new time would not fit or would be too small to see.
    const length = Math.max(4000, passed * 1.15, Math.min(v.to - v.from, passed * 15));
    if (find("follow").checked && passed) run.diagram.show(now - length, now);
  };

  const applyUpdate = (update) => {
    const d = run.diagram;
    run.update = update;
    update.runs.forEach((r, i) => {
      const t = d.traces[i];
      for (const e of r.events || []) t.add(e);
      for (const c of r.commands || []) t.command(c);
      Object.assign(t, {marks: r.marks, phases: r.phases || [], duration: update.now});
      t.conflicts = lab.logs.conflicts(r);
      run.servers[i].update(r);
    });
    run.narration.add(d.traces, update);
    for (const v of [d.view, ...d.views]) v.duration = Math.max(1000, update.now);
    d.updateGotoMenu();
    d.clearCursor();
    d.viewChanged();
    find("clock").textContent = lab.time(update.now, 2);
    const [problem] = update.runs.flatMap((r) => r.problems || []);
    if (update.notes) setStatus(update.notes.at(-1).text);
    if (problem) setStatus(`A guarantee was violated: ${problem}`, true);
    if (update.over) {
      pause();
      setStatus("This run has reached its maximum length. Start again.", true);
    }
  };

  // isStable reports whether no command waits, and a leader is followed by all servers that it can
  // reach, which are a majority.
  const isStable = (r) => {
    const cut = (a, b) => (r.cuts || []).some((pair) => pair.includes(a.id) && pair.includes(b.id));
    const active = r.states.filter((s) => s.up && s.byzantine !== "mute");
    return (
      (r.commands || []).every((c) => c.done) &&
      active.some((leader) => {
        const reachable = active.filter((s) => s === leader || !cut(s, leader));
        return (
          leader.serving &&
          reachable.length > r.servers / 2 &&
          reachable.every((s) => s.leader === leader.id)
        );
      })
    );
  };

  // runUntilStable advances time in growing steps until the protocols have handled an action, for
  // at most three simulated seconds, or 15 with ZooKeeper's timeouts. Then it shows the result.
  const runUntilStable = (action) => {
    const since = run.update.now,
      patience = run.options.protocols.includes("zookeeper") ? 15e6 : 3e6;
    let stableSteps = 0;
    advanceTime(() => {
      const {update, diagram} = run,
        passed = update.now - since;
      stableSteps = update.runs.every(isStable) ? stableSteps + 1 : 0;
      if (stableSteps < 3 && passed < patience)
        return Math.round(Math.min(patience / 30, 1000 + passed / 3));
      if (
        update.runs.some(
          (r) => r.protocol === "pbft" && !isStable(r) && r.commands.every((c) => c.done),
        )
      ) {
        run.narration.add([], {
          notes: [
            {at: update.now, text: "PBFT replaces a primary only when a write is pending. Send " +
              "one."},
          ],
        });
      }
      const focus = [
        action.do === "read" ? "read" : "byzantine",
        "leader",
        "cut",
        "sync",
        "write",
      ].find((f) => lab.closeUps(diagram.traces, f, since));
      if (focus) diagram.subject = {focus, since};
      if (find("follow").checked) {
        if (focus) diagram.home();
        else diagram.show(since - passed / 10, update.now);
      }
      return 0;
    });
  };

  const pushUndo = (actions) => {
    undos = [...undos.slice(-lab.link.maxActions), actions];
  };

  const act = (action) =>
    queue(async () => {
      const before = run.options.actions,
        isTime = action.do === "run" || action.do === "event";
      if (isTime) pause();
      await send(action);
      pushUndo(before);
      if (!isTime && find("auto").checked) runUntilStable(action);
    });

  const undo = () =>
    queue(async () => {
      const {actions} = run.options;
      if (!actions.length) {
        setStatus("There is nothing to undo.");
        return;
      }
      await load({...run.options, actions: undos.at(-1) || actions.slice(0, -1)});
      undos.pop();
      setStatus(`Undone. The time is ${lab.time(run.update.now)} again.`);
    });

  const play = () =>
    queue(() => {
      if (timer) {
        pause();
        return;
      }
      pushUndo(run.options.actions);
      advanceTime(() => Number(find("pace").value));
    });

  const start = async (options, focus) => {
    await load(options, focus);
    undos = [];
  };

  const begin = () => {
    if (!find("servers").reportValidity() || !find("seed").reportValidity()) return;
    const scenario = find("scenario").value,
      cold = find("cold").checked;
    const options = {
      servers: Number(find("servers").value),
      seed: Number(find("seed").value),
      cold,
      scenario,
      protocols: [...find("protocols").querySelectorAll(":checked")].map((box) => box.value),
      actions: scenario ? [{do: "run", for: 200000}] : cold ? [] : initialActions,
    };
    showTour(null);
    queue(() => start(options));
  };

  const openLink = () => {
    const fragment = location.hash.slice(1),
      defaults = {...lab.link.parse(""), actions: initialActions};
    queue(async () => {
      showTour(null);
      try {
        await start(fragment ? lab.link.parse(fragment) : defaults);
        if (run.options.scenario) showAllControls(true); // it needs those for the time
      } catch (e) {
        if (!run) await start(defaults);
        setStatus(`The link cannot be replayed: ${e.message}.`, true);
      }
    });
  };

  const share = () =>
    queue(async () => {
      pause();
      const url = new URL("#" + lab.link.format(run.options), location.href).href;
      try {
        await navigator.clipboard.writeText(url);
        setStatus(
          "Link copied. Its URL fragment replays this run on any zebu lab serve of this version.",
        );
      } catch {
        setStatus(`This link replays the run: ${url}`);
      }
    });

  // The tour hides the controls and locks the diagram, so that the picture always fits the text.
  // The logs stand beside the diagram, because the texts refer to them.
  // showTour takes a step, or null to end the tour.
  const showTour = (step, otherOutages = []) => {
    const shown = Boolean(step);
    if (run) {
      const {diagram} = run;
      Object.assign(diagram, {locked: shown, fault: step?.fault, otherOutages});
      for (const panel of diagram.panels) panel.showsClients = !step?.hidesClients;
      diagram.draw();
    }
    find("tour").hidden = !shown;
    document.body.classList.toggle("touring", shown);
    if (shown) document.querySelector(".narration").append(find("logs"));
    else document.querySelector(".stage").after(find("logs"));
  };

  // fitTour gives the diagram the rest of the window.
  const fitTour = () => {
    if (find("tour").hidden) return;
    const top = run.diagram.canvas.getBoundingClientRect().top + scrollY;
    run.diagram.fit(innerHeight - top - 14);
  };

  const replay = async (link) => (await post("/api/begin", lab.link.parse(link))).runs;
  const replayFrame = async ({title, link}) => ({title, run: (await replay(link))[0]});
  const replayOutages = async ({fault, link}) => ({
    fault,
    outages: (await replay(link)).map((r) => lab.outageOf(r, 0)),
  });

  const showTourStep = async (i) => {
    const next = lab.tour[i];
    if (!next) {
      showTour(null);
      run.narration.scrollToEnd();
      control("tour").focus();
      return;
    }
    const frames = await Promise.all((next.frames || []).map(replayFrame)),
      otherOutages = await Promise.all((next.otherFaults || []).map(replayOutages));
    await start(lab.link.parse(next.link), next.focus);
    tourStep = i;
    setStatus(""); // the step itself reports a violated guarantee
    lab.narrateCloseUps(find("moment"), run.diagram, next);
    lab.logs.showFrames(find("frames"), frames);
    showTour(next, otherOutages);
    find("tour-title").textContent = `${i + 1} of ${lab.tour.length}. ${next.title}`;
    find("tour-text").replaceChildren(
      ...next.text.map((textContent) => lab.element("p", {textContent})),
    );
    control("previous").disabled = i === 0;
    control("next").textContent = i + 1 < lab.tour.length ? "Next" : "Finish";
    fitTour();
    scrollTo(0, 0);
    control("next").focus();
  };

  // The first screen has only a few controls. They act on the leader, and time runs by itself.
  const showAllControls = (shown) => {
    document.body.classList.toggle("all-controls", shown);
    control("all").ariaPressed = shown;
    if (shown) return;
    find("target").value = 0;
    find("auto").checked = find("follow").checked = true;
  };

  const commands = {
    all: () => showAllControls(control("all").ariaPressed !== "true"),
    begin,
    play,
    undo,
    share,
    event: () => act({do: "event"}),
    tour: () => queue(() => showTourStep(0)),
    leave: () => queue(() => showTourStep(-1)),
    next: () => queue(() => showTourStep(tourStep + 1)),
    previous: () => queue(() => showTourStep(tourStep - 1)),
  };
  const actOnTarget = ({act: name, how, factor}) => {
    act({do: name, server: Number(find("target").value), how, factor: factor && Number(factor)});
  };
  for (const b of document.querySelectorAll("[data-do]"))
    b.onclick = () => commands[b.dataset.do]();
  for (const b of document.querySelectorAll("[data-for]"))
    b.onclick = () => act({do: "run", for: Number(b.dataset.for)});
  for (const b of document.querySelectorAll("[data-act]")) b.onclick = () => actOnTarget(b.dataset);
  for (const c of document.querySelectorAll("canvas[data-symbol]")) lab.drawSymbol(c);
  for (const [value, p] of Object.entries(lab.protocols)) {
    find("protocols")
      .appendChild(lab.element("label"))
      .append(lab.element("input", {type: "checkbox", value}), " " + p.name);
  }
  document.addEventListener("keydown", (e) => {
    if (
      !find("keys").checked ||
      !find("tour").hidden ||
      ["INPUT", "SELECT"].includes(e.target.tagName) ||
      e.ctrlKey ||
      e.metaKey ||
      e.altKey
    )
      return;
    const keys = {
      n: commands.event,
      m: () => act({do: "run", for: 10000}),
      w: () => actOnTarget({act: "write"}),
      p: play,
      u: undo,
    };
    if (e.target === document.body) keys[" "] = play;
    if (!keys[e.key]) return;
    keys[e.key]();
    e.preventDefault();
  });
  find("settings").addEventListener("change", begin);
  addEventListener("resize", fitTour);
  addEventListener("hashchange", openLink);
  queue(async () => {
    const scenarios = await (await fetch("/api/scenarios")).json();
    find("scenario").append(...scenarios.map((s) => new Option(s.title, s.name)));
  });
  openLink();
  lab.live = {
    get idle() {
      return !pending && !timer;
    },
    get diagram() {
      return run.diagram;
    },
  };
}
