// @ts-check
// The dialog in which users edit a scenario. The server parses the text.
lab.Editor = class {
  static starter =
    "title My scenario\nservers 5\nduration 4s\nwriters 2 every 50ms\nat 1s crash leader\n";

  /** @param {HTMLDialogElement} dialog */
  constructor(dialog) {
    this.dialog = dialog;
    this.field = /** @type {HTMLTextAreaElement} */ (dialog.querySelector("textarea"));
    this.error = /** @type {HTMLElement} */ (dialog.querySelector("[role=alert]"));
    this.command = /** @type {HTMLElement} */ (dialog.querySelector("#command"));
    this.original = "";
    this.options = {}; // of the run that the text is for
  }

  /**
   * open shows a text. Changes that were not run are still there, unless it is another text.
   * @param {string} text
   * @param {{protocols: string[], seed: number}} options
   */
  open(text, options) {
    const {protocols, seed} = (this.options = options);
    text ||= lab.Editor.starter;
    if (text !== this.original) this.field.value = this.original = text;
    this.error.textContent = "";
    this.command.textContent =
      `zebu lab run ./mine.txt --protocols ${protocols} --seed ${seed} --seeds 1`;
    this.dialog.showModal();
  }

  // accept closes the dialog when its text runs.
  accept() {
    this.original = this.field.value;
    this.dialog.close();
  }

  /**
   * reject shows an error, and selects the line that it names.
   * @param {string} message
   */
  reject(message) {
    this.error.textContent = message.replace(/^mine, line/, "Line");
    const number = Number(/^mine, line (\d+):/.exec(message)?.[1]);
    if (!number) return;
    const {field} = this,
      lines = field.value.split("\n"),
      end = lines.slice(0, number).join("\n").length;
    field.focus();
    field.setSelectionRange(end - (lines[number - 1] || "").length, end);
    field.scrollTop = (field.scrollHeight * (number - 3)) / lines.length;
  }

  save() {
    const href = URL.createObjectURL(new Blob([this.field.value], {type: "text/plain"}));
    lab.element("a", {href, download: "mine.txt"}).click();
    URL.revokeObjectURL(href);
  }
};
