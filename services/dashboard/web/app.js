// The frame around the pages: navigation, theme and keyboard shortcuts.

import { adoptToken } from "./api.js";
import { printable } from "./format.js";
import { activityPage, procedurePage } from "./pages/activity.js";
import { backupsPage } from "./pages/backups.js";
import { branchPage } from "./pages/branch.js";
import { branchesPage } from "./pages/branches.js";
import { clusterPage, nodePage, partitionPage } from "./pages/cluster.js";
import { consolePage } from "./pages/console.js";
import { filesPage } from "./pages/files.js";
import { jobPage } from "./pages/job.js";
import { jobsPage } from "./pages/jobs.js";
import { account, loginView } from "./pages/login.js";
import { problemCount } from "./pages/problems.js";
import { provenancePage } from "./pages/provenance.js";
import { letterPage, queuePage, queuesPage, topicPage } from "./pages/queues.js";
import { quotasPage } from "./pages/quotas.js";
import { schedulePage, servicePage, servicesPage } from "./pages/services.js";
import { statementPage, statementsPage } from "./pages/statements.js";
import { workerPage, workersPage } from "./pages/workers.js";
import { workflowPage, workflowsPage } from "./pages/workflows.js";
import { href, moment, param, route } from "./route.js";
import { drawNow, redraw, server, start } from "./store.js";
import { overlays } from "./ui/actions.js";
import { timeControl } from "./ui/time-control.js";
import { empty } from "./ui/widgets.js";
import { html, nothing, render } from "./vendor/lit-html.min.js";

const THEME_KEY = "dbos.theme";
const SECTION_KEYS = "1234567890bsuq";

/** @type {Map<string, () => Page>} */
const PAGES = new Map(
  Object.entries({
    cluster: clusterPage,
    node: nodePage,
    partition: partitionPage,
    activity: activityPage,
    procedure: procedurePage,
    jobs: jobsPage,
    job: jobPage,
    workers: workersPage,
    worker: workerPage,
    services: servicesPage,
    service: servicePage,
    schedule: schedulePage,
    files: filesPage,
    queues: queuesPage,
    queue: queuePage,
    letter: letterPage,
    topic: topicPage,
    workflows: workflowsPage,
    workflow: workflowPage,
    sql: consolePage,
    provenance: provenancePage,
    branches: branchesPage,
    branch: branchPage,
    statements: statementsPage,
    statement: statementPage,
    backups: backupsPage,
    quotas: quotasPage,
  }),
);

/** The page, label and icon of each section. The key `g` and then its own key opens it. */
const SECTIONS = [
  ["cluster", "Cluster", "M3 3h14v5H3zM3 12h14v5H3zM6 5.500h1M6 14.500h1"],
  ["activity", "Activity", "M2 10h4l2.500-6 3 12 2.500-6h4"],
  ["jobs", "Jobs", "M6 4l10 6-10 6z"],
  ["workers", "Workers", "M5 5h10v10H5zM8 2v3M12 2v3M8 15v3M12 15v3M2 8h3M2 12h3M15 8h3M15 12h3"],
  ["services", "Services and cron", "M10 3a7 7 0 100 14 7 7 0 000-14zM10 6v4l3 2"],
  ["files", "Files", "M3 5h5l2 2h7v9H3z"],
  ["queues", "Queues and topics", "M3 5h14v10H3zM3 5l7 6 7-6"],
  ["workflows", "Workflows", "M3 3h5v5H3zM12 12h5v5h-5zM5.500 8v6.500H12"],
  ["sql", "SQL console", "M4 6l4 4-4 4M10 15h6"],
  ["provenance", "Provenance", "M2 8h4v4H2zM14 3h4v4h-4zM14 13h4v4h-4zM6 10h4M14 5h-4v10h4"],
  ["branches", "Branches", "M6 3v14M6 13c0-4 8-2 8-6M12 3h4v4h-4z"],
  ["statements", "Statements", "M3 5h14M3 10h10M3 15h6"],
  ["backups", "Backups", "M3 4h14v4H3zM4 8v8h12V8M8 11h4"],
  ["quotas", "Quotas", "M3 15a7 7 0 1114 0zM10 15l3-5"],
];

/**
 * @param {string} section
 * @returns {string}
 */
function sectionAddress(section) {
  return href(section, {
    pool: ["jobs", "workers", "services"].includes(section) ? param("pool") : null,
  });
}

/** @returns {void} */
function applyTheme() {
  const preferred = matchMedia("(prefers-color-scheme: dark)").matches ? "dark" : "light";
  document.documentElement.dataset.theme = localStorage.getItem(THEME_KEY) ?? preferred;
  redraw();
}

/**
 * @param {Page} page
 * @returns {View}
 */
function navigation(page) {
  const other = document.documentElement.dataset.theme === "dark" ? "light" : "dark";
  const switchTheme = () => {
    localStorage.setItem(THEME_KEY, other);
    applyTheme();
  };
  const entry = (/** @type {string[]} */ [section, label, icon], /** @type {number} */ index) =>
    html`<a
      href=${sectionAddress(section)}
      title="Shortcut: g ${SECTION_KEYS[index]}"
      aria-current=${section === page.section ? "page" : nothing}
    >
      <svg viewBox="0 0 20 20" aria-hidden="true"><path d=${icon} /></svg>${label}
    </a>`;
  return html`<aside>
    <div class="brand">
      <img src="icon.svg" alt="" />
      <div><strong>DBOS</strong><span>${server.name}</span></div>
    </div>
    <nav aria-label="Sections">${SECTIONS.map(entry)}</nav>
    <button class="quiet theme" @click=${switchTheme}>Use ${other} theme</button>
  </aside>`;
}

/** @returns {void} */
function draw() {
  const root = /** @type {HTMLElement} */ (document.getElementById("app"));
  if (server.needsLogin) return void render(loginView(), root);
  const missing = () => ({
    title: "Not found",
    section: "",
    body: empty("There is no such page."),
  });
  /** @type {Page} */
  const page = (PAGES.get(route().page) ?? missing)();
  document.title = `${page.title} · DBOS`;
  const noToken = html`<p class="banner">
    This view is read-only. For the buttons and the console, open the address that
    <code>dbos up</code> or <code>dbos dashboard</code> printed.
  </p>`;
  const view = html`<button class="skip" @click=${focusContent}>Skip to the content</button>
    ${navigation(page)}
    <main tabindex="-1" class=${moment() ? "past" : ""}>
      <header>
        <div class="heading">
          ${page.trail?.map((item) => html`<span>${item} /</span>`)}
          <h1>${printable(page.title)}</h1>
        </div>
        <div class="buttons">${page.actions}</div>
        ${problemCount()} ${timeControl()} ${account()}
      </header>
      ${server.has_token || !server.isReachable ? nothing : noToken}
      <div class="panels">${page.body}</div>
    </main>
    ${overlays()}`;
  render(view, root);
}

/** @returns {void} */
function focusContent() {
  document.querySelector("main")?.focus();
}

let previousKey = "";
addEventListener("keydown", (event) => {
  const isTyping =
    event.target instanceof Element && event.target.matches("input, textarea, select");
  if (isTyping || event.ctrlKey || event.metaKey || event.altKey) return;
  const section = previousKey === "g" ? SECTIONS[SECTION_KEYS.indexOf(event.key)] : undefined;
  if (section) location.hash = sectionAddress(section[0]);
  previousKey = event.key;
});

let shownPage = route().page;
addEventListener("hashchange", () => {
  drawNow();
  if (route().page === shownPage) return;
  shownPage = route().page;
  focusContent();
  scrollTo(0, 0);
});

matchMedia("(prefers-color-scheme: dark)").addEventListener("change", applyTheme);
applyTheme();
await adoptToken();
await start(draw);
