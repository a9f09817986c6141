// The review in progress: the version of the branch that the page shows, and the sides that the user has taken.
//
// The page never follows a branch's changes by itself, so that a button acts on what the user has seen.

import { route } from "../route.js";
import { redraw } from "../store.js";
import { actionButton } from "../ui/actions.js";

/** @typedef {{name: string, version: string, sides: Map<string, "branch" | "trunk">}} Review */

/** @type {Review | null} */
let current = null;

addEventListener("hashchange", () => {
  if (route().page !== "branch") current = null;
});

/**
 * The review of a branch. A new one begins at `version`, if that is known.
 * @param {string} name
 * @param {string | undefined} version
 * @returns {Review | null}
 */
export function reviewOf(name, version) {
  if (current?.name !== name) current = version ? { name, version, sides: new Map() } : null;
  return current;
}

/** Counts the reviews, so that a new one reads the version anew. */
export let reviews = 0;

/** @returns {void} */
export function startOver() {
  current = null;
  reviews++;
  redraw();
}

/**
 * For the panels of the branch's own changes.
 * @param {Review} review
 * @returns {QueryOptions}
 */
export function pinned({ version }) {
  return { presentOnly: true, version };
}

/**
 * @param {string} label
 * @param {Review} review
 * @param {Row} change
 * @param {Parameters<typeof actionButton>[2]} options
 * @returns {View}
 */
export function branchButton(label, { name, version }, change, options) {
  const action = { action: "branch", branch: name, version, ...change };
  return actionButton(label, action, { done: startOver, ...options });
}
