// Keeps the opened details, and the keyboard focus on one of them, when the page refreshes.
for (const details of document.querySelectorAll("details")) {
  const summary = details.firstElementChild;
  details.open = sessionStorage.getItem(details.id) === "true";
  details.addEventListener("toggle", () => sessionStorage.setItem(details.id, details.open));
  if (sessionStorage.getItem("focus") === details.id) summary.focus({preventScroll: true});
}
addEventListener("pagehide", () => sessionStorage.setItem("focus", document.activeElement.closest("details")?.id ?? ""));
