// The address of a page: `#/job?pool=0&id=7`. The parameter `at` selects an earlier moment, and
// each parameter `page.LIST` is the position in a list.

/** The largest int8, as the cursor of a first page in descending order. */
export const NEWEST = "9223372036854775807";

/** @returns {{page: string, params: URLSearchParams}} */
export function route() {
  const [, page = "", query = ""] = /^#\/([^?]*)\??(.*)$/s.exec(location.hash) ?? [];
  return { page: page || "cluster", params: new URLSearchParams(query) };
}

/**
 * @param {string} name
 * @returns {string | null}
 */
export function param(name) {
  return route().params.get(name) || null;
}

/**
 * The selected earlier moment, or null for the present.
 * @returns {string | null}
 */
export function moment() {
  return param("at");
}

/** @returns {string} */
export function pool() {
  return param("pool") ?? "0";
}

/**
 * A link that keeps the selected moment.
 * @param {string} page
 * @param {Params} params
 * @returns {string}
 */
export function href(page, params = {}) {
  const query = new URLSearchParams();
  for (const [name, value] of Object.entries({ at: moment(), ...params })) {
    if (value !== null && value !== undefined && value !== "") query.set(name, String(value));
  }
  return query.size > 0 ? `#/${page}?${query}` : `#/${page}`;
}

/**
 * A link to the current page with some parameters changed. The lists start over, unless the change
 * names a position or only the moment.
 * @param {Params} changes
 * @returns {string}
 */
export function changed(changes) {
  const { page, params } = route();
  const isPosition = (/** @type {string} */ name) => name.startsWith("page.");
  const keepsPositions = Object.keys(changes).some((name) => isPosition(name) || name === "at");
  const kept = [...params].filter(([name]) => keepsPositions || !isPosition(name));
  return href(page, { ...Object.fromEntries(kept), ...changes });
}

/**
 * @param {Params} changes
 * @returns {void}
 */
export function change(changes) {
  location.hash = changed(changes);
}
