// A run as the fragment of a URL: "seed=1&servers=5&protocols=zab,raft&do=write,run:5000,crash".
// An action is NAME[:SERVER[:VALUE]][@PROTOCOL], or run:MICROSECONDS. In place of the servers, a link
// can have the name of a scenario, or its text. A step of the tour is "tour=NUMBER".
lab.link = {
  maxActions: 500, // as in simulation.go
  longestRun: 5e6,

  fields: (name) =>
    ({
      run: ["for"],
      read: ["server", "how"],
      disk: ["server", "factor"],
      cut: ["server", "to"],
      heal: ["server", "to"],
    })[name] || ["server"],

  // parse returns the options of a simulation. The server checks their values.
  parse(fragment) {
    const query = new URLSearchParams(fragment);
    const number = (text) => {
      if (!/^-?\d{1,15}$/.test(text)) throw new Error(`"${text}" is not a whole number`);
      return Number(text);
    };
    const actions = (query.get("do") || "")
      .split(",")
      .filter(Boolean)
      .map((text) => {
        const match = /^([a-z-]+)((?::[\w-]+){0,2})(?:@(\d))?$/.exec(text);
        if (!match) throw new Error(`"${text}" is not an action`);
        const action = {do: match[1]};
        match[2]
          .split(":")
          .slice(1)
          .forEach((value, i) => {
            const field = this.fields(action.do)[i];
            if (!field) throw new Error(`"${text}" has too many values`);
            action[field] = field === "how" ? value : number(value);
          });
        if (match[3]) action.protocols = [Number(match[3])];
        return action;
      });
    const seed = number(query.get("seed") ?? "1");
    if (seed < 0) throw new Error("the seed cannot be negative");
    return {
      seed,
      servers: number(query.get("servers") ?? "5"),
      protocols: (query.get("protocols") ?? "zab,raft").split(","),
      scenario: query.get("scenario") ?? "",
      text: query.get("text") ?? "",
      cold: query.has("cold"),
      actions,
    };
  },

  format(o) {
    const actions = o.actions.map((a) => {
      const text = [a.do, ...this.fields(a.do).map((f) => a[f] ?? 0)].join(":").replace(/:0$/, "");
      return a.protocols ? `${text}@${a.protocols[0]}` : text;
    });
    let ensemble = `servers=${o.servers}${o.cold ? "&cold" : ""}`;
    if (o.scenario) ensemble = `scenario=${o.scenario}`;
    if (o.text) ensemble = new URLSearchParams({text: o.text});
    return `seed=${o.seed}&${ensemble}&protocols=${o.protocols}&do=${actions}`;
  },

  // withProtocols returns the actions of a run for other protocols.
  withProtocols(o, protocols) {
    return o.actions.flatMap((a) => {
      if (!a.protocols) return a;
      const index = protocols.indexOf(o.protocols[a.protocols[0]]);
      return index < 0 ? [] : {...a, protocols: [index]};
    });
  },

  // append returns the actions with one more. Successive times are added up.
  append(actions, next) {
    const last = actions.at(-1);
    if (next.do === "run" && last?.do === "run" && last.for + next.for <= this.longestRun) {
      return [...actions.slice(0, -1), {do: "run", for: last.for + next.for}];
    }
    return [...actions, next];
  },
};
