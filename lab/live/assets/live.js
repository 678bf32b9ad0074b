// The controls of the live page. The server simulates, and the page draws what it reports. A run is
// its options and its actions: undo, links and the tour all replay these.
{
  const find = (id) => document.getElementById(id);
  const control = (name) => document.querySelector(`[data-do="${name}"]`);
  const advancingControls =
    "#acts [data-act], [data-for], [data-do=event], [data-do=end], [data-do=play]";
  const initialActions = [{do: "write"}, {do: "run", for: 7000}];
  let run = null; // {id, options, scenario, update, diagram, narration, servers}
  let undos = []; // the actions of earlier states
  let requests = Promise.resolve(),
    pending = 0;
  let timer = null; // set while time runs by itself
  let tourStep = null; // the index of the step that is shown
  let hasBadLink = false; // the address stays as it is, so that the user can correct it
  let savedAt = 0; // when the address was last written
  const editor = new lab.Editor(find("editor"));
  const results = new lab.Results(find("results"), (from, to) => run.diagram.show(from, to));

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

  const address = () =>
    tourStep === null ? `#${lab.link.format(run.options)}` : `#tour=${tourStep + 1}`;

  // saveAddress writes the run into the current entry of the browser's history.
  const saveAddress = () => {
    if (!run || hasBadLink) return;
    history.replaceState(null, "", address());
    savedAt = performance.now();
  };

  // visit runs a task that replaces the run. The browser's Back returns to the old one.
  const visit = (task) =>
    queue(async () => {
      pause();
      saveAddress();
      await task();
      if (address() !== location.hash) history.pushState(null, "", address());
    });

  // queue runs tasks one after the other, in the order of the clicks.
  const queue = (task) => {
    pending++;
    requests = requests
      .then(() => {
        hasBadLink = false;
        return task();
      })
      .catch((e) => {
        pause();
        setStatus(e.message, true);
      })
      .finally(() => {
        pending--;
        // A pending task may be about to open another address. Browsers limit how often it changes.
        if (!pending && (!timer || performance.now() - savedAt > 250)) saveAddress();
      });
  };

  const pause = () => {
    clearTimeout(timer);
    timer = null;
    control("play").textContent = "Play";
  };

  // advanceTime simulates the time that next returns, twenty times a second, until that is 0.
  const advanceTime = (next) => {
    pause();
    control("play").textContent = "Pause";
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

  const hasScenario = (options) => Boolean(options.scenario || options.text);
  const hasEnded = () => run.update.over || run.update.now >= run.scenario.duration;
  const passesTime = (action) => ["run", "event", "end"].includes(action.do);

  // room returns the rest of the window for the diagram's panels.
  const room = () => {
    const {canvas, chart} = run.diagram;
    if (innerWidth <= 900) return innerHeight; // the controls scroll out of the way
    return innerHeight - canvas.getBoundingClientRect().top - scrollY - chart.height - 6;
  };

  // load replaces the run. Without a focus, it shows the result of the last action.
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
      focus: focus || update.scenario.focus,
    }));
    const lane = Math.max(36, Math.min(100, 330 / empty.length / empty[0].servers));
    const diagram = new lab.Diagram(element, empty, {lane, room});
    diagram.chart = new lab.OutageChart([]); // the results have the outages
    run = {
      id: update.id,
      options,
      scenario: update.scenario,
      diagram,
      narration: new lab.Narration(find("narration"), hasScenario(options)),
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
    const last = options.actions.findLast((a) => !passesTime(a));
    if (last && !focus) focusOn(last, update.notes?.at(-1).at);
    diagram.home();
    diagram.paint();
    run.narration.scrollToEnd();
  };

  const showOptions = (o, servers) => {
    for (const id of ["seed", "scenario"]) find(id).value = o[id];
    find("servers").value = servers;
    find("own").hidden = !o.text;
    if (o.text) find("own").selected = true;
    find("cold").checked = o.cold;
    for (const id of ["servers", "cold"]) find(id).disabled = hasScenario(o);
    for (const id of ["title", "about"]) find(id).textContent = run.scenario[id];
    document.body.classList.toggle("scenario-run", hasScenario(o));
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
    if (!find("follow").checked || !passed) return;
    if (hasEnded()) run.diagram.home();
    else run.diagram.show(now - length, now);
  };

  const applyUpdate = (update) => {
    const d = run.diagram;
    run.update = update;
    update.runs.forEach((r, i) => {
      const t = d.traces[i];
      for (const e of r.events || []) t.add(e);
      for (const c of r.commands || []) t.command(c);
      Object.assign(t, {marks: r.marks, outages: r.outages, duration: update.now});
      t.conflicts = lab.logs.conflicts(r);
      run.servers[i].update(r);
    });
    run.narration.add(d.traces, update);
    for (const v of [d.view, ...d.views]) v.duration = Math.max(1000, update.now);
    d.updateGotoMenu();
    d.clearCursor();
    d.viewChanged();
    results.update(update, update.now >= run.scenario.duration && !update.over);
    find("clock").textContent =
      lab.time(update.now, 2) +
      (hasScenario(run.options) ? ` of ${lab.time(run.scenario.duration, 2)}` : "");
    for (const b of document.querySelectorAll(advancingControls)) b.disabled = hasEnded();
    document.body.classList.toggle("ended", hasEnded());
    if (hasEnded()) pause();
    const [problem] = update.runs.flatMap((r) => r.problems || []);
    if (update.notes) setStatus(update.notes.at(-1).text);
    if (hasEnded()) setStatus(`The scenario has ended at ${lab.time(update.now, 2)}.`);
    if (problem) setStatus(`A guarantee was violated: ${problem}`, true);
    if (update.over) {
      setStatus(
        "This run is too large for the page, so it stops here. zebu lab run has no such limit.",
        true,
      );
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

  // focusOn makes the result of an action the subject of the close-ups, if it has one.
  const focusOn = (action, since) => {
    const {diagram} = run,
      kinds = [action.do === "read" ? "read" : "byzantine", "leader", "cut", "sync", "write"],
      focus = kinds.find((f) => lab.closeUps(diagram.traces, f, since));
    if (focus) diagram.subject = {focus, since};
    return focus;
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
      const focus = focusOn(action, since);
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
      if (hasEnded()) return;
      const before = run.options.actions,
        isTime = passesTime(action);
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
      if (timer || hasEnded()) {
        pause();
        return;
      }
      pushUndo(run.options.actions);
      advanceTime(() => Number(find("pace").value));
    });

  const start = async (options) => {
    await load(options);
    undos = [];
    showTour(null);
    if (hasScenario(options)) showAllControls(true); // it needs those for the time
  };

  // begin starts the run that the settings describe. With another seed or other protocols, it
  // repeats the actions so far.
  const begin = (changed) => {
    if (!find("servers").reportValidity() || !find("seed").reportValidity()) return;
    const isOwn = find("own").selected,
      scenario = isOwn ? "" : find("scenario").value,
      protocols = [...find("protocols").querySelectorAll(":checked")].map((box) => box.value);
    if (!protocols.length) {
      setStatus("Choose at least one protocol.", true);
      return;
    }
    const options = {
      servers: Number(find("servers").value),
      seed: Number(find("seed").value),
      cold: find("cold").checked,
      scenario,
      text: isOwn ? run.options.text : "",
      protocols,
    };
    visit(() => {
      options.actions = options.cold ? [] : initialActions;
      if (hasScenario(options)) options.actions = [{do: "run", for: 50000}];
      if (changed?.matches("#seed, #protocols input"))
        options.actions = lab.link.withProtocols(run.options, protocols);
      return start(options);
    });
  };

  const applyText = () => {
    if (!editor.field.reportValidity()) return;
    const own = {scenario: "", text: editor.field.value, actions: [{do: "end"}]};
    visit(() =>
      start({...editor.options, ...own}).then(
        () => editor.accept(),
        (e) => editor.reject(e.message),
      ),
    );
  };

  const openLink = () => {
    const fragment = location.hash.slice(1),
      query = new URLSearchParams(fragment),
      defaults = {...lab.link.parse(""), actions: initialActions};
    pause();
    queue(async () => {
      let options = defaults;
      editor.dialog.close();
      try {
        if (fragment) options = lab.link.parse(fragment);
        if (query.has("tour")) await showTourStep(Number(query.get("tour")) - 1);
        else await start(options);
      } catch (e) {
        hasBadLink = true;
        if (!run) await start(defaults);
        setStatus(`The link cannot be replayed: ${e.message}.`, true);
        if (!query.get("text")) return;
        editor.open(query.get("text"), options);
        editor.reject(e.message);
      }
    });
  };

  const share = () =>
    queue(async () => {
      pause();
      const url = new URL(address(), location.href).href;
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
  // showTour takes the index of a step, or null to end the tour.
  const showTour = (index, outages = []) => {
    const {diagram} = run,
      shown = index !== null;
    tourStep = index;
    Object.assign(diagram, {locked: shown, chart: new lab.OutageChart(outages)});
    if (shown) diagram.lane = 130;
    for (const panel of diagram.panels) panel.showsClients = !lab.tour[index]?.hidesClients;
    diagram.draw();
    find("tour").hidden = !shown;
    document.body.classList.toggle("touring", shown);
    if (shown) document.querySelector(".narration").append(find("logs"));
    else document.querySelector(".stage").after(find("logs"));
  };

  const replay = async (link) => (await post("/api/begin", lab.link.parse(link))).runs;
  const replayFrame = async ({title, link}) => ({title, run: (await replay(link))[0]});
  const outagesAfter = (fault, runs) =>
    lab.groupOutages(runs).map((g) => ({...g, title: `Time without a leader after ${fault}`}));
  const replayOutages = async ({fault, link}) => outagesAfter(fault, await replay(link));

  const leaveTour = () => {
    showTour(null);
    run.narration.scrollToEnd();
    control("tour").focus();
  };

  const showTourStep = async (i) => {
    const next = lab.tour[i];
    if (!next) throw new Error(`the tour has the steps 1 to ${lab.tour.length}`);
    const frames = await Promise.all((next.frames || []).map(replayFrame)),
      outages = (await Promise.all((next.otherFaults || []).map(replayOutages))).flat();
    await load(lab.link.parse(next.link), next.focus);
    undos = [];
    if (next.fault) outages.push(...outagesAfter(next.fault, run.update.runs));
    setStatus(""); // the step itself reports a violated guarantee
    lab.narrateCloseUps(find("moment"), run.diagram, next);
    lab.logs.showFrames(find("frames"), frames);
    showTour(i, outages);
    find("steps").selectedIndex = i;
    find("tour-title").textContent = `${i + 1} of ${lab.tour.length}. ${next.title}`;
    find("tour-text").replaceChildren(
      ...next.text.map((textContent) => lab.element("p", {textContent})),
    );
    control("previous").disabled = i === 0;
    control("next").textContent = i + 1 < lab.tour.length ? "Next" : "Finish";
    scrollTo(0, 0);
    run.diagram.paint();
    if (document.activeElement !== find("steps")) control("next").focus();
  };

  // turn goes forward or back in the tour. The second click of a double click can come too late.
  const turn = (by) =>
    visit(() => {
      if (tourStep === null || tourStep + by < 0) return;
      return tourStep + by < lab.tour.length ? showTourStep(tourStep + by) : leaveTour();
    });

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
    begin: () => begin(),
    play,
    undo,
    share,
    event: () => act({do: "event"}),
    end: () => act({do: "end"}),
    edit: () => editor.open(run.scenario.text, run.options),
    apply: applyText,
    save: () => editor.save(),
    close: () => editor.dialog.close(),
    // This button replaces "Finish", so it can get the second half of a double click.
    tour: (click) => click.detail < 2 && visit(() => showTourStep(0)),
    leave: () => visit(leaveTour),
    next: () => turn(1),
    previous: () => turn(-1),
  };
  const actOnTarget = ({act: name, how, factor}) => {
    act({do: name, server: Number(find("target").value), how, factor: factor && Number(factor)});
  };
  for (const b of document.querySelectorAll("[data-do]"))
    b.onclick = (click) => commands[b.dataset.do](click);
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
      editor.dialog.open ||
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
  find("settings").addEventListener("change", (e) => begin(e.target));
  find("steps").append(...lab.tour.map((step, i) => new Option(`${i + 1}. ${step.title}`)));
  find("steps").onchange = ({target: {selectedIndex}}) => visit(() => showTourStep(selectedIndex));
  addEventListener("resize", () => run?.diagram.draw());
  addEventListener("popstate", openLink);
  queue(async () => {
    const scenarios = await (await fetch("/api/scenarios")).json();
    find("scenario").append(...scenarios.map((s) => new Option(`${s.name}: ${s.title}`, s.name)));
  });
  openLink();
  window.lab = lab; // for tests, which Firefox runs in another scope
  lab.live = {
    get idle() {
      return !pending && !timer;
    },
    get diagram() {
      return run.diagram;
    },
  };
}
