// Calls of the server.

// credentials contains HTTP headers. They are only in memory, so a reload signs the user out.
export const credentials = {};

const failure = answer => Object.assign(new Error(answer.error), {signIn: answer.signIn});

async function post(name, body, headers, signal) {
  const response = await fetch(`api/${name}`, {
    method: "POST",
    body: JSON.stringify(body),
    headers: {...credentials, ...headers},
    signal,
  }).catch(() => {
    throw new Error("The server does not answer.");
  });
  if (response.ok) return response;
  throw failure(await response.json().catch(() => ({error: `HTTP status ${response.status}`})));
}

export async function call(name, body = {}, {headers, timeout = 40000} = {}) {
  return (await post(name, body, headers, AbortSignal.timeout(timeout))).json();
}

// stream yields the lines of an answer. It ends only with an error.
export async function* stream(name, body, signal) {
  const response = await post(name, body, {}, signal);
  const reader = response.body.pipeThrough(new TextDecoderStream()).getReader();
  for (let rest = ""; ;) {
    const {value, done} = await reader.read().catch(() => ({done: true}));
    if (done) throw new Error("The connection to the server has ended.");
    const lines = (rest + value).split("\n");
    rest = lines.pop();
    for (const line of lines) {
      const answer = JSON.parse(line);
      if (answer.error) throw failure(answer);
      yield answer;
    }
  }
}
