// Runs in a page for browser.rs, and reports what a reader sees in its frame, where no script runs.
addEventListener("load", () => {
  const page = frames[0].document;
  const found = {
    text: page.body.innerText,
    is_styled: getComputedStyle(page.body).maxWidth !== "none",
    injected: page.querySelector("#injected") !== null,
    links: [...page.links].map(link => decodeURIComponent(link.pathname).slice(1)),
  };
  const json = JSON.stringify(found).replace(/[<>&@\u00a0]/g, c => `\\u00${c.charCodeAt(0).toString(16)}`);
  document.body.textContent = `@@${json}@@`;
});
