// Requests to the dashboard's server, and the token that they carry.

const TOKEN_KEY = "dbos.token";
/** A login's token is in `sessionStorage`, so it belongs to one tab. */
let token = sessionStorage.getItem(TOKEN_KEY) ?? localStorage.getItem(TOKEN_KEY);

/**
 * Sends a GET request, or a POST request if there is a body. It never throws.
 * @param {string} path
 * @param {object} [body]
 * @param {AbortSignal} [signal]
 * @returns {Promise<Reply<Row>>}
 */
export async function request(path, body, signal) {
  try {
    const response = await fetch(`api/${path}`, {
      method: body ? "POST" : "GET",
      headers: { "content-type": "application/json", authorization: `Bearer ${token ?? ""}` },
      body: body && JSON.stringify(body),
      signal,
    });
    if (response.headers.has("content-disposition")) {
      return { value: { file: await response.blob() } };
    }
    const reply = await response.json();
    return response.ok ? { value: reply } : { ...reply, status: response.status };
  } catch {
    if (signal?.aborted)
      return {
        error: { message: "stopped; a write that was already committing may have succeeded" },
      };
    return {
      error: { message: "the dashboard's server does not respond", hint: "`dbos up` starts it" },
    };
  }
}

/**
 * Takes the token out of the address, and keeps it if the server accepts it.
 * @returns {Promise<void>}
 */
export async function adoptToken() {
  const offered = new URLSearchParams(location.search).get("token");
  if (!offered) return;
  history.replaceState(null, "", location.pathname + location.hash);
  const previous = token;
  token = offered;
  if ((await request("state")).value?.has_token) {
    localStorage.setItem(TOKEN_KEY, offered);
    sessionStorage.removeItem(TOKEN_KEY);
  } else token = previous;
}

/**
 * Continues with a login's token, or with none. The reload discards the previous user's data.
 * @param {string} next
 * @returns {void}
 */
export function switchUser(next) {
  sessionStorage.setItem(TOKEN_KEY, next);
  location.reload();
}
