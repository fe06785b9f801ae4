// The policy editor: colours, line numbers and marked findings for JSON, and live checkboxes.
"use strict";

(() => {
  // The same classes as `highlight.rs`: a key, a string, or another literal.
  const TOKEN = /("(?:[^"\\]|\\.)*")(\s*:)?|[\w.+-]+/g;

  /**
   * @param {string} text
   * @param {string} className
   */
  const span = (text, className) => Object.assign(document.createElement("span"), { textContent: text, className });

  /** @param {string} text One line of JSON. */
  const colour = (text) => {
    const line = span("", "");
    let end = 0;
    for (const { 0: whole, 1: string, 2: colon, index } of text.matchAll(TOKEN)) {
      const kind = colon ? "key" : string === '"Deny"' ? "deny" : string ? "string" : "literal";
      line.append(text.slice(end, index), span(string ?? whole, kind), colon ?? "");
      end = index + whole.length;
    }
    line.append(text.slice(end));
    return line;
  };

  /** @param {HTMLTextAreaElement} editor */
  const enhanceJson = (editor) => {
    const backdrop = Object.assign(document.createElement("pre"), { className: "backdrop json" });
    backdrop.ariaHidden = "true";
    backdrop.inert = true;
    const links = /** @type {HTMLAnchorElement[]} */ ([...document.querySelectorAll("a[data-line]")]);
    const follow = () => backdrop.scrollTo(editor.scrollLeft, editor.scrollTop);
    const paint = () => {
      const lines = editor.value.split("\n").map(colour);
      // After an edit, the findings of the last check may belong to other lines.
      for (const link of editor.value === editor.defaultValue ? links.toReversed() : []) {
        const line = lines[Number(link.dataset.line) - 1];
        if (!line) continue;
        line.className = `found ${link.dataset.tone}`;
        line.dataset.finding = link.parentElement?.textContent?.replace(/\s+/g, " ").split(/: (.*)/)[1];
      }
      backdrop.replaceChildren(...lines);
      follow();
    };
    editor.before(backdrop);
    let frame = 0;
    editor.addEventListener("input", () => {
      cancelAnimationFrame(frame);
      frame = requestAnimationFrame(paint);
    });
    editor.addEventListener("scroll", follow);
    addEventListener("pageshow", paint);
    paint();

    // A finding moves the caret to its line and column.
    for (const link of links) {
      link.addEventListener("click", (event) => {
        event.preventDefault();
        const above = editor.value.split("\n").slice(0, Number(link.dataset.line) - 1);
        const offset = above.reduce((sum, line) => sum + line.length + 1, Number(link.dataset.column) - 1);
        editor.setSelectionRange(offset, offset + 1);
        editor.focus();
        editor.scrollTop = above.length * backdrop.children[0].clientHeight - editor.clientHeight / 2;
      });
    }
  };

  /**
   * Keeps checkboxes and the list of values that they stand for in agreement.
   * @param {HTMLInputElement[]} boxes
   * @param {HTMLTextAreaElement} list
   * @param {(box: HTMLInputElement) => string} valueOf
   */
  const link = (boxes, list, valueOf) => {
    const lines = () => list.value.split("\n").map((line) => line.trim()).filter(Boolean);
    for (const box of boxes) {
      box.addEventListener("change", () => {
        const others = lines().filter((line) => line.toLowerCase() !== valueOf(box).toLowerCase());
        list.value = [...others, ...(box.checked ? [valueOf(box)] : [])].join("\n");
      });
    }
    list.addEventListener("input", () => {
      const typed = new Set(lines().map((line) => line.toLowerCase()));
      for (const box of boxes) box.checked = typed.has(valueOf(box).toLowerCase());
    });
  };

  /** @param {Element} statement */
  const enhanceVisual = (statement) => {
    /** @param {string} name */
    const inputs = (name) => [...statement.querySelectorAll("input")].filter((input) => input.name === name);
    const [actions, resources] = statement.querySelectorAll("textarea");
    link(inputs("s.action"), actions, (box) => box.value);
    link(inputs("s.everything"), resources, () => "*");

    // With the keyboard, each arrow key changes the choice, so that user presses the button.
    const service = statement.querySelector("[name='s.service']");
    let isPointer = false;
    service?.addEventListener("pointerdown", () => (isPointer = true));
    service?.addEventListener("keydown", () => (isPointer = false));
    service?.addEventListener("change", () => isPointer && service.closest(".toolbar")?.querySelector("button")?.click());

    const [filter] = inputs("s.filter");
    filter.addEventListener("input", () => {
      for (const label of statement.querySelectorAll(".level label")) {
        label.toggleAttribute("hidden", !label.textContent?.toLowerCase().includes(filter.value.trim().toLowerCase()));
      }
    });

    for (const level of statement.querySelectorAll(".level")) {
      const button = Object.assign(document.createElement("button"), { type: "button", className: "small" });
      button.textContent = "Tick or clear all";
      button.addEventListener("click", () => {
        const boxes = [...level.querySelectorAll("input")].filter((box) => !box.parentElement?.hidden);
        const unticked = boxes.filter((box) => !box.checked);
        for (const box of unticked.length ? unticked : boxes) box.click();
      });
      level.querySelector("legend")?.append(" ", button);
    }
  };

  const json = document.querySelector("#editor .editor textarea");
  if (json instanceof HTMLTextAreaElement) enhanceJson(json);
  document.querySelectorAll("#statement").forEach(enhanceVisual);
})();
