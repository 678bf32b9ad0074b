// Signing in and out. Both send the event "account" to the window.

import {call, credentials} from "./api.js";
import {dialog, h, muted, notice} from "./dom.js";
import {latin1, toBase64, utf8} from "./format.js";

export const signedIn = () => Object.keys(credentials).length > 0;

export function signOut() {
  for (const header of Object.keys(credentials)) delete credentials[header];
  dispatchEvent(new Event("account"));
}

// signIn asks for the credentials of a kind: "znode" or "etcd". The result is a promise of
// whether the user has signed in.
export async function signIn(kind, reason) {
  const user = h("input", {
    name: "user",
    autocomplete: "username",
    autocapitalize: "off",
    autofocus: "",
  });
  const password = h("input", {
    name: "password",
    type: "password",
    autocomplete: "current-password",
  });
  const fields = h(
    "div.stack",
    {},
    reason && notice(reason),
    location.protocol !== "https:" &&
      notice(
        "This page uses plain HTTP. Your password will be " +
          "sent unencrypted, and others on the network can read it.",
        "warn",
      ),
    h("label", {}, "User", user),
    h("label", {}, "Password", password),
  );
  const ask = kind === "etcd" ? askForEtcd : askForZnodes;
  const done = await ask(fields, user, password);
  if (done) dispatchEvent(new Event("account"));
  return done;
}

function askForEtcd(fields, user, password) {
  return dialog("Sign in as an etcd user", fields, "Sign in", async () => {
    credentials["Etcd-Token"] = await call("etcd/signin", {
      user: user.value,
      password: password.value,
    });
    // The traffic and the events need the password, also on the other servers.
    credentials["Zebu-Etcd-User"] = toBase64(utf8(`${user.value}:${password.value}`));
  });
}

function askForZnodes(fields, user, password) {
  const scheme = h(
    "select",
    {onchange: () => (fields.hidden = scheme.value !== "digest")},
    h("option", {value: "digest"}, "User and password (digest)"),
    h("option", {value: "x509"}, "My certificate (x509)"),
  );
  const help = muted(
    "The administrator is the user super. Viewers can see only traffic and events.",
  );
  return dialog(
    "Sign in",
    [help, location.protocol === "https:" && h("label", {}, "Scheme", scheme), fields],
    "Sign in",
    async () => {
      const secret = fields.hidden ? "" : ` ${user.value}:${password.value}`;
      const headers = {Authorization: latin1(utf8(scheme.value + secret))};
      await call("viewer/check", {}, {headers}).catch(refusal =>
        call("znode/check", {}, {headers}).catch(() => Promise.reject(refusal)),
      );
      Object.assign(credentials, headers);
    },
  );
}
