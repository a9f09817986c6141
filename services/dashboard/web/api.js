// Requests to the dashboard's server, and the token that they carry.

const TOKEN_KEY = "dbos.token";
/** The status of a request that has reached no node. */
export const UNREACHABLE = 503;

/**
 * A login's token is in `sessionStorage`, so it belongs to one tab.
 * @returns {string}
 */
export function token() {
  return sessionStorage.getItem(TOKEN_KEY) ?? localStorage.getItem(TOKEN_KEY) ?? "";
}

/**
 * Sends a GET request, or a POST request if there is a body. It never throws.
 * @param {string} path
 * @param {Row} [body]
 * @param {{signal?: AbortSignal, bearer?: string}} options
 * @returns {Promise<Reply<Row>>}
 */
export async function request(path, body, { signal, bearer = token() } = {}) {
  try {
    const response = await fetch(`api/${path}`, {
      method: body ? "POST" : "GET",
      headers: { "content-type": "application/json", authorization: `Bearer ${bearer}` },
      body: body && JSON.stringify(body),
      signal,
    });
    if (response.headers.has("content-disposition")) {
      return { value: { file: await response.blob() } };
    }
    const reply = await response.json();
    return response.ok ? { value: reply } : { ...reply, status: response.status };
  } catch {
    const cause = signal?.aborted ? "stopped" : "the dashboard's server does not respond";
    const error =
      path === "actions" || body?.write
        ? {
            message: `outcome unknown: ${cause}`,
            hint: "check whether the change was made before you repeat it",
          }
        : { message: cause, hint: signal?.aborted ? null : "`dbos up` starts it" };
    return { error, status: UNREACHABLE };
  }
}

/**
 * Takes the token out of the address, and keeps it if the server accepts it.
 * @returns {Promise<void>}
 */
export async function adoptToken() {
  const bearer = new URLSearchParams(location.search).get("token");
  if (!bearer) return;
  history.replaceState(null, "", location.pathname + location.hash);
  if ((await request("state", undefined, { bearer })).value?.has_token) {
    localStorage.setItem(TOKEN_KEY, bearer);
    sessionStorage.removeItem(TOKEN_KEY);
  }
}

/**
 * Continues with a login's token. The reload discards the previous user's data.
 * @param {string} next
 * @returns {void}
 */
export function switchUser(next) {
  sessionStorage.setItem(TOKEN_KEY, next);
  location.reload();
}

/**
 * Ends a login, and removes the tokens and the console's texts from the browser.
 * @returns {Promise<void>}
 */
export async function logOut() {
  await request("logout", {});
  // Until then, a rendering may store the console's text again.
  addEventListener("pagehide", () => {
    sessionStorage.clear();
    for (const key of [TOKEN_KEY, "dbos.history"]) localStorage.removeItem(key);
  });
  location.reload();
}
