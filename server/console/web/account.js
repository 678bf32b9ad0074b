// Signing in and out. Both send the event "account" to the window.

import {call, credentials} from "./api.js";
import {dialog} from "./dialog.js";
import {badge, fill, h, muted, notice} from "./dom.js";
import {oneLine, toBase64, utf8} from "./format.js";

const button = document.getElementById("account");

// users has a badge for each kind of credentials with which the user has signed in.
const users = new Map();
const headersOf = {znode: ["Authorization"], etcd: ["Etcd-Token", "Zebu-Etcd-User"]};

function drawHeader() {
  fill(document.getElementById("user"), [...users.values()]);
  fill(button, users.size > 0 ? "Sign out" : "Sign in");
}

function remember(kind, headers, name, role, tone = "good") {
  Object.assign(credentials, headers);
  users.set(kind, badge(`${oneLine(name)} · ${role}`, tone));
  drawHeader();
}

function forget(kind) {
  for (const header of headersOf[kind]) delete credentials[header];
  users.delete(kind);
  drawHeader();
}

function signOut() {
  for (const kind of users.keys()) forget(kind);
  dispatchEvent(new Event("account"));
}

// kindForPage returns the kind of credentials that the current page needs.
async function kindForPage() {
  if (!/^#(changes\/)?etcd/.test(location.hash)) return "znode";
  const refusal = await call("etcd/check").catch(error => error);
  return refusal.signIn ?? "znode";
}

button.addEventListener("click", () => (users.size > 0 ? signOut() : kindForPage().then(signIn)));
addEventListener("signin", event => signIn(event.detail));
addEventListener("expired", event => event.detail === credentials["Etcd-Token"] && forget("etcd"));

// signIn asks for the credentials of a kind: "znode" or "etcd". The result is a promise of
// whether the user has signed in.
export async function signIn(kind, reason) {
  const user = h("input", {
    name: "user",
    autocomplete: "username",
    autocapitalize: "off",
    autofocus: "",
    required: "",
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

// refused shows a failed sign-in without another button to sign in.
function refused(error) {
  throw new Error(`Sign-in failed. ${error.message}`);
}

const secretOf = (user, password) => toBase64(utf8(`${user.value}:${password.value}`));

function askForEtcd(fields, user, password) {
  return dialog("Sign in as an etcd user", fields, "Sign in", async () => {
    const login = {user: user.value, password: password.value};
    const token = await call("etcd/signin", login).catch(refused);
    // The traffic and the events need the password, also on the other servers.
    const headers = {"Etcd-Token": token, "Zebu-Etcd-User": secretOf(user, password)};
    remember("etcd", headers, user.value, "etcd user");
  });
}

// confirmUnknown asks about credentials that may be right for a znode that cannot be listed.
function confirmUnknown(what) {
  const text =
    `This ${what} opens nothing: it belongs to no administrator or viewer, and no ACL of a znode ` +
    "that you can list gives it extra rights. It is probably wrong.";
  return dialog(`Unknown ${what}`, notice(text, "warn"), "Sign in anyway", () => true);
}

async function askForZnodes(fields, user, password) {
  // If this fails, signing in shows the reason.
  const {noPassword, isSuper} = await call("signin/help").catch(() => ({}));
  if (noPassword) fields.prepend(notice(noPassword, "warn"));
  const onchange = () => (fields.hidden = user.disabled = scheme.value !== "digest");
  const scheme = h(
    "select",
    {onchange},
    h("option", {value: "digest"}, "User and password (digest)"),
    h("option", {value: "x509"}, "My certificate (x509)"),
  );
  if (isSuper) {
    scheme.value = "x509";
    onchange();
  }
  const help = muted(
    "The administrator is the user super. Viewers can see only traffic and events.",
  );
  return dialog(
    "Sign in",
    [help, location.protocol === "https:" && h("label", {}, "Scheme", scheme), fields],
    "Sign in",
    async () => {
      const isDigest = scheme.value === "digest";
      const headers = {Authorization: isDigest ? `digest64 ${secretOf(user, password)}` : "x509"};
      const {role, subject} = await call("signin", {}, {headers}).catch(refused);
      if (!role && !(await confirmUnknown(isDigest ? "password" : "certificate"))) return false;
      const name = subject ?? user.value;
      remember("znode", headers, name, role || "unconfirmed", role ? "good" : "warn");
    },
  );
}
