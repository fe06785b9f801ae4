// Tables: labels for the phone layout, selection of all rows, and a filter for long ones.
"use strict";

(() => {
  const FILTER_FROM_ROWS = 15;

  /**
   * On a narrow screen, the style sheet shows each row of a labelled table as a block.
   * @param {ParentNode} part
   */
  const label = (part) => {
    for (const table of part.querySelectorAll("table")) {
      const labels = [...table.rows[0].cells].map((cell) => (cell.querySelector(".sr") ? "" : cell.textContent));
      if (labels.length < 3) continue;
      table.classList.add("stacks");
      for (const cell of table.querySelectorAll("td")) cell.dataset.label = labels[cell.cellIndex]?.trim();
    }
  };
  label(document);
  // `live.js` announces each page that it has fetched.
  addEventListener("fetched", (event) => event instanceof CustomEvent && label(event.detail));

  for (const form of document.querySelectorAll(".selection")) {
    const boxes = [...form.querySelectorAll("input")].filter((box) => !box.disabled);
    const bar = form.querySelector(".bulk");
    if (!(bar instanceof HTMLElement)) continue;
    const all = Object.assign(document.createElement("input"), { type: "checkbox", disabled: !boxes.length });
    all.ariaLabel = "Select all rows of this page";
    form.querySelector("th")?.prepend(all);
    const update = () => {
      const count = boxes.filter((box) => box.checked).length;
      all.checked = count > 0 && count === boxes.length;
      all.indeterminate = count > 0 && !all.checked;
      bar.hidden = count === 0;
      bar.children[0].textContent = `${count} selected`;
    };
    all.addEventListener("change", () => boxes.forEach((box) => (box.checked = all.checked)));
    form.addEventListener("change", update);
    addEventListener("pageshow", update);
    update();
  }

  for (const area of document.querySelectorAll("[data-searchable]")) {
    const rows = [...(area.querySelector("tbody")?.rows ?? [])];
    if (rows.length < FILTER_FROM_ROWS) continue;
    const box = Object.assign(document.createElement("input"), { type: "search", className: "filter" });
    box.ariaLabel = box.placeholder = `Filter ${rows.length} rows`;
    box.addEventListener("input", () => {
      const typed = box.value.trim().toLowerCase();
      for (const row of rows) row.hidden = !row.textContent?.toLowerCase().includes(typed);
    });
    area.prepend(box);
  }
})();
