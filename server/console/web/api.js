// Calls of the server.

// credentials contains HTTP headers. They are only in memory, so a reload signs the user out.
export const credentials = {};

const failure = ({error, signIn}, status) => Object.assign(new Error(error), {signIn, status});

async function post(name, body, headers, signal) {
  // Until the user signs in, the address is the identity, as on a client port.
  headers = {Authorization: "ip", ...credentials, ...headers};
  const response = await fetch(`api/${name}`, {
    method: "POST",
    body: JSON.stringify(body),
    headers,
    signal,
  }).catch(() => {
    throw new Error("The server is not responding.");
  });
  if (response.ok) return response;
  const {status} = response;
  const answer = await response.json().catch(() => ({error: `HTTP status ${status}`}));
  if (status === 401 && answer.signIn === "etcd") {
    dispatchEvent(new CustomEvent("expired", {detail: headers["Etcd-Token"]}));
  }
  throw failure(answer, status);
}

export async function call(name, body = {}, {headers, timeout = 40000} = {}) {
  return (await post(name, body, headers, AbortSignal.timeout(timeout))).json();
}

/**
 * job makes a call without a time limit. The server stops working on it when signal ends.
 * @param {string} name
 * @param {object} body
 * @param {AbortSignal} signal
 * @param {(read: number) => void} [progress]
 */
export async function job(name, body, signal, progress) {
  for await (const {read, result} of stream(name, body, signal)) {
    if (result) return result;
    progress?.(read);
  }
}

// stream yields the lines of an answer. It ends only with an error.
export async function* stream(name, body, signal) {
  const response = await post(name, body, {}, signal);
  const reader = response.body.pipeThrough(new TextDecoderStream()).getReader();
  for (let rest = ""; ; ) {
    const {value, done} = await reader.read().catch(() => ({done: true}));
    if (done) throw new Error("Lost the connection to the server.");
    const lines = value.split("\n");
    lines[0] = rest + lines[0];
    rest = lines.pop();
    for (const line of lines) {
      const answer = JSON.parse(line);
      if (answer.error) throw failure(answer);
      yield answer;
    }
  }
}
