// @ts-check
// Draws logs as rows of boxes, and finds the entries that differ between servers.

/**
 * @typedef {{epoch: number, index: number, command?: number, committed?: boolean}} LogEntry
 * @typedef {LogEntry & {kind: string, server?: number}} LogEvent
 * @typedef {{id: number, up: boolean, role: string, log?: LogEntry[]}} ServerState
 * @typedef {{protocol: string, states: ServerState[]}} LiveRun
 * @typedef {{protocol: string, events: LogEvent[], colour: (epoch: number) => number}} LogTrace
 */

lab.logs = {
  /**
   * conflicts returns the committed entries in whose place another server has committed another
   * write. An entry deviates if the first server has another.
   * @param {LiveRun} run
   * @returns {{server: number, entry: LogEntry, deviates: boolean}[]}
   */
  conflicts(run) {
    /** @param {LogEntry} e */
    const place = (e) => lab.entry(run, e);
    const committed = run.states.flatMap((s) =>
      (s.log || []).filter((e) => e.committed).map((entry) => ({server: s.id, entry})),
    );
    return committed.flatMap((c) => {
      const rivals = committed.filter((o) => place(o.entry) === place(c.entry));
      /** @param {{entry: LogEntry}} o */
      const differs = (o) => o.entry.command !== c.entry.command;
      return rivals.some(differs) ? [{...c, deviates: differs(rivals[0])}] : [];
    });
  },

  /**
   * box returns the element for an entry.
   * @param {LogTrace} trace
   * @param {LogEntry} e
   * @param {Theme} theme
   * @param {"differs" | "removed" | ""} mark
   * @returns {HTMLElement}
   */
  box(trace, e, theme, mark = "") {
    const title = [
      lab.entry(trace, e),
      `${lab.protocol(trace.protocol).epoch} ${e.epoch}: ${lab.entryContent(e)}`,
      e.committed ? "committed" : "not known to be committed",
      ...(mark ? [mark] : []),
    ].join(", ");
    const box = lab.element("span", {
      textContent: !e.command ? "∅" : e.command > 0 ? `w${e.command}` : "forged",
      title,
      ariaLabel: title,
      role: "img",
      className: mark,
    });
    box.classList.toggle("committed", Boolean(e.committed));
    box.style.setProperty("--epoch", lab.epochColour(theme, trace.colour(e.epoch)));
    box.dataset.epoch = e.epoch;
    return box;
  },

  /**
   * showFrames fills an element with the logs at several moments.
   * @param {HTMLElement} element
   * @param {{title: string, run: LiveRun}[]} frames
   */
  showFrames(element, frames) {
    const theme = lab.theme(element);
    /** @type {Map<string, LogEntry[]>} */
    const lastLogs = new Map();
    /** @type {(trace: LogTrace, state: ServerState) => HTMLElement} */
    const row = (trace, state) => {
      // A server that is down reports no log. Its disk still has that of the frame before.
      const key = `${trace.protocol} ${state.id}`;
      if (state.up) lastLogs.set(key, state.log || []);
      const removed = trace.events.filter(
        (e) => e.kind === "cut" && e.server === state.id && e.command,
      );
      const log = lab.element("span", {className: "log"}),
        line = lab.element("div", {className: state.up ? "server" : "server down"}),
        role = !state.up ? "down" : lab.isLeader(state.role) ? "leader" : "";
      log.append(
        ...(lastLogs.get(key) || []).map((e) => this.box(trace, e, theme)),
        ...removed.map((e) => this.box(trace, e, theme, "removed")),
      );
      line.append(lab.element("span", {textContent: `${lab.server(state.id)} ${role}`}), log);
      return line;
    };
    element.replaceChildren(
      ...frames.map(({title, run}) => {
        const figure = lab.element("figure"),
          trace = new lab.Trace(run);
        figure.append(
          lab.element("figcaption", {textContent: title}),
          ...run.states.map((state) => row(trace, state)),
        );
        return figure;
      }),
    );
  },
};
