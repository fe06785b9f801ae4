// Optional enhancements. Every page works without this script.
"use strict";

(() => {
  const POLL_EVERY_MS = 1000;
  // Polling ends, so that an open tab cannot keep an idle session alive.
  const POLL_FOR_MS = 60_000;

  const each = (selector, enhance) => document.querySelectorAll(selector).forEach(enhance);

  each("[data-copy]", (button) => {
    button.hidden = false;
    button.addEventListener("click", async () => {
      const source = button.previousElementSibling;
      try {
        await navigator.clipboard.writeText(source.textContent);
        button.textContent = "Copied";
      } catch {
        // Browsers offer the clipboard only over TLS and on localhost.
        getSelection().selectAllChildren(source);
        button.textContent = "Selected";
      }
      setTimeout(() => (button.textContent = "Copy"), 1500);
    });
  });

  // Replaces an element's content with that of the element with the same id on another page.
  each("[data-poll]", async (element) => {
    const deadline = Date.now() + POLL_FOR_MS;
    while (Date.now() < deadline) {
      const response = await fetch(element.dataset.poll).catch(() => null);
      if (response) {
        const page = new DOMParser().parseFromString(await response.text(), "text/html");
        const fresh = page.getElementById(element.id);
        if (!response.ok || !fresh) return;
        if (fresh.innerHTML !== element.innerHTML) element.replaceChildren(...fresh.childNodes);
        if (!fresh.dataset.poll) return;
      }
      await new Promise((resolve) => setTimeout(resolve, POLL_EVERY_MS));
    }
    element.append(" Live updates have paused. Reload the page to resume them.");
  });

  each(".editor textarea", (editor) => {
    const gutter = document.createElement("pre");
    gutter.className = "gutter";
    gutter.ariaHidden = "true";
    const number = () => {
      gutter.textContent = editor.value.split("\n").map((_, index) => index + 1).join("\n");
    };
    editor.before(gutter);
    editor.addEventListener("input", number);
    editor.addEventListener("scroll", () => (gutter.scrollTop = editor.scrollTop));
    number();
  });

  // A lint finding moves the caret to its line and column.
  each("a[data-line]", (link) => {
    link.addEventListener("click", (event) => {
      event.preventDefault();
      const editor = document.querySelector(link.hash);
      const above = editor.value.split("\n").slice(0, link.dataset.line - 1);
      const offset = above.reduce((sum, line) => sum + line.length + 1, link.dataset.column - 1);
      editor.setSelectionRange(offset, offset + 1);
      editor.focus();
    });
  });

  each("dialog[open]", (dialog) => {
    dialog.close();
    dialog.showModal();
    dialog.addEventListener("cancel", () => dialog.querySelector("[data-cancel]").click());
  });

  // A node ignores a repeated submit, but a load balancer may send the repeat to another node.
  let submittedAt = 0;
  addEventListener("pageshow", () => (submittedAt = 0));
  addEventListener("submit", (event) => {
    if (event.defaultPrevented || event.target.method !== "post") return;
    if (Date.now() - submittedAt < 10_000) event.preventDefault();
    else submittedAt = Date.now();
  });

  addEventListener("keydown", (event) => {
    if (event.key === "Escape") each(".account", (menu) => (menu.open = false));
    const search = document.querySelector("[type=search]:not([inert] *)");
    if (event.key === "/" && search && !event.target.matches("input, textarea, select")) {
      event.preventDefault();
      search.focus();
    }
  });
})();
