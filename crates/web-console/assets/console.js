// Optional enhancements. Every page works without this script.
"use strict";

(() => {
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
  });
})();
